# What all comets have in common. run.py adds the addresses and the secrets.
rules-file: rules.yaml
durable-channels: [/rooms/*, /teams/*]
presence-channels: [/rooms/*, /teams/*]
backend-cookie: login
backend-channels: [/service/remove, /service/roll]
