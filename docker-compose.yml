# One balancer in front of three comets and their store, with a demo page at http://127.0.0.1:8080.
#
#     docker compose up                       (after a change of the sources, add --build)
#     docker compose up -d --scale comet=5
#     docker compose down                     (with --volumes, the keys and stored messages go, too)
#
# This prints the URL of the admin dashboard:
#
#     docker compose exec balancer /balancer page --admin $(docker compose port balancer 9090)
#
# The first service that needs a key makes it (..._AUTO_FILE). Each key has its own volume, so that a service
# has only those that it needs. The variables below (${...}) can be set in a file .env in this directory, and
# a key that is set there wins.
#
# All settings of `balancer serve --help` and `comet serve --help` can be added under `environment`.

services:
  balancer:
    # Compose tries to pull an image before it builds it. Anybody could publish "halley", but nobody can publish this name.
    image: &image ${HALLEY_IMAGE:-localhost/halley}
    build:
      context: .
      args:
        BUILDER: ${BUILDER:-golang:1.26}
        VERSION: ${HALLEY_VERSION:-}
    command: ["/balancer"]
    environment:
      # All interfaces of the container: the port published below, and loopback for the health check.
      HALLEY_LISTEN: 0.0.0.0:8080
      # No host means the container's address in the private network.
      HALLEY_GOSSIP: ":7946"
      # The port below is published to this machine only, for example for a proxy that terminates TLS.
      # Behind Docker, all its programs have the same private address, so the client's address is taken
      # from X-Forwarded-For. Remove this line if you publish the port to other machines.
      HALLEY_TRUSTED_PROXIES: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16
      # The demo page at http://127.0.0.1:8080/. Remove this line, and HALLEY_DEMO_KILL below, if others
      # can connect.
      HALLEY_DEMO_PAGE: "true"
      # The balancer prints this address when the cluster is ready. It cannot know which port Docker publishes.
      HALLEY_DEMO_URL: http://127.0.0.1:${HALLEY_PORT:-8080}
      # For the admin dashboard and `docker compose exec balancer /balancer status`.
      HALLEY_ADMIN: 0.0.0.0:9090
      HALLEY_ADMIN_TOKEN: ${HALLEY_ADMIN_TOKEN:-}
      HALLEY_ADMIN_TOKEN_AUTO_FILE: /keys/admin/key
      # The name of a service resolves to the addresses of all its containers, at each attempt.
      HALLEY_JOIN: comet:7946
      HALLEY_CLUSTER_KEY: ${HALLEY_CLUSTER_KEY:-}
      HALLEY_CLUSTER_KEY_AUTO_FILE: /keys/cluster/key
    volumes: ["cluster-key:/keys/cluster", "admin-token:/keys/admin"]
    ports:
      - 127.0.0.1:${HALLEY_PORT:-8080}:8080
      # Any free port unless .env sets HALLEY_ADMIN_PORT, because another program may use 9090.
      - 127.0.0.1:${HALLEY_ADMIN_PORT:-}:9090
    # This opens a session through the balancer, which is thus healthy if it can reach a comet.
    healthcheck: &health
      test: ["CMD", "/comet", "health", "http://127.0.0.1:8080/cometd"]
      interval: 5s
      timeout: 5s
      retries: 3
      start_period: 15s
    networks: [cloud]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    stop_grace_period: 20s

  # The name of a comet is its host name, which is the ID of its container. The balancer labels it comet-1 and so on.
  comet:
    image: *image
    # The balancer's service builds the image. A second `build` would compile everything again.
    pull_policy: never
    depends_on: [balancer, store]
    command: ["/comet"]
    environment:
      HALLEY_LISTEN: 0.0.0.0:8080
      HALLEY_GOSSIP: ":7946"
      HALLEY_JOIN: comet:7946,balancer:7946
      # Lets the demo page crash a comet, which Docker then restarts.
      HALLEY_DEMO_KILL: "true"
      HALLEY_CLUSTER_KEY: ${HALLEY_CLUSTER_KEY:-}
      HALLEY_CLUSTER_KEY_AUTO_FILE: /keys/cluster/key
      # What the demo page and `comet chaos --resume` need in order to miss nothing. Add your own channels.
      HALLEY_DURABLE_CHANNELS: /demo/count,/demo/now,/chat/*,/chaos/**
      HALLEY_STORE: nats://store:4222
      HALLEY_OORT_SECRET: ${HALLEY_OORT_SECRET:-}
      HALLEY_OORT_SECRET_AUTO_FILE: /keys/oort/key
      # If it is set, backends can use the HTTP API through the balancer.
      HALLEY_API_TOKEN: ${HALLEY_API_TOKEN:-}
      # Signs the requests to your backend, if you add HALLEY_BACKEND_URL here.
      HALLEY_BACKEND_SECRET: ${HALLEY_BACKEND_SECRET:-}
    volumes: ["cluster-key:/keys/cluster", "oort-secret:/keys/oort"]
    deploy:
      replicas: 3
    healthcheck: *health
    networks: [cloud]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    # Longer than drain-timeout, which is 25s.
    stop_grace_period: 30s

  # Keeps the messages of durable channels. It admits only those who know the secret, which the balancer does not.
  store:
    image: *image
    pull_policy: never
    depends_on: [balancer]
    command: ["/comet", "store"]
    environment:
      HALLEY_LISTEN: 0.0.0.0:4222
      HALLEY_STORE_DIR: /data
      HALLEY_OORT_SECRET: ${HALLEY_OORT_SECRET:-}
      HALLEY_OORT_SECRET_AUTO_FILE: /keys/oort/key
    volumes: ["store:/data", "oort-secret:/keys/oort"]
    healthcheck:
      test: ["CMD", "/comet", "store-health"]
      interval: 5s
      timeout: 5s
      retries: 3
      start_period: 15s
    networks: [cloud]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    stop_grace_period: 20s

volumes:
  store: {}
  cluster-key: {}
  oort-secret: {}
  admin-token: {}

# A separate network, so that other containers can reach the comets only through the balancer.
networks:
  cloud: {}
