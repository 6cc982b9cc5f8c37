rules:
  - channel: /rooms/*
    allow: [subscribe, publish]
    who: authenticated
    sender: true  # the comet adds who has published
    limit: {messages: 10, bytes: 20000, per: 20s}
  - channel: /teams/*
    ask: [subscribe, publish]  # only the backend knows the members
    who: authenticated
    sender: true
    limit: {messages: 10, bytes: 20000, per: 20s}
  - channel: /service/remove
    allow: [publish]
    who: authenticated
  - channel: /service/roll
    allow: [publish]
    who: authenticated
    limit: {messages: 10, bytes: 20000, per: 20s}  # the rooms' limits do not apply to the API
