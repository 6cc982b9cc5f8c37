# Settings of halley-balancer.service. `balancer config --example` prints all of them.
# Keys go into secrets.env, and the port for clients is in halley-balancer.socket.

# Your servers. To find Halley's comets by gossip, set gossip and join instead.
comets: [http://127.0.0.1:8081]
admin: 127.0.0.1:9090
