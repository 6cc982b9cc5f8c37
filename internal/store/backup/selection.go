package backup

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/store/natslog"
	"github.com/halleycomet/halley/internal/store/pack"
)

// Selection names the messages to erase: each one that any of its entries names.
type Selection struct {
	// Users are stored senders. Channels may be patterns.
	Users, Channels []string
	Positions       []uint64
}

// Validate fails for a selection that names nothing, or has an entry that cannot be meant.
func (s Selection) Validate() error {
	for _, channel := range s.Channels {
		if !bayeux.ValidChannel(channel) {
			return fmt.Errorf("%.80q is not a channel or a pattern, like /chat/7 or /chat/**", channel)
		}
	}
	switch {
	case slices.Contains(s.Users, ""):
		return errors.New("a user's name is empty")
	case len(s.Users)+len(s.Channels)+len(s.Positions) == 0:
		return errors.New("name the messages with --user, --channel or --position")
	}
	return nil
}

// matcher is a selection that can have many entries.
type matcher struct {
	users, channels map[string]bool
	positions       map[uint64]bool
}

func setOf[T comparable](all []T) map[T]bool {
	set := make(map[T]bool, len(all))
	for _, entry := range all {
		set[entry] = true
	}
	return set
}

func (s Selection) matcher() matcher {
	m := matcher{setOf(s.Users), map[string]bool{}, setOf(s.Positions)}
	for _, channel := range s.Channels {
		m.channels[bayeux.CleanChannel(channel)] = true
	}
	return m
}

func (m matcher) matches(position uint64, subject, user []byte) bool {
	if m.positions[position] || m.users[string(user)] {
		return true
	}
	return len(m.channels) > 0 && slices.ContainsFunc(bayeux.Covering(natslog.ChannelOf(string(subject))), func(name string) bool { return m.channels[name] })
}

// without returns the contents without the selected messages. A record keeps its number and its time, so that no reader finds a
// hole, and one without messages becomes an empty pack. Each reading sets erased, as far as it has come.
func (c contents) without(s Selection, erased *uint64) contents {
	all, _ := c.jumps() // They were checked when the header was read.
	h, m := c.header, s.matcher()
	h.Metadata = maps.Clone(h.Metadata)
	h.Metadata[natslog.ErasedKey] = strconv.FormatUint(all.PositionAfter(h.Last), 10)
	return contents{h, func(visit func(record) error) error {
		*erased = 0
		return c.each(func(r record) error {
			isKept := func(following int, e pack.Entry) bool {
				if !m.matches(all.PositionAt(pack.PlaceOf(r.Sequence, following)), e.Subject, e.User) {
					return true
				}
				*erased++
				return false
			}
			if _, isPack := pack.CutToken(r.Subject); isPack {
				r.Message = pack.Filter(r.Message, isKept)
			} else if !isKept(0, pack.Entry{Subject: r.Subject, User: []byte(natslog.UserOf(r.Header))}) {
				r.Subject, r.Header, r.Message = []byte(pack.Token), nil, nil
			}
			return visit(r)
		})
	}}
}

// countSelected returns how many messages are selected. With stopAtFirst, it only tells whether there are any.
func (c contents) countSelected(s Selection, stopAtFirst bool, progress Progress) (selected uint64, err error) {
	found := errors.New("a message is selected")
	_, err = c.without(s, &selected).count(progress, "searching", func(record) error {
		if stopAtFirst && selected > 0 {
			return found
		}
		return nil
	})
	if errors.Is(err, found) {
		err = nil
	}
	return selected, err
}
