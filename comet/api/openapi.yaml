openapi: 3.1.0
info:
  title: Halley
  version: "1"
  description: >-
    Backends use this API to publish messages, read history and manage users. Send requests to a balancer, or to any comet
    that has HALLEY_API_TOKEN. Each comet responds for the whole cluster. Requests from browsers are refused.
    Later releases may add fields to responses.
servers:
  - url: http://127.0.0.1:8080
security:
  - token: []
paths:
  /halley/v1/publish:
    post:
      operationId: publish
      summary: Publish one message, or a list of messages in order.
      description: >-
        The body may be as large as the comets' max-message-size, which is 64 KiB by default. If any message in a list is invalid,
        none is published. After status 502 or 504, a message may or may not have been published. After any other error,
        only the messages in the error's `results` were published.
      parameters:
        - name: Idempotency-Key
          in: header
          description: >-
            Makes retries safe. If you repeat the request byte for byte within two minutes, each message is stored only once
            and gets the same position. The header is allowed only if all messages are for durable channels.
          schema: {type: string, minLength: 1, maxLength: 255}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
                - $ref: "#/components/schemas/Message"
                - {type: array, maxItems: 1000, items: {$ref: "#/components/schemas/Message"}}
      responses:
        "200":
          description: The message was published and, on a durable channel, stored. A list gets one result for each message.
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: "#/components/schemas/Result"
                  - type: object
                    required: [results]
                    properties:
                      results: {type: array, items: {$ref: "#/components/schemas/Result"}}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "413":
          description: The body is too large, or the list is too long. A body of more than twice the limit is not read, and gets a plain-text response.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Error"}
            text/plain:
              schema: {type: string}
        "422": {$ref: "#/components/responses/Error"}
        "429": {$ref: "#/components/responses/Error"}
        5XX: {$ref: "#/components/responses/Error"}
  /halley/v1/history:
    get:
      operationId: history
      summary: Read the stored messages of a durable channel, oldest first.
      parameters:
        - {name: channel, in: query, required: true, description: A channel or a pattern., schema: {type: string}}
        - name: after
          in: query
          description: Return only messages after this position, such as `next` of the previous response. Without `after`, the response begins with the oldest stored message.
          schema: {$ref: "#/components/schemas/Position"}
        - name: limit
          in: query
          description: The largest number of messages to return. A response also ends at about 256 KiB.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
        - name: last
          in: query
          description: Read backwards, and return at most this many of the newest messages, up to 256 KiB. You cannot combine `last` with `after` or `limit`.
          schema: {type: integer, minimum: 1, maximum: 1000}
        - name: before
          in: query
          description: Read backwards, and return only messages before this position, such as `before` of the previous response. Without `last`, at most 100 messages are returned.
          schema: {$ref: "#/components/schemas/Position"}
      responses:
        "200":
          description: The messages, and where to continue.
          content:
            application/json:
              schema:
                type: object
                required: [messages, next, more]
                properties:
                  messages: {type: array, items: {$ref: "#/components/schemas/KeptMessage"}}
                  next: {$ref: "#/components/schemas/Position"}
                  more: {type: boolean, description: "True if there may be further messages, even if `messages` is empty. When reading forwards, repeat the request with `after` set to `next`, and use `next` for nothing else while `more` is true. When reading backwards, repeat the request with the response's `before`. In a backwards response, `next` is always the position from which a subscription continues these messages."}
                  before: {$ref: "#/components/schemas/Position"}
                  gap: {type: string, enum: [expired, not_durable], description: "Present only when reading backwards, if messages may be missing among or after the returned ones. With expired, the store has lost messages. With not_durable, some messages never reached the store."}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "410": {$ref: "#/components/responses/Error"}
        "429": {$ref: "#/components/responses/Error"}
        5XX: {$ref: "#/components/responses/Error"}
  /halley/v1/presence:
    get:
      operationId: presence
      summary: List the users who are subscribed to a channel on any comet, or were subscribed within the last 10 seconds.
      parameters:
        - {name: channel, in: query, required: true, description: A channel that matches the setting presence-channels. It must not be a pattern., schema: {type: string}}
        - {name: after, in: query, description: Return only the names that sort after this name. Pass the last name of the previous response., schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
      responses:
        "200":
          description: The names of the users.
          content:
            application/json:
              schema:
                type: object
                required: [users, count, more]
                properties:
                  users: {type: array, description: The names in the order of their bytes., items: {type: string}}
                  count: {type: integer, description: "The total number of users in the channel, including those that are not in this response."}
                  more: {type: boolean, description: True if there are further names. Repeat the request with `after` set to the last name.}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "429": {$ref: "#/components/responses/Error"}
        5XX: {$ref: "#/components/responses/Error"}
  /halley/v1/users/{name}:
    parameters:
      - {name: name, in: path, required: true, description: "The user's name. Percent-encode it, including any slashes.", schema: {type: string}}
    get:
      operationId: lookUpUser
      summary: List a user's sessions on all comets.
      responses:
        "200":
          description: The user's sessions. The list is empty if the user is not connected.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/User"}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "429": {$ref: "#/components/responses/Error"}
        5XX: {$ref: "#/components/responses/Error"}
    delete:
      operationId: disconnectUser
      summary: End a user's sessions on all comets.
      description: The request does not revoke the user's tokens or cookies. A request with a body is refused.
      parameters:
        - name: reconnect
          in: query
          description: With true, the clients are told to handshake again. With false, they are told not to reconnect.
          schema: {type: boolean, default: false}
      responses:
        "200":
          description: The sessions that were ended.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/User"}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "429": {$ref: "#/components/responses/Error"}
        5XX: {$ref: "#/components/responses/Error"}
  /halley/v1/users/{name}/subscriptions:
    parameters:
      - {name: name, in: path, required: true, description: "The user's name. Percent-encode it, including any slashes.", schema: {type: string}}
    delete:
      operationId: removeUserFromChannel
      summary: End a user's subscriptions to a channel on all comets.
      description: >-
        The request also ends the user's subscriptions to the channel's presence, and to patterns that cover the channel.
        A client that cannot be told about a removal, such as CometD's or Faye's, loses its session and starts a new one.
        The user can subscribe again unless the channel rules or your backend refuse that. A request with a body is refused.
      parameters:
        - {name: channel, in: query, required: true, description: A channel or a pattern., schema: {type: string}}
      responses:
        "200":
          description: The affected sessions, as they were before the removal. The user may still be subscribed on the comets in `missing`.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/User"}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "429": {$ref: "#/components/responses/Error"}
        5XX: {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: HALLEY_API_TOKEN}
  responses:
    Error:
      description: The request has failed.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
  schemas:
    Position: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
    Message:
      type: object
      required: [channel, data]
      additionalProperties: false
      properties:
        channel:
          type: string
          maxLength: 1024
          description: The channel must not be a pattern, a presence channel, or below /meta, /oort or /seti. A channel below /service is allowed only together with `user`.
        data: {description: "Any JSON value, nested at most 120 levels deep."}
        user:
          oneOf: [{type: string, minLength: 1}, {type: integer}]
          description: Deliver the message only to this user's sessions, whether or not they are subscribed. The message is delivered at most once and is never stored, so the channel must not be durable.
        sender:
          oneOf: [{type: string, minLength: 1, maxLength: 1024}, {type: integer}]
          description: The user in whose name the message is published. Subscribers and the history show this name, and `comet store-erase --user` finds the message by it. It cannot be combined with `user`.
    Result:
      type: object
      additionalProperties: false
      properties:
        position: {$ref: "#/components/schemas/Position"}
    KeptMessage:
      type: object
      required: [position, time, channel, data]
      properties:
        position: {$ref: "#/components/schemas/Position"}
        time: {type: string, format: date-time}
        channel: {type: string}
        data: {}
        user: {type: string, description: "The name of the publisher, if the channel's rule has `sender: true`, or the backend has named a `sender`."}
    User:
      type: object
      required: [count, sessions, missing]
      properties:
        count: {type: integer, description: The number of the user's sessions on the comets that responded.}
        sessions: {type: array, description: At most 100 sessions from each comet., items: {$ref: "#/components/schemas/Session"}}
        missing:
          type: array
          description: The servers that gave no result. The user may have further sessions there.
          items:
            type: object
            required: [comet, reason, present]
            properties:
              comet: {type: string}
              reason:
                enum: [silent, unreachable, unsupported]
                description: A silent server did not respond in time, but may still carry out the request. An unreachable server is not linked with this comet in both directions. An unsupported server does not have this feature, as is the case for CometD servers.
              present: {type: boolean, description: "True if the user was on that server, as far as is known."}
        recent:
          type: array
          description: >
            The user's ended sessions and refused handshakes, oldest first. Only a lookup returns this field. Each comet remembers
            the last 8 events per user, for at least its last 5,000 users, until it restarts.
          items:
            type: object
            required: [time, cometName, event, reason, count]
            properties:
              time: {type: string, format: date-time, description: When the event last happened.}
              cometName: {type: string}
              event: {enum: [session_ended, handshake_refused]}
              reason: {type: string, description: "The cause, such as queue_full, token_expired or expired. docs/reference/troubleshooting.md explains each cause."}
              count: {type: integer, description: How many times in a row the event happened.}
              address: {type: string, description: The IP address of the client in the latest of these events.}
    Session:
      type: object
      required: [comet, id, state, transport, seconds, held, queue, queueBytes, subscriptions]
      properties:
        comet: {type: string, description: The URL of the comet that has the session.}
        cometName: {type: string, description: The name of that comet.}
        id: {type: string, description: "The beginning of the clientId, as it appears in the comet's log."}
        state: {type: string}
        transport: {type: string}
        peer: {type: boolean, description: Always false for a user's session.}
        address: {type: string, description: "The client's own IP address, provided that the comet trusts the proxies in between."}
        remote: {type: string, description: "The address that the connection comes from, which may be a balancer's."}
        seconds: {type: number, description: The age of the session.}
        held: {type: boolean, description: True if the comet is holding a /meta/connect of the client open.}
        queue: {type: integer, description: The number of messages that wait for delivery or for the client's acknowledgement.}
        queueBytes: {type: integer}
        subscriptions: {type: integer}
        channels: {type: array, description: The first 20 subscriptions., items: {type: string}}
        refusals:
          type: array
          description: The latest subscribes and publishes that the comet refused, oldest first.
          items:
            type: object
            required: [time, operation, channel, error]
            properties:
              time: {type: string, format: date-time}
              operation: {enum: [subscribe, publish]}
              channel: {type: string}
              error: {type: string}
    Error:
      type: object
      required: [error, message]
      properties:
        error:
          description: |
            | status | error | meaning |
            |---|---|---|
            | 400 | `bad_request`, `bad_channel` | The request or its channel is invalid. `message` says why. |
            | 400 | `durable_user` | A message to a user names a durable channel. |
            | 400 | `not_durable` | The request reads history or has an `Idempotency-Key`, but the channel is not durable. |
            | 400 | `no_presence` | The channel is a pattern, or does not match `presence-channels`. |
            | 400 | `unknown_position` | The store never issued the position in `after`. |
            | 401 | `unauthorized` | The API token is missing or wrong. |
            | 403 | `browser` | The request has an `Origin` or `Sec-Fetch-Site` header, so it seems to come from a browser. |
            | 404, 405 | `not_found`, `method_not_allowed` | The API has no such route, or the route does not take this method. |
            | 410 | `expired` | The messages after `after` are no longer stored. If they were lost through damaged files, the response has `next`, and you can continue after that position. |
            | 413 | `too_large` | The body is too large, or the list is too long. A body of more than twice the limit gets a plain-text response. |
            | 422 | `message_deleted` | A listener or an extension in an embedding Go program dropped the message. |
            | 429 | `too_many_requests` | The caller has exceeded the balancer's `requests-per-ip`. |
            | 500 | `internal_error` | The comet failed. `message` says why. |
            | 501 | `no_users` | The comet is embedded in a Go program that has not set up users. |
            | 502, 504 | `comet_lost`, `comet_timeout` | The comet failed or took too long. It may have carried out the request, partly or completely. A list also gets `comet_timeout` if the store leaves several of its messages unconfirmed. |
            | 503 | `elsewhere`, `no_comet` | No comet took the request. Nothing was done, unless the balancer had already resent a request with an `Idempotency-Key`. |
            | 503 | `not_kept` | The store did not accept the message. |
            | 503 | `store_away` | The store does not respond. |
            | 504 | `store_timeout` | The store did not confirm the message in time, but may still store it. |
          enum: [bad_request, bad_channel, durable_user, not_durable, no_presence, unknown_position, unauthorized, browser,
            not_found, method_not_allowed, expired, too_large, message_deleted, too_many_requests, internal_error, no_users,
            comet_lost, comet_timeout, elsewhere, no_comet, not_kept, store_away, store_timeout]
        message: {type: string, description: An explanation for people. Use `error` in your code.}
        next: {type: integer, format: int64, description: "Present with the error expired if messages were lost through damaged files. The history continues after this position."}
        index: {type: integer, description: "The place of the failed message in a list, counted from 0. The messages after it were not tried."}
        results:
          type: array
          description: The results of the messages that were published before a list failed. These are the first messages of the list.
          items: {$ref: "#/components/schemas/Result"}
