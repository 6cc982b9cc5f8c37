//go:build e2e

package java

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// fleet is four servers with the application, Java or Go, behind a balancer.
type fleet struct {
	t         *testing.T
	addresses [4]string
	servers   [4]*server // nil while it is down
	balancer  *cloud.Balancer
	want      view // what the test's commands should have made
	ticket    int64
	visitors  []*visitor
}

// newFleet starts Java servers in the places 0 and 1, and Go comets in 2 and 3. The first is the primary.
func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, want: emptyView()}
	var listed []string
	for i := range f.addresses {
		f.addresses[i] = testenv.Addr(t)
		listed = append(listed, fmt.Sprintf("http://%s name=place-%d", f.addresses[i], i))
	}
	f.start(0, "java-1", 1)
	f.start(1, "java-2", 0)
	f.agree()
	f.change(f.servers[0], "early") // reaches the comets as a whole part
	f.start(2, "go-1", 0)
	f.change(f.servers[2], "early")
	f.start(3, "go-2", 0)
	f.balancer = cloud.New(t).StaticBalancer("balancer", listed)
	f.agree()
	return f
}

func (f *fleet) running() []*server {
	return slices.DeleteFunc(slices.Clone(f.servers[:]), func(s *server) bool { return s == nil })
}

// start starts the kind of server that the name says. With a first ticket above zero it is the primary.
func (f *fleet) start(place int, name string, first int64) {
	f.t.Helper()
	var others []string
	for _, s := range f.running() {
		others = append(others, s.url)
	}
	var s *server
	if strings.HasPrefix(name, "java") {
		j := peer.StartJava(f.t, name, setiSecret, []string{"/chat/**"}, others,
			"--seti", "true", "--application", fmt.Sprint(first), "--timeout", "2000", "--listen", f.addresses[place])
		s = &server{Process: j.Process, t: f.t, url: j.URL, events: j.All}
	} else {
		s = startGoWith(f.t, []string{fmt.Sprint(firstTicket, "=", first)}, name, f.addresses[place], others...)
	}
	f.servers[place] = s
	f.want.Names[s.url], f.want.Numbers[s.url], f.want.List[s.url] = map[string]any{}, map[int64]any{}, []string{}
	if first > 0 {
		f.want.Primary, f.ticket = s.url, first
	}
}

// gone notes that a server has ended, and its parts with it.
func (f *fleet) gone(place int) {
	s := f.servers[place]
	f.servers[place] = nil
	f.want.Total -= 7 * int64(len(f.want.List[s.url]))
	delete(f.want.Names, s.url)
	delete(f.want.Numbers, s.url)
	delete(f.want.List, s.url)
	if f.want.Primary == s.url {
		f.want.Primary = ""
	}
}

// change has a server put two things into each of its parts, and take one out again. It returns the name of the other.
func (f *fleet) change(s *server, round string) (name string) {
	f.t.Helper()
	name = round + ` "of" ` + s.Name + " <Юля>\n\U0001F600"
	number := -(1<<53 + 1 + int64(len(f.want.List[s.url]))) // no float64 holds the first
	value := map[string]any{"by": s.Name, "list": []any{1.5, "two", true}}
	data, _ := json.Marshal(value)
	s.do(command{Do: "put", Name: "brief", Number: 1, Data: data}, nil)
	s.do(command{Do: "put", Name: name, Number: number, Data: data}, nil)
	s.do(command{Do: "remove", Name: "brief", Number: 1}, nil)
	s.do(command{Do: "add", Number: 10}, nil)
	s.do(command{Do: "add", Number: -3}, nil)
	f.want.Names[s.url][name], f.want.Numbers[s.url][number] = value, value
	f.want.List[s.url] = append(f.want.List[s.url], name)
	f.want.Total += 7
	return name
}

// agree waits until each server has the parts of all that run, and no others. Visitors change the names and the total
// too, so with them those are only compared where the test has changed them.
func (f *fleet) agree() {
	f.t.Helper()
	for _, s := range f.running() {
		proc.Until(f.t, proc.Patience, s.Name+" has all parts", func() error {
			var got view
			s.do(command{Do: "view"}, &got)
			if len(f.visitors) > 0 {
				got.Total = f.want.Total
				for _, part := range got.Names {
					maps.DeleteFunc(part, func(name string, _ any) bool { return strings.HasPrefix(name, "visitor") })
				}
			}
			if !reflect.DeepEqual(got, f.want) {
				return fmt.Errorf("it has\n%v, not\n%v", got, f.want)
			}
			return nil
		})
	}
}

// expect has a server make a call, and compares the outcome as JSON.
func (f *fleet) expect(s *server, c command, key string, value any) {
	f.t.Helper()
	var got map[string]any
	s.do(c, &got)
	have, _ := json.Marshal(got)
	if want, _ := json.Marshal(map[string]any{key: value}); string(have) != string(want) {
		f.t.Errorf("%s, %s %q at %q: %s, want %s", s.Name, c.Do, c.Name, c.URL, have, want)
	}
}

// share has each server change each object, and call each server and the primary.
func (f *fleet) share(round string) {
	f.t.Helper()
	names := map[*server]string{}
	for _, s := range f.running() {
		names[s] = f.change(s, round)
	}
	f.agree()
	for _, owner := range f.running() {
		owner.do(command{Do: "put", Name: "secret", Number: 2, Data: json.RawMessage("false")}, nil)
		for _, s := range f.running() {
			found := []any{f.want.Names[owner.url][names[owner]], s.url}
			for _, url := range []string{owner.url, ""} {
				f.expect(s, command{Do: "find", URL: url, Name: names[owner]}, "result", found)
				f.expect(s, command{Do: "find", URL: url, Name: "secret"}, "failure", map[string]int{"code": 403})
			}
			f.expect(s, command{Do: "find", URL: owner.url, Name: "nothing"}, "failure", "ignored")
		}
		owner.do(command{Do: "remove", Name: "secret", Number: 2}, nil)
		if len(f.visitors) == 0 && f.want.Primary != "" {
			f.ticket += 5
			f.expect(owner, command{Do: "ticket", Number: 5}, "result", f.ticket)
		}
	}
}

func TestObjectsAndServicesWithJavaServers(t *testing.T) {
	proc.Slow(t)
	f := newFleet(t)
	f.share("first")

	f.servers[0].Kill()
	f.servers[3].Kill()
	f.gone(0)
	f.gone(3)
	f.agree()
	f.expect(f.servers[2], command{Do: "ticket"}, "failure", "no primary")
	f.change(f.servers[1], "meanwhile")
	f.change(f.servers[2], "meanwhile")
	f.start(0, "java-1-again", 0)
	f.start(3, "go-2-again", 1000)
	f.agree()
	f.share("second")

	// These are back before the others have missed them, with lower versions of their parts.
	for place, name := range map[int]string{1: "java-2-again", 2: "go-1-again"} {
		f.servers[place].Kill()
		f.gone(place)
		f.start(place, name, 0)
		f.agree()
	}
	f.share("third")
	f.invite()
	f.flows()
	f.dismiss()
}
