package object_test

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

type checked interface {
	Check() error
	Close()
}

// opened takes the results of a constructor. The object is checked and closed when the test ends.
func opened[O checked](o O, err error) func(testing.TB) O {
	return func(t testing.TB) O {
		t.Helper()
		succeeds(t, err)
		t.Cleanup(func() {
			succeeds(t, o.Check())
			o.Close()
			succeeds(t, o.Check())
		})
		return o
	}
}

func succeeds(t testing.TB, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// assertPrints compares a value as fmt prints it, which sorts maps.
func assertPrints(t testing.TB, got any, want string) {
	t.Helper()
	if text := fmt.Sprint(got); text != want {
		t.Errorf("got  %.300s\nwant %.300s", text, want)
	}
}

// record collects what other goroutines report.
type record struct {
	mu    sync.Mutex
	lines []string
}

func (r *record) add(line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, line)
}

// take returns what has come since its last call.
func (r *record) take() (lines []string) {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	lines, r.lines = r.lines, nil
	return lines
}

type scoreKey struct{ owner, key string }

// scores is a map, with a copy that is made only of what its listener hears.
type scores struct {
	*object.Map[string, int]
	mu    sync.Mutex
	heard map[scoreKey]int
}

func newScores(t testing.TB, cloud *oort.Cloud, options ...object.Option) *scores {
	t.Helper()
	s := &scores{Map: opened(object.NewMap[string, int](cloud, "scores", options...))(t), heard: map[scoreKey]int{}}
	s.Listen(func(c object.MapChange[string, int]) {
		s.mu.Lock()
		defer s.mu.Unlock()
		at := scoreKey{c.Owner, c.Key}
		if old, had := s.heard[at]; old != c.Old || had != c.HadOld {
			t.Errorf("heard %+v after %d, %t", c, old, had)
		}
		s.heard[at] = c.New
		if !c.HasNew {
			delete(s.heard, at)
		}
	})
	return s
}

// awaitAgreement waits until all maps and their listeners have the own parts of all and nothing else. It returns how long that took.
func awaitAgreement(c *simcloud.Cloud, all ...*scores) time.Duration {
	c.Helper()
	want := map[scoreKey]int{}
	for _, s := range all {
		for key, value := range s.Part(s.Self()) {
			want[scoreKey{s.Self(), key}] = value
		}
	}
	return c.Until("the views are equal", func() bool {
		return !slices.ContainsFunc(all, func(s *scores) bool {
			if len(s.Owners()) != len(all) || s.Len() != len(want) {
				return true
			}
			succeeds(c, s.Check())
			got := map[scoreKey]int{}
			for e := range s.All() {
				got[scoreKey{e.Owner, e.Key}] = e.Value
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			return !maps.Equal(got, want) || !maps.Equal(s.heard, want)
		})
	})
}

// scripted is a comet on which the test sends an object's messages itself, in CometD's format.
type scripted struct {
	record
	c          *simcloud.Cloud
	links      *oort.Cloud
	name, to   string
	unregister func()
}

// newScripted starts two comets, and returns the second one's cloud.
func newScripted(c *simcloud.Cloud, name string) (*scripted, *oort.Cloud) {
	k := c.AddComets(2)
	s := &scripted{c: c, links: k[0].Links, name: name, to: k[1].Links.URL()}
	var err error
	s.unregister, err = s.links.Register(oort.Component{
		Channels:  []string{"/oort/objects/" + name, "/service/oort/objects/" + name},
		OnMessage: func(_ oort.Member, m *bayeux.Message) { s.add(string(m.Data)) },
	})
	succeeds(c, err)
	time.Sleep(time.Second)
	return s, k[1].Links
}

// send sends the owner, the name and these members, and lets them arrive.
func (s *scripted) send(prefix, members string) {
	s.c.Helper()
	data := fmt.Sprintf(`{"oort.info.url":%q,"oort.info.name":%q,%s}`, s.links.URL(), s.name, members)
	succeeds(s.c, s.links.Send(s.to, prefix+"/oort/objects/"+s.name, bayeux.RawJSON(data)))
	time.Sleep(10 * time.Millisecond)
}

// answer pushes a part as the answer to a pull.
func (s *scripted) answer(version int, part string) {
	s.c.Helper()
	s.send("/service", fmt.Sprintf(`"oort.info.action":"oort.object.push","oort.info.peer":%q,"oort.info.version":%d,"oort.info.object":%s`,
		s.to, version, part))
}

func (s *scripted) item(version int, itemType, action, item string) {
	s.c.Helper()
	s.send("", fmt.Sprintf(`"oort.info.type":%q,"oort.info.action":%q,"oort.info.version":%d,"oort.info.object":%s`,
		itemType, action, version, item))
}

func (s *scripted) put(version int, key, value string) {
	s.c.Helper()
	s.item(version, "oort.map.entry", "oort.map.put", `{"oort.map.value":`+value+`,"oort.map.key":`+key+`}`)
}

// during returns the messages that have come by the end of a pause.
func (s *scripted) during(d time.Duration) (all []bayeux.RawJSON) {
	time.Sleep(d)
	for _, line := range s.take() {
		all = append(all, bayeux.RawJSON(line))
	}
	return all
}

// actionsDuring returns how often each action has come by the end of a pause. Messages without one do not count.
func (s *scripted) actionsDuring(d time.Duration) map[string]int {
	counts := map[string]int{}
	for _, data := range s.during(d) {
		counts[data.Field("oort.info.action").Text()]++
	}
	delete(counts, "")
	return counts
}
