package client

import (
	"bytes"
	"encoding/json"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/metafields"
)

// Request is a message to send. The client adds id and clientId.
type Request struct {
	// Channel is the channel of a publish, or one of bayeux.MetaSubscribe and
	// bayeux.MetaUnsubscribe.
	Channel string
	// Subscription lists the channels of a subscribe or unsubscribe. A single one is sent as a string,
	// several as an array.
	Subscription []string
	// Data is the JSON value to publish. It is sent unchanged, except for white space.
	Data bayeux.RawJSON
	// Ext is the ext object, if any.
	Ext bayeux.RawJSON
}

// SubscribeRequest returns a request that subscribes to the channels.
func SubscribeRequest(channels ...string) Request {
	return Request{Channel: bayeux.MetaSubscribe, Subscription: channels}
}

// UnsubscribeRequest returns a request that removes subscriptions to the channels.
func UnsubscribeRequest(channels ...string) Request {
	return Request{Channel: bayeux.MetaUnsubscribe, Subscription: channels}
}

// PublishRequest returns a request that publishes data to a channel.
func PublishRequest(channel string, data bayeux.RawJSON) Request {
	return Request{Channel: channel, Data: data}
}

// Reply is the server's reply to a request.
type Reply struct {
	bayeux.Message
}

// Err returns nil for a successful reply, and a *[ReplyError] otherwise.
func (r *Reply) Err() error {
	if r.Successful {
		return nil
	}
	return &ReplyError{Channel: r.Channel, Text: r.Error}
}

// wireMessage is a message in the order of fields in which it is written.
type wireMessage struct {
	ID             string         `json:"id"`
	Channel        string         `json:"channel"`
	ClientID       string         `json:"clientId,omitempty"`
	Version        string         `json:"version,omitempty"`
	MinVersion     string         `json:"minimumVersion,omitempty"`
	Transports     []Transport    `json:"supportedConnectionTypes,omitempty"`
	ConnectionType Transport      `json:"connectionType,omitempty"`
	Subscription   any            `json:"subscription,omitempty"`
	Advice         *wireAdvice    `json:"advice,omitempty"`
	Data           bayeux.RawJSON `json:"data,omitempty"`
	Ext            bayeux.RawJSON `json:"ext,omitempty"`
}

type wireAdvice struct {
	Timeout int64 `json:"timeout"`
}

// batch is a frame or request body, and the ids of the replies it asks for.
type batch struct {
	body    []byte
	ids     []string
	connect bool // a /meta/connect, which may be held
}

func (c *Client) encodeBatch(msgs ...wireMessage) (batch, error) {
	var body bytes.Buffer
	enc := json.NewEncoder(&body)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(msgs); err != nil {
		return batch{}, err
	}
	out := batch{body: bytes.TrimSuffix(body.Bytes(), []byte("\n")), ids: make([]string, len(msgs))}
	out.body = metafields.Add(out.body, c.cfg.MetaFields)
	for i := range msgs {
		out.ids[i] = msgs[i].ID
		out.connect = out.connect || msgs[i].Channel == bayeux.MetaConnect
	}
	return out, nil
}

func (r *Request) encode(id, clientID string) wireMessage {
	w := wireMessage{ID: id, Channel: r.Channel, ClientID: clientID, Data: r.Data, Ext: r.Ext}
	switch len(r.Subscription) {
	case 0:
	case 1:
		w.Subscription = &r.Subscription[0] // a string would be copied to the heap
	default:
		w.Subscription = r.Subscription
	}
	return w
}
