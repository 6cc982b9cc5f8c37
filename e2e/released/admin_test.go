//go:build e2e

package released

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// story is a cloud to which happens what may happen to one, and what is seen of it from outside.
type story struct {
	t       *testing.T
	answers map[string]bool // lines of admin.txt
	log     []entry
}

// A cloud lives through a drain, a reload, a crash, a stranger and its end. Meanwhile the admin listeners answer with the
// fields that they had, and the programs log what filters wait for.
func TestAdminAndLogOfACloud(t *testing.T) {
	s := &story{t: t, answers: map[string]bool{}}
	s.tell()
	s.spare()
	const answers = "admin.txt"
	if *update != "" {
		write(t, answers, slices.Collect(maps.Keys(s.answers)))
		writeLog(t, s.log)
	}
	for _, line := range read(t, answers) {
		if !s.answers[line] {
			complain(t, answers, line, "it is not in the answer any more, or of another type")
		}
	}
	checkLog(t, s.log)
}

func (s *story) tell() {
	t := s.t
	c := cloud.New(t)
	comets := c.Comets(2)
	a, b := comets[0], comets[1]
	s.logs("comet", a.Process, "listening", "comet has joined")
	settings := c.File("balancer.yaml", "watch-config: false\n")
	front := c.Balancer("front", "--config", settings, "--access-log", "stdout")
	front.Covers(a, b)
	s.logs("balancer", front.Process, "listening", "node joined", "comet found", "comet healthy")

	client := wire.New(t, a.URL())
	client.MustHandshake()
	client.MustSubscribe("/a")
	for _, route := range []string{"sessions", "channels", "log-level"} {
		s.asks("comet", a.Admin, "GET", route, "")
	}
	for _, route := range []string{"comets", "log-level"} {
		s.asks("balancer", front.Admin, "GET", route, "")
	}
	for _, route := range []string{"healthz", "readyz", "metrics", "debug/pprof/"} {
		s.asks("comet", a.Admin, "GET", route, "")
		s.asks("balancer", front.Admin, "GET", route, "")
	}

	tunnel := wire.MustOpen(t, front.URL(), "")
	tunnel.MustHandshake()
	tunnel.Close()
	lost := wire.New(t, front.URL())
	lost.ClientID = "unknown"
	lost.Header.Set("Referer", "http://127.0.0.1/")
	if _, err := lost.Connect(t.Context(), 0); err != nil {
		t.Fatal(err)
	}

	s.asks("balancer", front.Admin, "POST", "comets/"+a.Name+"/drain", "")
	s.logs("balancer", front.Process, "comet draining", "draining", "drained")
	s.asks("balancer", front.Admin, "GET", "comets", "deadline")
	s.asks("balancer", front.Admin, "POST", "comets/"+a.Name+"/undrain", "")
	s.logs("balancer", front.Process, "draining ended")

	c.File("balancer.yaml", "watch-config: false\nfall: 3\n")
	front.Signal(syscall.SIGHUP)
	s.logs("balancer", front.Process, "settings were read again")
	c.File("balancer.yaml", "fall: many\n")
	front.Signal(syscall.SIGHUP)
	s.logs("balancer", front.Process, "the settings have mistakes: those of before stay in force")

	c.Secret = "another"
	c.Comet("stranger")
	s.logs("comet", a.Process, "a comet's handshake is refused")

	b.Kill()
	s.logs("balancer", front.Process, "comet down", "node failed")
	s.asks("balancer", front.Admin, "GET", "comets", "checkError")
	a.Stop(proc.Patience)
	s.logs("balancer", front.Process, "node left", "comet gone")
	s.logs("comet", a.Process, "leaving", "draining", "drained")
	front.Stop(proc.Patience)
	s.logs("balancer", front.Process, "leaving")
	for line := range strings.Lines(front.Log()) {
		var request map[string]any
		if json.Unmarshal([]byte(line), &request) == nil && request["msg"] == nil {
			s.fields("balancer --access-log", "", request)
		}
	}
}

// spare has both comets of a balancer stand still, which is more than it may give up.
func (s *story) spare() {
	c := cloud.New(s.t)
	a, b := c.Comet("a"), c.Comet("b")
	front := c.Balancer("front", "--check-interval", "100ms", "--check-timeout", "500ms")
	front.Takes(a.Name)
	front.Takes(b.Name)
	a.Freeze()
	b.Freeze()
	s.logs("balancer", front.Process, "comet spared: too many fail at once")
}

// await waits for a condition. One that does not come true is no end of the story: what is missing by it is told by the
// lists. In a release it has to come true, or the lists would lack it.
func (s *story) await(what string, condition func() bool) {
	s.t.Helper()
	deadline, again := time.After(proc.Patience), time.NewTicker(20*time.Millisecond)
	defer again.Stop()
	for !condition() {
		select {
		case <-again.C:
		case <-deadline:
			if *update != "" {
				s.t.Errorf("not within %v: %s", proc.Patience, what)
			}
			return
		}
	}
}

// logs waits until a program has said each of the messages, and keeps how it did.
func (s *story) logs(by string, p *proc.Process, messages ...string) {
	s.t.Helper()
	for _, message := range messages {
		s.await(by+" logs "+message, func() bool {
			for line := range strings.Lines(p.Log()) {
				var fields map[string]any
				if json.Unmarshal([]byte(line), &fields) != nil || fields["msg"] != message {
					continue
				}
				e := entry{by: by, level: fmt.Sprint(fields["level"]), message: message}
				for name := range fields {
					if name != "level" && name != "msg" {
						e.fields = append(e.fields, name)
					}
				}
				s.log = append(s.log, e)
				return true
			}
			return false
		})
	}
}

// asks keeps the status of an answer and, of what is only looked at, the fields with their types, a line each. It asks
// until the answer has the field that is waited for, if any.
func (s *story) asks(program, admin, method, route, field string) {
	s.t.Helper()
	line := program + " " + method + " /" + route
	s.await(line+" has "+field, func() bool {
		req, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+admin+"/"+route, nil)
		if err != nil {
			s.t.Fatal(err)
		}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			s.t.Fatal(err)
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if err != nil {
			s.t.Fatal(err)
		}
		s.answers[line+" "+res.Status] = true
		var answer any
		if method == http.MethodGet && json.Unmarshal(body, &answer) == nil {
			s.fields(line, "", answer)
		}
		return strings.Contains(string(body), field)
	})
}

// fields adds a line for each value that is no object and no list: "comet GET /sessions .items[].id string".
func (s *story) fields(line, at string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for name, v := range value {
			s.fields(line, at+"."+name, v)
		}
	case []any:
		for _, v := range value {
			s.fields(line, at+"[]", v)
		}
	case string:
		s.answers[line+" "+at+" string"] = true
	case float64:
		s.answers[line+" "+at+" number"] = true
	case bool:
		s.answers[line+" "+at+" bool"] = true
	}
}
