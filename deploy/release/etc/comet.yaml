# Settings of halley-comet.service. `comet config --example` prints all of them.
# Keys go into secrets.env.

# For a cloud of several machines, use ":8080", set gossip and join, and put the keys into secrets.env.
listen: 127.0.0.1:8081
