# Settings of halley-comet.service. `comet config --example` prints all of them.
# Keys go into secrets.env.

# For a cloud of several machines, use ":8080", and set gossip and join.
listen: 127.0.0.1:8081
