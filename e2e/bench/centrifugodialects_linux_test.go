//go:build e2e

package bench

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// The kinds of channels. A room has presence.
const (
	durableKind = "durable"
	plainKind   = "plain"
	roomKind    = "room"
)

// dialect is all in which the load differs between the two products. Commands and messages are given as the members of a
// JSON object. Answers are searched and not parsed, to leave the processors to the servers.
type dialect interface {
	sharedChannel(kind string, n int) string
	ownChannel(user int) string

	// encodeRequest returns a publish by the API. anyOrder allows the server to give up the order of a list.
	encodeRequest(messages []string, anyOrder bool) (path, header, body string)
	// positionKey precedes a position in an answer or a delivery.
	positionKey() []byte

	// heartbeat is the period in which a server and an idle client exchange one message each.
	heartbeat() time.Duration

	socketPath() string
	encodeFrame(session string, firstID int, commands []string) string
	loginCommand(token string) string
	// subscribeCommand continues from a bookmark, unless that is zero.
	subscribeCommand(channel string, from bookmark) string
	publishCommand(message string) string
	// handleFrame does what the protocol asks of a client, and returns the number of replies to the commands above.
	handleFrame(c *cloudClient, frame []byte) (replies int)
}

// bookmark is how far a client has come on its durable channel.
type bookmark struct {
	channel, epoch string
	position       int64
}

func isDurable(channel string) bool { return strings.Contains(channel, durableKind) }

// textAfter returns the rest of a JSON string that begins with key, or nothing.
func textAfter(frame []byte, key string) string {
	_, rest, _ := bytes.Cut(frame, []byte(key))
	text, _, _ := bytes.Cut(rest, []byte(`"`))
	return string(text)
}

// halleyDialect sends what `connect`, Halley's browser client, sends.
type halleyDialect struct{}

func (halleyDialect) heartbeat() time.Duration { return crowd.ConnectHold }

func (halleyDialect) sharedChannel(kind string, n int) string {
	return fmt.Sprintf("/%s/all/%d", kind, n)
}
func (halleyDialect) ownChannel(user int) string           { return fmt.Sprint("/durable/own/u", user) }
func (halleyDialect) positionKey() []byte                  { return []byte(`"position":`) }
func (halleyDialect) socketPath() string                   { return "/cometd" }
func (halleyDialect) publishCommand(message string) string { return message }

func (halleyDialect) encodeRequest(messages []string, _ bool) (path, header, body string) {
	body = "{" + strings.Join(messages, "},{") + "}"
	if len(messages) > 1 {
		body = "[" + body + "]"
	}
	return "/halley/v1/publish", "Authorization: Bearer " + cloudSecret, body
}

func (halleyDialect) encodeFrame(session string, firstID int, commands []string) string {
	if session != "" {
		session = `"clientId":"` + session + `",`
	}
	all := make([]string, len(commands))
	for i, command := range commands {
		all[i] = fmt.Sprintf(`{"id":"%d",%s%s}`, firstID+i, session, command)
	}
	return "[" + strings.Join(all, ",") + "]"
}

func (halleyDialect) loginCommand(token string) string {
	return `"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["websocket"],` +
		`"ext":{"token":"` + token + `","ack":true,"halley.session":{"push":true}}`
}

func (halleyDialect) subscribeCommand(channel string, from bookmark) string {
	start := ""
	if from.channel == channel && from.position > 0 {
		start = fmt.Sprintf(`%q:{"position":%d}`, channel, from.position)
	}
	return fmt.Sprintf(`"channel":"/meta/subscribe","subscription":%q,"ext":{"halley.resume":{%s},"halley.serial":1}`, channel, start)
}

// sendConnect acknowledges the client's messages, and names its position if one has come since the last connect.
func (halleyDialect) sendConnect(c *cloudClient, hold time.Duration) {
	ext := fmt.Sprintf(`"halley.received":%d`, c.received)
	if c.hasNewMark {
		ext += fmt.Sprintf(`,"halley.resume":{%q:{"position":%d,"serial":1}}`, c.read.channel, c.read.position)
		c.hasNewMark = false
	}
	c.send(fmt.Sprintf(`"channel":"/meta/connect","connectionType":"websocket","advice":{"timeout":%d},"ext":{%s}`, hold.Milliseconds(), ext))
}

func (d halleyDialect) handleFrame(c *cloudClient, frame []byte) int {
	c.received += crowd.CountPushed(frame)
	replies := bytes.Count(frame, []byte(`"successful":true`))
	switch {
	case replies == 0:
	case bytes.Contains(frame, []byte("/meta/handshake")):
		if !bytes.Contains(frame, []byte(`"push":true`)) {
			c.bed.t.Errorf("the comet does not push: %s", frame)
		}
		c.setSession(textAfter(frame, `"clientId":"`))
		d.sendConnect(c, 0)
	case bytes.Contains(frame, []byte("/meta/connect")):
		d.sendConnect(c, d.heartbeat())
		replies--
	}
	return replies
}

type centrifugoDialect struct{}

// heartbeat is the default of client.ping_interval.
func (centrifugoDialect) heartbeat() time.Duration { return 25 * time.Second }

func (centrifugoDialect) sharedChannel(kind string, n int) string {
	return fmt.Sprint(kind, ":all.", n)
}
func (centrifugoDialect) ownChannel(user int) string { return fmt.Sprint("durable:own#u", user) }
func (centrifugoDialect) positionKey() []byte        { return []byte(`"offset":`) }
func (centrifugoDialect) socketPath() string         { return "/connection/websocket" }

func (centrifugoDialect) publishCommand(message string) string { return `"publish":{` + message + "}" }

func (centrifugoDialect) encodeRequest(messages []string, anyOrder bool) (path, header, body string) {
	header = "X-API-Key: " + cloudSecret
	if len(messages) == 1 {
		return "/api/publish", header, "{" + messages[0] + "}"
	}
	return "/api/batch", header, fmt.Sprintf(`{"parallel":%t,"commands":[{"publish":{%s}}]}`, anyOrder, strings.Join(messages, `}},{"publish":{`))
}

func (centrifugoDialect) encodeFrame(_ string, firstID int, commands []string) string {
	all := make([]string, len(commands))
	for i, command := range commands {
		all[i] = fmt.Sprintf(`{"id":%d,%s}`, firstID+i, command)
	}
	return strings.Join(all, "\n")
}

func (centrifugoDialect) loginCommand(token string) string {
	return `"connect":{"token":"` + token + `"}`
}

func (centrifugoDialect) subscribeCommand(channel string, from bookmark) string {
	if from.channel != channel {
		return fmt.Sprintf(`"subscribe":{"channel":%q}`, channel)
	}
	return fmt.Sprintf(`"subscribe":{"channel":%q,"recover":true,"offset":%d,"epoch":%q}`, channel, from.position, from.epoch)
}

func (centrifugoDialect) handleFrame(c *cloudClient, frame []byte) (replies int) {
	for line := range bytes.SplitSeq(frame, []byte("\n")) {
		if string(line) == "{}" { // a ping
			c.write("{}")
		} else if bytes.HasPrefix(line, []byte(`{"id"`)) {
			replies++
			if epoch := textAfter(line, `"epoch":"`); epoch != "" {
				c.read.epoch = epoch
			}
		}
	}
	return replies
}
