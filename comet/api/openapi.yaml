openapi: 3.1.0
info:
  title: Halley
  version: "1"
  description: >-
    For backends. Any comet that has HALLEY_API_TOKEN answers for the whole cloud, directly or through a balancer.
    Requests from web pages are refused. Later releases may add fields to answers.
servers:
  - url: http://127.0.0.1:8080
security:
  - token: []
paths:
  /halley/v1/publish:
    post:
      operationId: publish
      summary: Publish one message, or a list in its order.
      description: >-
        The body may be as large as the comets' max-message-size, 64 KiB by default. If any message is invalid, none is
        published. After 502 and 504 a message may have been published; after other errors, only those in `results`.
      parameters:
        - name: Idempotency-Key
          in: header
          description: >-
            Only for durable channels. If the same request is repeated within two minutes, byte for byte, each message is
            kept once and gets the same position.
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
          description: On its way or, on a durable channel, kept. A list gets one result for each message.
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
          description: Too large. A body of more than twice the limit is refused unread, in plain text.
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
      summary: Read what is kept of a durable channel, the oldest first.
      parameters:
        - {name: channel, in: query, required: true, description: A channel or a pattern., schema: {type: string}}
        - name: after
          in: query
          description: A position, such as `next` of the page before. Without it, the page begins with the oldest message.
          schema: {$ref: "#/components/schemas/Position"}
        - name: limit
          in: query
          description: A page also ends at about 256 KiB.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
        - name: last
          in: query
          description: Reads backwards, and returns the newest so many, up to 256 KiB. Not with `after` or `limit`.
          schema: {type: integer, minimum: 1, maximum: 1000}
        - name: before
          in: query
          description: Reads backwards from below this position, such as `before` of the last answer. Without `last`, that is 100.
          schema: {$ref: "#/components/schemas/Position"}
      responses:
        "200":
          description: A page.
          content:
            application/json:
              schema:
                type: object
                required: [messages, next, more]
                properties:
                  messages: {type: array, items: {$ref: "#/components/schemas/KeptMessage"}}
                  next: {$ref: "#/components/schemas/Position"}
                  more: {type: boolean, description: "Ask again, after `next`, even if this page is empty. While it is true, `next` is good only for that. Backwards, ask with `before` instead; `next` is then always where a subscription continues the page."}
                  before: {$ref: "#/components/schemas/Position"}
                  gap: {type: string, enum: [expired, not_durable], description: "Only backwards. Messages may be missing from the page or after it: the store has lost some, or did not get them."}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "410": {$ref: "#/components/responses/Error"}
        "429": {$ref: "#/components/responses/Error"}
        5XX: {$ref: "#/components/responses/Error"}
  /halley/v1/presence:
    get:
      operationId: presence
      summary: List the users who are subscribed to a channel on any comet, or were a moment ago.
      parameters:
        - {name: channel, in: query, required: true, description: One of presence-channels; not a pattern., schema: {type: string}}
        - {name: after, in: query, description: The last name of the page before., schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
      responses:
        "200":
          description: A page.
          content:
            application/json:
              schema:
                type: object
                required: [users, count, more]
                properties:
                  users: {type: array, description: Sorted by their bytes., items: {type: string}}
                  count: {type: integer, description: The users on all pages.}
                  more: {type: boolean, description: "Ask again, after the last name."}
        "400": {$ref: "#/components/responses/Error"}
        "401": {$ref: "#/components/responses/Error"}
        "403": {$ref: "#/components/responses/Error"}
        "429": {$ref: "#/components/responses/Error"}
        5XX: {$ref: "#/components/responses/Error"}
  /halley/v1/users/{name}:
    parameters:
      - {name: name, in: path, required: true, description: "Percent-encoded, slashes too.", schema: {type: string}}
    get:
      operationId: lookUpUser
      summary: List a user's sessions on all comets.
      responses:
        "200":
          description: The sessions. There are none if the user is not connected.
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
      description: This does not revoke the user's tokens. A request with a body is refused.
      parameters:
        - name: reconnect
          in: query
          description: Advise the clients to handshake again. Otherwise they are told to stay away.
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
      - {name: name, in: path, required: true, description: "Percent-encoded, slashes too.", schema: {type: string}}
    delete:
      operationId: removeUserFromChannel
      summary: End a user's subscriptions to a channel on all comets.
      description: >-
        Patterns that cover the channel end too, and so does the watch of its presence. A client that cannot be told gets a
        new session. On a comet that has the API but not this operation, all the user's sessions do. Nothing keeps the user from subscribing
        again, except the rules. A request with a body is refused.
      parameters:
        - {name: channel, in: query, required: true, description: A channel or a pattern., schema: {type: string}}
      responses:
        "200":
          description: The sessions that were affected, as they were before. The user may still be subscribed on the comets in `missing`.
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
          description: Not a pattern, not below /meta, /oort or /seti, and none that tells presence. Below /service only with `user`.
        data: {description: "Any JSON value, nested at most 120 levels deep."}
        user:
          oneOf: [{type: string, minLength: 1}, {type: integer}]
          description: Deliver only to this user's sessions, subscribed or not, at most once. Not on a durable channel.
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
        user: {type: string, description: "Who published it, if a rule asked for that."}
    User:
      type: object
      required: [count, sessions, missing]
      properties:
        count: {type: integer, description: The user's sessions on the comets that have answered.}
        sessions: {type: array, description: At most 100 of each comet., items: {$ref: "#/components/schemas/Session"}}
        missing:
          type: array
          description: The comets that have not answered.
          items:
            type: object
            required: [comet, reason, present]
            properties:
              comet: {type: string}
              reason:
                enum: [silent, unreachable, unsupported]
                description: A silent one may still do what it was asked. CometD's servers and older comets are unsupported.
              present: {type: boolean, description: "The user was there, as far as is known."}
        recent:
          type: array
          description: >
            Only in a lookup: the user's ended sessions and refused handshakes, the oldest first. Each comet keeps the last
            8 events of each of its last 5,000 users or more, until it restarts.
          items:
            type: object
            required: [time, cometName, event, reason, count]
            properties:
              time: {type: string, format: date-time, description: When it last happened.}
              cometName: {type: string}
              event: {enum: [session_ended, handshake_refused]}
              reason: {type: string, description: "Such as queue_full, token_expired or expired; see docs/troubleshooting.md."}
              count: {type: integer, description: How often it happened in a row.}
              address: {type: string, description: The IP address of the last such client.}
    Session:
      type: object
      required: [comet, id, state, transport, seconds, held, queue, queueBytes, subscriptions]
      properties:
        comet: {type: string, description: Its URL.}
        cometName: {type: string, description: The name of that comet.}
        id: {type: string, description: "The beginning of the clientId, as in the comet's log."}
        state: {type: string}
        transport: {type: string}
        peer: {type: boolean, description: Always false.}
        address: {type: string, description: "The client's own, if the comet trusts the proxies in between."}
        remote: {type: string, description: Where its connection comes from.}
        seconds: {type: number, description: Its age.}
        held: {type: boolean, description: The comet holds a connect.}
        queue: {type: integer, description: "Messages that wait, or are not acknowledged."}
        queueBytes: {type: integer}
        subscriptions: {type: integer}
        channels: {type: array, description: The first 20 subscriptions., items: {type: string}}
        refusals:
          type: array
          description: The last subscribes and publishes that were refused, the oldest first.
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
            | status | error | |
            |---|---|---|
            | 400 | bad_request, bad_channel | see `message` |
            | 400 | durable_user | a message to a user on a durable channel |
            | 400 | not_durable | history or an Idempotency-Key for a channel that is not durable |
            | 400 | no_presence | the channel is a pattern, or not among the presence-channels |
            | 400 | unknown_position | the store has not issued `after` |
            | 401 | unauthorized | the token is missing or wrong |
            | 403 | browser | the request has an Origin or Sec-Fetch-Site header |
            | 404, 405 | not_found, method_not_allowed | there is no such operation |
            | 410 | expired | messages after `after` are no longer kept |
            | 413 | too_large | the body or the list |
            | 422 | message_deleted | by a listener or extension of the comet |
            | 429 | too_many_requests | the balancer's requests-per-ip |
            | 500 | internal_error | see `message` |
            | 501 | no_users | the embedding program has not connected users |
            | 502, 504 | comet_lost, comet_timeout | the request may have been carried out, in part or whole; also if the store has not confirmed several messages of a list |
            | 503 | elsewhere, no_comet | nothing was done, unless the balancer has resent a request with an Idempotency-Key |
            | 503 | not_kept, store_away | the store refused the message, or does not answer |
            | 504 | store_timeout | the store may still keep the message |
          enum: [bad_request, bad_channel, durable_user, not_durable, no_presence, unknown_position, unauthorized, browser,
            not_found, method_not_allowed, expired, too_large, message_deleted, too_many_requests, internal_error, no_users,
            comet_lost, comet_timeout, elsewhere, no_comet, not_kept, store_away, store_timeout]
        message: {type: string, description: For people.}
        next: {type: integer, format: int64, description: "With expired, if the store has lost messages by damage: the position after which the history goes on."}
        index: {type: integer, description: "In a list, the message that has failed, from 0. Those after it were not tried."}
        results:
          type: array
          description: In a list, the results of the messages that were published, which are the first ones.
          items: {$ref: "#/components/schemas/Result"}
