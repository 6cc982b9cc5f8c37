# No client may publish to a room: the backend does, so that nobody can speak under another's name.
rules:
  - channel: /rooms/lobby
    allow: [subscribe]
    who: authenticated
  - channel: /rooms/garden
    allow: [subscribe]
    who: authenticated
  - channel: /rooms/staff  # only the backend knows its members
    ask: [subscribe]
    who: authenticated
  - channel: /inbox/{sub}
    allow: [subscribe]
  - channel: /service/say
    allow: [publish]
    who: authenticated
