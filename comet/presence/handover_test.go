package presence

import (
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/cluster/oort/seti"
	"github.com/halleycomet/halley/comet"
)

// Whatever another comet hands over, each user has a name, and is gone after linger.
func FuzzHandover(f *testing.F) {
	for _, data := range []string{
		`{"have":[]}`, `{"done":true}`, `null`, `[`, `{"pairs":[1]}`, `{"pairs":["/a","/a\n","",null]}`,
		`{"pairs":["/a\nann","/a\nann","/b\nb\nb"],"millis":9223372036854775807}`, `{"pairs":["/a\nann"],"millis":-9223372036854775808}`,
	} {
		f.Add(data, `{"pairs":["/a\nann"],"millis":7000}`)
	}
	check := func(err error) {
		if err != nil {
			f.Fatal(err)
		}
	}
	cfg := comet.DefaultConfig()
	cfg.Name = "ours"
	server, err := comet.New(cfg)
	check(err)
	links := oort.DefaultConfig()
	links.URL, links.Secret = "http://ours/cometd", strings.Repeat("s", 32)
	cloud, err := oort.New(links, nil, server)
	check(err)
	users, err := seti.New(seti.Config{Server: server})
	check(err)
	p, err := New(Config{Channels: []string{"/**"}, Server: server, Users: users, Cloud: cloud})
	check(err)
	f.Fuzz(func(t *testing.T, first, second string) {
		for _, data := range []string{first, second, `{"have":[]}`} {
			p.onMessage(oort.Member{URL: "http://other/cometd"}, &bayeux.Message{Data: bayeux.RawJSON(data)})
		}
		if err := p.consistencyCheck(); err != nil {
			t.Error(err)
		}
		for room, users := range p.rooms {
			if users[""] > 0 {
				t.Errorf("%q has a user without a name", room)
			}
		}
		p.expireOrphans(time.Now().Add(linger))
		if p.Kept() != 0 {
			t.Errorf("%v is kept", p.rooms)
		}
	})
}
