# What all comets have in common. run.py adds the addresses and the secrets.
rules-file: rules.yaml
durable-channels: [/rooms/*, /inbox/*]
presence-channels: [/rooms/*]
backend-cookie: login
backend-channels: [/service/say]
