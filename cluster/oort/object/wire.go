package object

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/halleycomet/halley/bayeux"
)

const (
	channelPrefix = "/oort/objects/"
	servicePrefix = "/service"

	fieldURL     = "oort.info.url"
	fieldName    = "oort.info.name"
	fieldObject  = "oort.info.object"
	fieldVersion = "oort.info.version"
	fieldType    = "oort.info.type"
	fieldAction  = "oort.info.action"
	fieldPeer    = "oort.info.peer"
	fieldKey     = "oort.map.key"
	fieldValue   = "oort.map.value"
	fieldCurrent = "halley.version"
	fieldClosed  = "halley.closed"

	actionPush      = "oort.object.push"
	actionPull      = "oort.object.pull"
	actionPut       = "oort.map.put"
	actionPutAbsent = "oort.map.put.absent"
	actionDelete    = "oort.map.remove"
	actionAdd       = "oort.list.add"
	actionRemove    = "oort.list.remove"
)

// objectMessage is the data of a message about an object.
type objectMessage struct {
	url, itemType, action, peer string
	object                      bayeux.RawJSON
	version                     int64 // negative if there is none
	current                     int64 // the same; only Halley's comets send it
	closed                      bool
}

func parseMessage(data bayeux.RawJSON) objectMessage {
	in := objectMessage{version: -1, current: -1}
	data.Members(func(key string, value bayeux.RawJSON) {
		switch key {
		case fieldURL:
			in.url = value.Text()
		case fieldType:
			in.itemType = value.Text()
		case fieldAction:
			in.action = value.Text()
		case fieldPeer:
			in.peer = value.Text()
		case fieldObject:
			in.object = value
		case fieldVersion:
			in.version = parseVersion(value)
		case fieldCurrent:
			in.current = parseVersion(value)
		case fieldClosed:
			in.closed = value == "true"
		}
	})
	return in
}

func parseVersion(text bayeux.RawJSON) int64 {
	n, err := strconv.ParseUint(string(text), 10, 62)
	if err != nil {
		return -1
	}
	return int64(n)
}

func jsonInt(n int64) bayeux.RawJSON { return bayeux.RawJSON(strconv.FormatInt(n, 10)) }

// jsonMember returns a member of a JSON object that is not the first.
func jsonMember(key, value bayeux.RawJSON) bayeux.RawJSON { return `,"` + key + `":` + value }

func (s *shared) newMessage(members bayeux.RawJSON) bayeux.RawJSON {
	return `{"` + fieldURL + `":` + bayeux.String(s.url) + jsonMember(fieldName, bayeux.String(s.name)) + members + "}"
}

// wholePartMessage has the whole own part. This and the following need the lock.
func (s *shared) wholePartMessage(part, more bayeux.RawJSON) bayeux.RawJSON {
	version := jsonInt(s.version)
	return s.newMessage(jsonMember(fieldVersion, version) + jsonMember(fieldCurrent, version) + more + jsonMember(fieldObject, part))
}

// pushMessage has the whole own part. Its receiver answers with its own, unless it is named as the peer.
func (s *shared) pushMessage(peer string) bayeux.RawJSON {
	more := jsonMember(fieldAction, bayeux.String(actionPush))
	if peer != "" {
		more += jsonMember(fieldPeer, bayeux.String(peer))
	}
	return s.wholePartMessage(s.own.toJSON(), more)
}

func (s *shared) pullMessage() bayeux.RawJSON {
	return s.newMessage(jsonMember(fieldAction, bayeux.String(actionPull)))
}

func (s *shared) itemMessage(action string, item bayeux.RawJSON) bayeux.RawJSON {
	return s.newMessage(jsonMember(fieldVersion, jsonInt(s.version)) + jsonMember(fieldType, bayeux.String(s.kind.itemType)) +
		jsonMember(fieldAction, bayeux.String(action)) + jsonMember(fieldObject, item))
}

// versionMessage has only the version. CometD takes it for an outdated part; without a version of its own kind, it would
// fail and never again read what this comet sends about the object.
func (s *shared) versionMessage() bayeux.RawJSON {
	return s.newMessage(jsonMember(fieldVersion, "-1") + jsonMember(fieldCurrent, jsonInt(s.version)))
}

// encodeValue returns a value as JSON that every comet takes within a part.
func encodeValue(value any) (bayeux.RawJSON, error) {
	text, err := json.Marshal(value)
	if err != nil {
		return "", err
	}
	if string(text) == "null" {
		return "", ErrNull
	}
	nested, err := bayeux.JSON("[[" + bayeux.RawJSON(text) + "]]") // as deep as it will lie in a message's data
	if err != nil {
		return "", err
	}
	return nested[2 : len(nested)-2], nil
}

// decodeValue returns a copy of a value in an owner's part. One that is no T counts as missing.
func decodeValue[T any](s *shared, owner string, text bayeux.RawJSON) (T, bool) {
	var value, zero T
	if text == "" || text == "null" {
		return zero, false
	}
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		s.warnLimited("a value of another type is left out", owner, fmt.Errorf("want %T: %w", zero, err))
		return zero, false
	}
	return value, true
}
