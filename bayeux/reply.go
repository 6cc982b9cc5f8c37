package bayeux

import (
	"strconv"

	"github.com/tidwall/gjson"
)

// Version is the protocol version in handshake replies.
const Version = "1.0"

// Reply is a server's reply to a message. It never has data, which is how clients distinguish a
// reply from a message on the same channel.
type Reply struct {
	Channel    string
	ID         string
	HasID      bool
	Successful bool
	// Error is one of the errors in this package, or empty if the reply is successful.
	Error Error
	// ClientID is set only in successful handshake replies.
	ClientID string
	// SupportedConnectionTypes is set only in successful handshake replies.
	SupportedConnectionTypes []string
	// Subscription is repeated exactly as it was sent.
	Subscription RawJSON
	Advice       *Advice
	Ext          RawJSON
	// Timestamp is the time of the reply, as a text that clients ignore. If empty, it is omitted.
	Timestamp string
	// XMessages is the number of messages that follow a handshake reply. If 0, it is omitted.
	XMessages int
}

// ReplyTo returns a reply to m with the same channel, id and subscription.
func ReplyTo(m *Message) Reply {
	return Reply{Channel: m.Channel, ID: m.ID, HasID: m.HasID, Subscription: m.Subscription}
}

// Fail returns the reply as an unsuccessful one with this error.
func (r Reply) Fail(err Error) Reply {
	r.Successful, r.Error = false, err
	return r
}

// AppendJSON appends the reply as a JSON object.
func (r *Reply) AppendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	if r.HasID {
		dst = append(dst, `"id":`...)
		dst = gjson.AppendJSONString(dst, r.ID)
		dst = append(dst, ',')
	}
	if r.Channel != "" {
		dst = append(dst, `"channel":`...)
		dst = gjson.AppendJSONString(dst, r.Channel)
		dst = append(dst, ',')
	}
	dst = append(dst, `"successful":`...)
	dst = strconv.AppendBool(dst, r.Successful)
	if r.Error != "" {
		dst = append(dst, `,"error":`...)
		dst = gjson.AppendJSONString(dst, string(r.Error))
	}
	if r.ClientID != "" {
		dst = append(dst, `,"version":"`+Version+`","minimumVersion":"`+Version+`","clientId":`...)
		dst = gjson.AppendJSONString(dst, r.ClientID)
		dst = append(dst, `,"supportedConnectionTypes":[`...)
		for i, t := range r.SupportedConnectionTypes {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = gjson.AppendJSONString(dst, t)
		}
		dst = append(dst, ']')
	}
	if r.Subscription != "" {
		dst = append(dst, `,"subscription":`...)
		dst = append(dst, r.Subscription...)
	}
	if r.Advice != nil {
		dst = append(dst, `,"advice":`...)
		dst = r.Advice.AppendJSON(dst)
	}
	if r.XMessages > 0 {
		dst = append(dst, `,"x-messages":`...)
		dst = strconv.AppendInt(dst, int64(r.XMessages), 10)
	}
	if r.Ext != "" {
		dst = append(dst, `,"ext":`...)
		dst = append(dst, r.Ext...)
	}
	if r.Timestamp != "" {
		dst = append(dst, `,"timestamp":`...)
		dst = gjson.AppendJSONString(dst, r.Timestamp)
	}
	return append(dst, '}')
}
