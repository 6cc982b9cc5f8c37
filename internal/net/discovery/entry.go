package discovery

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/halleycomet/halley/internal/invalid"
)

// maxWeight is the maximum weight of a comet, as in SRV records.
const maxWeight = 1<<16 - 1

// Comet is a comet from a list.
type Comet struct {
	Endpoint
	Weight uint32 // how many clients it gets in proportion to others, 65535 at most
	Tier   uint32 // above 0, the comet is a backup for lower tiers
	Name   string // display name; if empty, the URL is shown

	DNSName string // the entry whose lookup has found it, such as dns://comets:80; empty if it is listed itself
}

// Entry is an entry of a list: one comet, or a name that stands for several.
type Entry struct {
	comet  Comet  // for a DNS name, gives the weight and tier of the comets found
	lookup lookup // zero for one comet
}

// lookup is a DNS lookup.
type lookup struct {
	srv     bool
	network string // ip, ip4 or ip6
	scheme  string // of the comets that are found
	name    string
	port    string // empty for srv
}

func (l lookup) String() string {
	if l.srv {
		return l.schemePrefix("srv") + l.name
	}
	return l.schemePrefix("dns") + net.JoinHostPort(l.name, l.port)
}

func (l lookup) schemePrefix(kind string) string {
	if l.scheme != "http" {
		kind += "+" + l.scheme
	}
	return kind + "://"
}

// key identifies what an entry stands for.
func (e *Entry) key() string {
	if e.lookup == (lookup{}) {
		return e.comet.Addr
	}
	return e.lookup.String() + " " + e.lookup.network
}

// parseEntry parses an entry of the settings or of the file: a URL and its options.
func parseEntry(text string) (Entry, error) {
	words := strings.Fields(text)
	if len(words) == 0 {
		return Entry{}, errors.New("is empty")
	}
	e, err := parseTarget(words[0])
	if err != nil {
		return Entry{}, err
	}
	seen := make(map[string]bool)
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		name, word = strings.ToLower(name), strings.ToLower(word)
		if seen[name] {
			return Entry{}, fmt.Errorf("has %s twice", name)
		}
		seen[name] = true
		if err := e.applyOption(word, name, value); err != nil {
			return Entry{}, err
		}
	}
	if seen["ipv4"] && seen["ipv6"] {
		return Entry{}, errors.New("has both ipv4 and ipv6: omit them to use both")
	}
	return e, nil
}

func (e *Entry) applyOption(word, name, value string) error {
	switch {
	case name == "weight":
		n, err := strconv.ParseUint(value, 10, 32)
		if err != nil || n > maxWeight {
			return fmt.Errorf("has weight %q, which is not between 0 and %d", value, maxWeight)
		}
		if e.lookup.srv {
			return errors.New("has a weight, but SRV records bring their own")
		}
		e.comet.Weight = uint32(n)
	case word == "backup":
		e.comet.Tier = backupTier
	case name == "name":
		if !isName(value) {
			return fmt.Errorf("has name %q: use 1 to %d letters, digits and . _ -", value, maxName)
		}
		if e.lookup.name != "" {
			return errors.New("has a name, but stands for several comets")
		}
		e.comet.Name = value
	case word == "ipv4" && e.lookup.name != "":
		e.lookup.network = "ip4"
	case word == "ipv6" && e.lookup.name != "":
		e.lookup.network = "ip6"
	default:
		return fmt.Errorf("has unknown option %q: use name=NAME, weight=N, backup or, with dns:// and srv://, ipv4 or ipv6", word)
	}
	return nil
}

// maxName is the maximum length of a comet's name, as in gossip.
const maxName = 128

// isName excludes what could be a URL or break a line of the list.
func isName(s string) bool {
	return s != "" && len(s) <= maxName && !strings.ContainsFunc(s, func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z') && r != '.' && r != '_' && r != '-'
	})
}

// backupTier is above all tiers that come from SRV priorities.
const backupTier = 1 << 10

func parseTarget(raw string) (Entry, error) {
	kind, rest, _ := strings.Cut(raw, "://")
	kind, scheme, _ := strings.Cut(strings.ToLower(kind), "+")
	if kind != "dns" && kind != "srv" {
		u, err := parseEntryURL(raw)
		return Entry{comet: Comet{Endpoint: u, Weight: 1}}, err
	}
	e := Entry{comet: Comet{Weight: 1}, lookup: lookup{srv: kind == "srv", network: "ip", scheme: scheme}}
	if scheme == "" {
		e.lookup.scheme = "http"
	}
	// Parse the name like a comet's host, to get the same error messages.
	u, err := parseEntryURL(e.lookup.scheme + "://" + rest)
	if err != nil {
		return Entry{}, err
	}
	host, port, err := net.SplitHostPort(u.Addr)
	if err != nil {
		return Entry{}, fmt.Errorf("has host %q: %w", u.Addr, err)
	}
	e.lookup.name, e.lookup.port = host, port
	if net.ParseIP(host) != nil {
		return Entry{}, errors.New("has an address instead of a name: use http://host:port for one comet")
	}
	if e.lookup.srv {
		if plain, err := url.Parse("http://" + rest); err != nil || plain.Port() != "" {
			return Entry{}, errors.New("has a port, but SRV records bring their own")
		}
		e.lookup.port = ""
	}
	return e, nil
}

// Parse reads a list. The error joins one [invalid.Entry] error per bad entry.
func Parse(texts []string) ([]Entry, error) {
	var g entryList
	var errs []error
	for i, text := range texts {
		errs = append(errs, invalid.Entry(i+1, g.add(text)))
	}
	return g.list, errors.Join(errs...)
}

// entryList is a list that is being read.
type entryList struct {
	list []Entry
	seen map[string]bool // keys, and names after "name "
}

// add appends an entry unless it is bad.
func (l *entryList) add(text string) error {
	e, err := parseEntry(text)
	name := "name " + strings.ToLower(e.comet.Name)
	switch {
	case err != nil:
	case l.seen[e.key()]:
		err = errors.New("is listed twice")
	case e.comet.Name != "" && l.seen[name]:
		err = errors.New("has the name of another comet")
	}
	if err != nil {
		return fmt.Errorf("%q: %w", text, err)
	}
	if l.seen == nil {
		l.seen = make(map[string]bool)
	}
	l.seen[e.key()], l.seen[name] = true, true
	l.list = append(l.list, e)
	return nil
}
