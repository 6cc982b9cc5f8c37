package settings

import (
	"errors"
	"slices"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/internal/invalid"
	"github.com/halleycomet/halley/internal/program/cli"
)

// Default returns the defaults.
func Default() Balancer { return Declare(&cli.Settings{}).Balancer }

// Validate reports all bad settings at once, each by name.
func (b *Balancer) Validate() error { return b.declared().validate() }

// Reload returns the settings with which a balancer that runs with b goes on, when it is given next. It also lists the
// changes: those that it has applied, and those that need a restart and keep their value from b.
func (b *Balancer) Reload(next *Balancer) (result Balancer, applied, needRestart []string) {
	was, is := b.declared(), next.declared()
	applied, needRestart = was.Source.Changed(is.Source)
	is.Source.CopyFrom(was.Source, needRestart)
	return is.Balancer, applied, needRestart
}

// declared returns a Program whose declarations refer to a copy of b. All its other settings have their defaults.
func (b *Balancer) declared() *Program {
	p := Declare(&cli.Settings{})
	p.Balancer = *b
	inUse := map[string]bool{keyClientID: b.Keys.ClientID, keyCookie: b.Keys.Cookie, keyIP: b.Keys.IP}
	p.keys = slices.DeleteFunc(slices.Clone(allKeys), func(key string) bool { return !inUse[key] })
	return p
}

// The values of --keys.
const (
	keyClientID = "client-id"
	keyCookie   = "cookie"
	keyIP       = "ip"
)

// allKeys has them in the order in which they are tried.
var allKeys = []string{keyClientID, keyCookie, keyIP}

// useKeys applies --keys to p.Balancer, and reports those that it does not know.
func (p *Program) useKeys() (unknown error) {
	for i, key := range p.keys {
		unknown = errors.Join(unknown, invalid.Entry(i+1, cli.OneOf(allKeys...)(key)))
	}
	p.Balancer.Keys = fleet.Keys{
		ClientID: slices.Contains(p.keys, keyClientID),
		Cookie:   slices.Contains(p.keys, keyCookie),
		IP:       slices.Contains(p.keys, keyIP),
	}
	return unknown
}
