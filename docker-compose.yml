# One balancer in front of three comets and their store, on http://127.0.0.1:8080/cometd.
#
#     docker-compose up -d --build            (or: docker compose ...)
#     docker-compose up -d --scale comet=5
#     docker-compose down                     (with --volumes, the stored messages go, too)
#
# The services need keys, which compose reads from the file .env in this directory. If it does not
# exist, the first command says how to create it. HALLEY_PORT and the other variables below
# (${...}) can be set there, too.
#
# All settings of `balancer serve --help` and `comet serve --help` can be added under `environment`.

services:
  balancer:
    image: &image ${HALLEY_IMAGE:-halley}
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
      # For the operator's page and `docker compose exec balancer /balancer status`. Without a token in
      # .env, only the container itself can use it.
      HALLEY_ADMIN: 0.0.0.0:9090
      HALLEY_ADMIN_TOKEN: ${HALLEY_ADMIN_TOKEN:-}
      # The name of a service resolves to the addresses of all its containers, at each attempt.
      HALLEY_JOIN: comet:7946
      HALLEY_CLUSTER_KEY: &cluster-key '${HALLEY_CLUSTER_KEY:?there are no keys yet; create them with: (echo HALLEY_CLUSTER_KEY=`openssl rand -base64 32`; echo HALLEY_OORT_SECRET=`openssl rand -hex 32`; echo HALLEY_ADMIN_TOKEN=`openssl rand -hex 16`; echo HALLEY_ADMIN_PORT=9090) > .env}'
    ports:
      - 127.0.0.1:${HALLEY_PORT:-8080}:8080
      # Any free port unless .env sets HALLEY_ADMIN_PORT, because another program may use 9090.
      # Using 9090 only when a token is set would need conditional substitution, which docker-compose 1 lacks.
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

  # The name of a comet is its host name, which is the ID of its container.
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
      HALLEY_CLUSTER_KEY: *cluster-key
      # What the demo page needs in order to miss nothing. Add your own channels.
      HALLEY_DURABLE_CHANNELS: /demo/count,/demo/now,/chat/*
      HALLEY_STORE: nats://store:4222
      HALLEY_OORT_SECRET: &oort-secret '${HALLEY_OORT_SECRET:?there are no keys yet; create them with: (echo HALLEY_CLUSTER_KEY=`openssl rand -base64 32`; echo HALLEY_OORT_SECRET=`openssl rand -hex 32`; echo HALLEY_ADMIN_TOKEN=`openssl rand -hex 16`; echo HALLEY_ADMIN_PORT=9090) > .env}'
      # If it is set, backends can use the HTTP API through the balancer.
      HALLEY_API_TOKEN: ${HALLEY_API_TOKEN:-}
      # Signs the requests to your backend, if you add HALLEY_BACKEND_URL here.
      HALLEY_BACKEND_SECRET: ${HALLEY_BACKEND_SECRET:-}
    deploy:
      replicas: 3
    healthcheck: *health
    networks: [cloud]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    stop_grace_period: 20s

  # Keeps the messages of durable channels. It admits only those who know the secret, which the balancer does not.
  store:
    image: *image
    pull_policy: never
    depends_on: [balancer]
    command: ["/comet", "store"]
    environment:
      HALLEY_LISTEN: 0.0.0.0:4222
      HALLEY_STORE_DIR: /data
      HALLEY_OORT_SECRET: *oort-secret
    volumes: ["store:/data"]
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

# A separate network, so that other containers can reach the comets only through the balancer.
networks:
  cloud: {}
