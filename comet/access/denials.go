package access

import (
	"slices"
	"strings"
	"sync"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/internal/installed"
)

// Clients repeat a denied subscribe only in a new session. So a session remembers what the rules have denied it, and ends when
// they give it more. [comet.Session.Refusals] cannot serve for that: it has only the last few, and does not say who refused.

const (
	maxDenials       = 32  // for a session
	maxDeniedChannel = 256 // bytes

	// severalVersions stands for the rules of an overflow if they have changed during it. It equals no version.
	severalVersions = "several"
)

// denial is a subscribe that the rules have refused or ended, or that they have left to a backend that refused it.
type denial struct {
	Channel    string     `json:"channel"`
	Operation  Operation  `json:"operation"`            // Subscribe or Create
	Permission permission `json:"permission,omitempty"` // what the rules gave at the time
}

// denialList is what a session remembers. It travels with a session that moves.
type denialList struct {
	List []denial `json:"list,omitempty"`
	// Overflow is the version of the rules that denied what the list had no room for. Any other version may grant that, and a
	// needless handshake does less harm than a page without messages.
	Overflow string `json:"overflow,omitempty"`
}

func (d *denialList) add(r *Rules, one denial) {
	d.remove(one.Channel)
	switch hasRoom := len(d.List) < maxDenials && len(one.Channel) <= maxDeniedChannel; {
	case hasRoom:
		one.Channel = strings.Clone(one.Channel) // It is part of a whole request.
		d.List = append(d.List, one)
	case one.Permission == permissionByBackend: // Or every change of the rules would end a session that the backend has refused.
	case d.Overflow == "" || d.Overflow == r.version:
		d.Overflow = r.version
	default:
		d.Overflow = severalVersions
	}
}

func (d *denialList) remove(channel string) {
	d.List = slices.DeleteFunc(d.List, func(one denial) bool { return one.Channel == channel })
}

// areOutdated reports whether a new session may get a subscription that this one was denied. Nil rules allow everything.
func (d *denialList) areOutdated(r *Rules, claims Claims) bool {
	if d.Overflow != "" && (r == nil || d.Overflow != r.version) {
		return true
	}
	return slices.ContainsFunc(d.List, func(one denial) bool {
		return r == nil || r.permissionTo(one.Operation, one.Channel, claims) > one.Permission
	})
}

// denialRecord is the attribute of a session that has had a denial.
type denialRecord struct {
	mu      sync.Mutex
	denials denialList // guarded by mu
}

// Forget implements [installed.Denials].
func (r *denialRecord) Forget(channel string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.denials.remove(channel)
}

func (p *Policy) recordDenial(s *comet.Session, r *Rules, one denial) {
	p.recording.Lock()
	record, _ := s.Attribute(installed.DenialsAttribute).(*denialRecord)
	if record == nil {
		record = new(denialRecord)
		s.SetAttribute(installed.DenialsAttribute, record)
	}
	p.recording.Unlock()
	record.mu.Lock()
	defer record.mu.Unlock()
	record.denials.add(r, one)
}

// denialsOf returns a copy of what a session remembers, or nil if that is nothing.
func denialsOf(s *comet.Session) *denialList {
	record, _ := s.Attribute(installed.DenialsAttribute).(*denialRecord)
	if record == nil {
		return nil
	}
	record.mu.Lock()
	defer record.mu.Unlock()
	if len(record.denials.List) == 0 && record.denials.Overflow == "" {
		return nil
	}
	return &denialList{List: slices.Clone(record.denials.List), Overflow: record.denials.Overflow}
}

// hasOutdatedDenials reports whether the current rules may grant a subscription that the session was denied.
func (p *Policy) hasOutdatedDenials(s *comet.Session) bool {
	d := denialsOf(s)
	return d != nil && d.areOutdated(p.rules.Load(), ClaimsOf(s))
}
