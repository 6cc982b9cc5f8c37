package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/sessionnote"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// visitFrom begins an anonymous session from the i-th address.
func (a *application) visitFrom(i int) visit {
	replies, _ := bayeux.Parse([]byte(a.send(http.MethodPost, "", hello, http.Header{"X-Forwarded-For": {fmt.Sprint("192.0.2.", i)}})))
	return visit(replies[0].ClientID)
}

func (v visit) subscribeRooms(n int) string {
	all := make([]string, n)
	for i := range all {
		all[i] = v.subscribe(fmt.Sprint("/rooms/", i))
	}
	return strings.Join(all, ",")
}

func (v visit) unsubscribe(channel string) string {
	return strings.Replace(v.subscribe(channel), "subscribe", "unsubscribe", 1)
}

func (a *application) hasSubscriptions(v visit, want string) {
	a.t.Helper()
	if got := strings.Join(a.node.Server().Session(string(v)).Subscriptions(), " "); got != want {
		a.t.Errorf("the subscriptions are %q, want %q", got, want)
	}
}

func (a *application) breakRoom(status int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.broken = status
}

func TestLaterRequestDecidesOnASubscription(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		ann := a.login(hello)
		a.answers(200, isAnn, time.Second)
		meanwhile(func() { a.post(ann.subscribeRooms(3)) }, func() { a.post(ann.unsubscribe("/rooms/0")+","+ann.unsubscribe("/rooms/2"), succeeded) })
		a.hasSubscriptions(ann, "/rooms/1")
		meanwhile(func() { a.post(ann.subscribe("/rooms/2") + "," + ann.unsubscribe("/staff")) }, func() { a.post(ann.subscribe("/staff")) })
		a.hasSubscriptions(ann, "/rooms/1 /rooms/2 /staff")
	})
}

func TestOneBrokenChannelLeavesTheOthersAlone(t *testing.T) {
	for _, status := range []int{400, 404, 500, 502} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				a := newApplication(t, nil)
				a.answers(200, `{"user":"ann","expires_in":3600,"allow":true}`, 0)
				a.breakRoom(status)
				ann := a.login(hello)
				a.post(ann.subscribe("/rooms/broken"), "backend_unavailable")
				a.post(ann.subscribe("/rooms/1"), succeeded)
				for range 4 {
					a.post(ann.connect(), succeeded)
				}
				line := a.logged.FilterMessageSnippet("backend request failed").All()[0].ContextMap()
				if line["user"] != "ann" || line["channel"] != "/rooms/broken" || line["status"] != int64(status) {
					a.t.Errorf("the log has %v", line)
				}
				a.breakRoom(0)
				a.post(ann.connect(), "402::")
			})
		})
	}
}

func TestPageOfAFirewallRefusesNoLoginForGood(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		ann := a.login(hello)
		a.answers(403, "<html>hunter2 is blocked", 0)
		a.post(ann.subscribe("/rooms/1"), "denied_by_not_granting")
		replies, _ := bayeux.Parse([]byte(a.post(hello, "backend_unavailable", `"reconnect":"handshake"`)))
		if advice, _ := bayeux.ParseAdvice(replies[0].Advice); advice.Interval < 9*time.Second || !strings.Contains(fmt.Sprint(a.logged.All()), "HTML") {
			a.t.Errorf("the advice is %+v, and the log has %v", advice, a.logged.All())
		}
		for body, status := range map[string]int{"": 403, `{"error":"<b>"}`: 403, "<html>": 401} {
			a.answers(status, body, 0)
			a.post(hello, `"reconnect":"none"`)
		}
	})
}

func TestLongBatchesSucceed(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		tabs := []visit{a.login(hello), a.login(hello), a.login(hello)}
		a.answers(200, isAnn, 100*time.Millisecond)
		var all sync.WaitGroup
		for _, tab := range tabs {
			all.Go(func() {
				if n := strings.Count(a.post(tab.subscribeRooms(100)), succeeded); n != 100 {
					a.t.Errorf("%d have succeeded", n)
				}
			})
		}
		all.Wait()
	})
}

func TestPostponedSubscribeIsGivenUp(t *testing.T) {
	for name, then := range map[string]func(*application, visit){
		"unsubscribed": func(a *application, v visit) { a.post(v.unsubscribe("/rooms/broken")) },
		"refused":      func(a *application, v visit) { a.breakRoom(403); a.post(v.connect(), succeeded) },
		"deleted": func(a *application, v visit) {
			a.breakRoom(404)
			for start := time.Now(); time.Since(start) < 6*time.Minute && !a.t.Failed(); {
				a.post(v.connect(), succeeded)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				a := newApplication(t, nil)
				a.answers(200, `{"user":"ann","expires_in":3600,"allow":true}`, 0)
				ann := a.login(hello)
				a.breakRoom(500)
				a.post(ann.subscribe("/rooms/broken"), "backend_unavailable")
				then(a, ann)
				a.breakRoom(0)
				a.post(ann.connect(), succeeded)

				a.breakRoom(500)
				a.post(ann.subscribe("/rooms/broken"), "backend_unavailable")
				a.breakRoom(0)
				a.post(ann.connect(), "402::")
			})
		})
	}
}

func TestFayeLearnsOfALateRefusal(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		ann := a.login(fayeHello)
		a.breakRoom(500)
		a.post(ann.subscribe("/rooms/broken"), succeeded)
		a.breakRoom(403)
		a.post(ann.connect(), "402::")
	})
}

func TestPostponedSubscribeEndsItsSessionWithAReason(t *testing.T) {
	for status, want := range map[int]sessionnote.EndReason{0: sessionnote.BackendFailed, 403: sessionnote.Revoked} {
		t.Run(want.Code, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				a := newApplication(t, nil)
				ann := a.login(fayeHello)
				session := a.node.Server().Session(string(ann))
				a.breakRoom(500)
				a.post(ann.subscribe("/rooms/broken"), succeeded)
				a.breakRoom(status)
				a.post(ann.connect(), "402::")
				if got := sessionnote.EndReasonOf(session); got != want {
					t.Errorf("got the reason %q, want %q", got, want)
				}
			})
		})
	}
}

func TestPostponedSubscribeOfFayeKeepsItsPosition(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		const marks = `"halley.resume":{"/rooms/broken":{"position":17}}`
		rest := a.login(fayeHello).subscribe("/rooms/broken")[1:]
		a.breakRoom(500)
		a.post(`{"ext":{`+marks+`},`+rest, succeeded, marks)
		a.post(`{"ext":{"halley.serial":1,`+marks+`},`+rest, "backend_unavailable")
	})
}

func TestManyBrokenChannelsLeaveTheNextAlone(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		ann := a.login(hello)
		a.breakRoom(503)
		for i := range 10 {
			a.post(ann.subscribe(fmt.Sprint("/rooms/broken", i)), "backend_unavailable")
		}
		a.post(ann.subscribe("/rooms/1"), succeeded)
	})
}

func TestVisitorsBehindOneAddressSubscribe(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, func(c *node.Config) { c.Access.Anonymous = true })
		a.answers(200, isAnn, 200*time.Millisecond)
		var all sync.WaitGroup
		for range 200 {
			all.Go(func() { a.post(a.visitFrom(1).subscribe("/rooms/1"), succeeded) })
		}
		all.Wait()
	})
}

func TestArrayIsAskedAboutUntilARefusal(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplication(t, nil)
		ann, names := a.login(hello), []string{`"/rooms/broken"`}
		for i := range 200 {
			names = append(names, fmt.Sprintf(`"/rooms/%d"`, i))
		}
		array := strings.Replace(ann.subscribe("?"), `"?"`, "["+strings.Join(names, ",")+"]", 1)
		a.answers(200, isAnn, 100*time.Millisecond)
		a.breakRoom(403)
		a.post(array, "denied_by_not_granting")
		a.wasAsked(`subscribe {"user":"ann","channel":"/rooms/broken"}`)
		a.breakRoom(0)
		a.post(array, succeeded)
	})
}
