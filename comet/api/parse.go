package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort/seti"
	"github.com/halleycomet/halley/comet"
)

const (
	maxBatch = 1000
	maxKey   = 255 // bytes of an Idempotency-Key
	// maxDepth leaves room for the envelopes in which data travels between comets.
	maxDepth = bayeux.MaxDepth - 8
)

// publication is one message of a request.
type publication struct {
	*bayeux.Message        // as subscribers get it
	user            string // empty: for all subscribers
	sender          string // the user in whose name the backend publishes, or empty
}

// parsePublish reads the body of a publish: one message, or a list.
func parsePublish(body []byte) (all []publication, list bool, f *failure) {
	body = bytes.TrimPrefix(body, []byte("\ufeff")) // .NET and PowerShell write a byte order mark
	messages, err := bayeux.Parse(body)
	switch {
	case errors.Is(err, bayeux.ErrNotMessages):
		return nil, false, badRequest(`the body must be {"channel":…,"data":…} or a list of such`)
	case errors.Is(err, bayeux.ErrSyntax):
		return nil, false, badRequest("the body: %v%s", err, locateSyntaxError(body))
	case err != nil:
		return nil, false, badRequest("the body: %v", err)
	case len(messages) > maxBatch:
		return nil, false, tooManyMessages()
	}
	list = bytes.TrimSpace(body)[0] == '['
	all = make([]publication, len(messages))
	for i := range messages {
		all[i].Message = &messages[i]
		f = all[i].readNames()
		if f == nil {
			f = all[i].check()
		}
		if f != nil {
			return nil, list, f.atIndex(list, i, nil)
		}
	}
	return all, list, nil
}

func tooManyMessages() *failure {
	return newFailure(http.StatusRequestEntityTooLarge, "too_large", "a list may have at most %d messages", maxBatch)
}

// locateSyntaxError says where a body stops being UTF-8, or else JSON. Bytes count from 1.
func locateSyntaxError(body []byte) string {
	for at := 0; at < len(body); {
		r, n := utf8.DecodeRune(body[at:])
		if r == utf8.RuneError && n == 1 {
			return fmt.Sprintf(": byte %d is in another encoding", at+1)
		}
		at += n
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(body, new(json.RawMessage))); ok {
		return fmt.Sprintf(": at byte %d, %v", syntax.Offset, syntax)
	}
	return ""
}

// userOf reads a user's name. As in a token, it may be an integer. It is empty for any other value.
func userOf(value bayeux.RawJSON) string {
	if strings.Trim(string(value), "-0123456789") == "" {
		return string(value)
	}
	return value.Text()
}

// readNames reads the user and the sender. It refuses unknown fields and empty names, which would send a private message to all
// subscribers, or store a message that an erasure cannot find.
func (p *publication) readNames() (f *failure) {
	if len(p.Raw) == len(`{"channel":"","data":}`)+len(p.Channel)+len(p.Data) && p.Channel != "" && p.Data != "" {
		return nil // no room for another field
	}
	readName := func(field string, value bayeux.RawJSON, name *string) {
		if *name != "" || userOf(value) == "" {
			f = badRequest("%s must be one string that is not empty, or an integer", field)
		}
		*name = userOf(value)
	}
	p.Raw.Members(func(field string, value bayeux.RawJSON) {
		switch field {
		case "channel", "data":
		case "user":
			readName(field, value, &p.user)
		case "sender":
			readName(field, value, &p.sender)
		default:
			f = badRequest("unknown field %.64q; there are channel, data, user and sender", field)
		}
	})
	if p.sender != "" {
		p.Set("sender", "") // It travels beside the text, as a client's does.
	}
	return f
}

// check judges a message by itself.
func (p *publication) check() *failure {
	const code = "bad_channel"
	switch name := bayeux.CleanChannel(p.Channel); {
	case !bayeux.ValidChannel(p.Channel):
		return invalidChannel(p.Channel)
	case bayeux.IsWild(name):
		return newFailure(http.StatusBadRequest, code, "%q is a pattern, not a channel", name)
	case comet.Reserved(name), p.user != "" && comet.Reserved(name+"/"):
		return newFailure(http.StatusBadRequest, code, "%q is reserved for the protocol and the comets", name)
	case p.user == "" && bayeux.KindOf(name) == bayeux.Service:
		return newFailure(http.StatusBadRequest, code, "%q has no subscribers; name a user", name)
	case p.user != "" && p.sender != "":
		return badRequest("a message to one user cannot have a sender")
	case len(p.sender) > seti.MaxUser:
		return badRequest("sender is longer than %d bytes", seti.MaxUser)
	case p.Data == "":
		return badRequest("data is missing")
	case tooDeep(p.Data):
		return badRequest("data is nested deeper than %d levels", maxDepth)
	}
	return nil
}

func invalidChannel(name string) *failure {
	return newFailure(http.StatusBadRequest, "bad_channel",
		"%.64q is not a channel like /orders/17, of at most %d ASCII letters, digits, spaces and !#$()*+-.@_{}~", name, bayeux.MaxChannelLen)
}

func tooDeep(data bayeux.RawJSON) bool {
	if len(data) <= 2*maxDepth || strings.Count(string(data), "[")+strings.Count(string(data), "{") <= maxDepth {
		return false
	}
	_, err := bayeux.Parse([]byte(strings.Repeat("[", bayeux.MaxDepth-maxDepth) + string(data)))
	return errors.Is(err, bayeux.ErrTooDeep)
}

// atIndex says where in a list the failure is, and what was published before.
func (f *failure) atIndex(list bool, index int, published []result) *failure {
	if list {
		f.Index, f.Results = &index, append([]result{}, published...)
	}
	return f
}
