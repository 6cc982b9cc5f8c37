package object_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

type desk = object.Service[string, string]

// openDesk starts a service that does what the parameter says, if that begins with the comet's name.
func openDesk(c *simcloud.Cloud, k *simcloud.Comet, waiting *atomic.Int64) *desk {
	c.Helper()
	s, err := object.NewService(k.Links, "desk", func(ctx context.Context, from, parameter string) (string, error) {
		switch what, mine := strings.CutPrefix(parameter, k.Name()+" "); {
		case parameter == "others panic" && k.Name() != "comet-3", what == "panic":
			panic("a drill")
		case parameter == "others panic":
			time.Sleep(time.Second)
			return "calm", nil
		case !mine:
			return "", object.ErrIgnored
		case what == "fail":
			return "", errors.New(`no "luck"`)
		case what == "refuse":
			return "", fmt.Errorf("wrapped: %w", &object.Failure{Data: `{"code":403}`})
		case what == "ramble":
			return strings.Repeat("x", object.DefaultPartSize), nil
		case what == "linger":
			time.Sleep(30 * time.Second)
			return "late", nil
		case what == "wait":
			waiting.Add(1)
			defer waiting.Add(-1)
			<-ctx.Done()
			return "", ctx.Err()
		default:
			return what + " for " + from, nil
		}
	})
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(s.Close)
	return s
}

func openDesks(c *simcloud.Cloud, n int) (comets []*simcloud.Comet, desks []*desk, waiting *atomic.Int64) {
	comets, waiting = c.AddComets(n), new(atomic.Int64)
	for _, k := range comets {
		desks = append(desks, openDesk(c, k, waiting))
	}
	time.Sleep(time.Second)
	return comets, desks, waiting
}

// describeOutcome sums up the outcome of a call.
func describeOutcome(result string, err error) string {
	if f, ok := errors.AsType[*object.Failure](err); ok {
		return fmt.Sprint(f.Comet, " says ", f.Data)
	} else if err != nil {
		return err.Error()
	}
	return result
}

func TestServiceOutcomes(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k, desks, _ := openDesks(c, 3)
		for _, owner := range k[:2] { // the caller itself, and another
			says := owner.URL() + " says "
			for what, want := range map[string][2]string{
				"é\"\n":  {"é\"\n for " + k[0].URL()},
				"fail":   {says + `"no \"luck\""`},
				"refuse": {says + `{"code":403}`},
				"panic":  {says + `"the handler has panicked"`, object.ErrIgnored.Error()},
				"ramble": {says + `"the result: ` + object.ErrTooLarge.Error() + `: over 61440 bytes (see PartSize)"`},
				"wait":   {context.DeadlineExceeded.Error()},
			} {
				if got := describeOutcome(desks[0].Call(c.Context(), owner.URL(), owner.Name()+" "+what)); got != want[0] {
					c.Errorf("Call(%s, %q): %s, want %s", owner.Name(), what, got, want[0])
				}
				if want[1] == "" {
					want[1] = want[0]
				}
				if got := describeOutcome(desks[0].CallOwner(c.Context(), owner.Name()+" "+what)); got != want[1] {
					c.Errorf("CallOwner(%s, %q): %s, want %s", owner.Name(), what, got, want[1])
				}
			}
			if _, err := desks[0].Call(c.Context(), owner.URL(), "nobody's"); !errors.Is(err, object.ErrIgnored) {
				c.Errorf("an ignored call: %v", err)
			}
		}
		if got := describeOutcome(desks[0].CallOwner(c.Context(), "others panic")); got != "calm" {
			c.Errorf("the owner was not waited for: %s", got)
		}
		if c.Logs.FilterMessageSnippet("has panicked").Len() == 0 {
			c.Error("no panic was logged")
		}
		if _, err := desks[0].CallOwner(c.Context(), strings.Repeat("x", object.DefaultPartSize)); !errors.Is(err, object.ErrTooLarge) {
			c.Errorf("a large parameter: %v", err)
		}
		for _, url := range []string{"", "http://stranger/cometd"} {
			if _, err := desks[0].Call(c.Context(), url, "x"); !errors.Is(err, oort.ErrUnreachable) {
				c.Errorf("a call to %q: %v", url, err)
			}
		}
	})
}

// callInBackground makes a call in the background, with an hour's time.
func callInBackground(c *simcloud.Cloud, s *desk, url, parameter string) <-chan error {
	outcome := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(c.Context(), time.Hour)
		defer cancel()
		var err error
		if url == "" {
			_, err = s.CallOwner(ctx, parameter)
		} else {
			_, err = s.Call(ctx, url, parameter)
		}
		outcome <- err
	}()
	return outcome
}

func TestCallsAndHandlersEndWhenACometLeaves(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*simcloud.Comet){
		"stop": (*simcloud.Comet).Stop, "kill": (*simcloud.Comet).Kill, "restart": func(k *simcloud.Comet) { k.Kill(); k.Start() },
	} {
		t.Run(name, func(t *testing.T) {
			simcloud.Test(t, func(c *simcloud.Cloud) {
				k, desks, atLeaver := openDesks(c, 2)
				var atThird atomic.Int64
				third := c.AddComets(1)[0]
				openDesk(c, third, &atThird)
				time.Sleep(time.Second)
				calls := []<-chan error{callInBackground(c, desks[0], k[1].URL(), "comet-2 wait"), callInBackground(c, desks[0], "", "comet-2 wait")}
				callInBackground(c, desks[1], third.URL(), "comet-3 wait")
				time.Sleep(2 * time.Minute)
				if atLeaver.Load() != 2 || atThird.Load() != 1 {
					c.Fatal("the handlers do not have their callers' time")
				}
				end(k[1])
				for _, outcome := range calls {
					if err := <-outcome; !errors.Is(err, object.ErrLeft) {
						c.Errorf("a call: %v", err)
					}
				}
				c.Until("the handler for the comet that has left ends", func() bool { return atThird.Load() == 0 })
			})
		})
	}
}

func TestBlockedHandlersAreBoundedAndHoldUpNothing(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k, desks, waiting := openDesks(c, 2)
		ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
		defer cancel()
		var calls sync.WaitGroup
		for range 4095 {
			calls.Go(func() { desks[1].Call(ctx, k[1].URL(), "comet-2 wait") })
		}
		synctest.Wait()
		if _, err := desks[0].Call(c.Context(), k[1].URL(), "comet-2 hello"); err != nil {
			c.Errorf("beside blocked handlers: %v", err)
		}
		last := callInBackground(c, desks[0], k[1].URL(), "comet-2 wait")
		c.Until("all wait", func() bool { return waiting.Load() == 4096 })
		for _, url := range []string{k[1].URL(), ""} {
			if err := <-callInBackground(c, desks[0], url, "comet-2 hello"); !errors.Is(err, object.ErrBusy) {
				c.Errorf("one call too many to %q: %v", url, err)
			}
		}
		if got := describeOutcome(desks[1].CallOwner(c.Context(), "comet-1 hello")); got != "hello for "+k[1].URL() {
			c.Errorf("a busy comet is in the owner's way: %s", got)
		}
		calls.Wait()
		time.Sleep(time.Second)
		if _, err := desks[0].Call(c.Context(), k[1].URL(), "comet-2 hello"); err != nil {
			c.Errorf("after the callers' deadline: %v", err)
		}

		own := callInBackground(c, desks[1], k[0].URL(), "comet-1 wait")
		time.Sleep(time.Second)
		desks[1].Close()
		if _, failed := errors.AsType[*object.Failure](<-last); !failed || waiting.Load() != 1 {
			c.Errorf("Close has left %d handlers, or has not told their callers", waiting.Load())
		}
		for _, outcome := range []<-chan error{own, callInBackground(c, desks[1], k[0].URL(), "comet-1 hello")} {
			if err := <-outcome; !errors.Is(err, object.ErrClosed) {
				c.Errorf("a call of a closed service: %v", err)
			}
		}
	})
}

// puppet speaks for a comet on the channels of the service, and keeps what it hears.
func puppet(c *simcloud.Cloud, k *simcloud.Comet) <-chan bayeux.RawJSON {
	heard := make(chan bayeux.RawJSON, 100)
	if _, err := k.Links.Register(oort.Component{
		Channels:  []string{"/service/oort/service/desk", "/oort/service/desk", "/service/oort/service/desk/result"},
		OnMessage: func(_ oort.Member, m *bayeux.Message) { heard <- m.Data },
	}); err != nil {
		c.Fatal(err)
	}
	return heard
}

func TestOnlyTheCalledCometMayAnswer(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(3)
		s, heard := openDesk(c, k[0], nil), puppet(c, k[1])
		go func() {
			id := (<-heard).Field("oort.service.id")
			for i, answer := range []struct {
				by   *simcloud.Comet
				rest string
			}{{k[2], `true,"oort.service.data":"forged"`}, {k[1], `"true"`}, {k[1], `true,"oort.service.data":"real"`}} {
				data := fmt.Sprintf(`{"oort.service.id":%s,"oort.service.url":%q,"oort.service.result":%s}`, id, k[1].URL(), answer.rest)
				if err := answer.by.Links.Send(k[0].URL(), "/service/oort/service/desk/result", bayeux.RawJSON(data)); err != nil {
					c.Errorf("answer %d: %v", i, err)
				}
				time.Sleep(time.Second)
			}
		}()
		if got := describeOutcome(s.Call(c.Context(), k[1].URL(), "x")); got != "real" {
			c.Errorf("the result is %s", got)
		}
		time.Sleep(time.Second)
	})
}

func TestAnswersToCometD(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(2)
		openDesk(c, k[0], nil)
		heard := puppet(c, k[1])
		time.Sleep(time.Second)
		ask := func(channel, parameter string) (answer bayeux.RawJSON) {
			data := `{"oort.service.url":"http://elsewhere/cometd","oort.service.id":1,"oort.service.parameter":` + parameter + `}`
			if err := k[1].Links.Send(k[0].URL(), channel, bayeux.RawJSON(data)); err != nil {
				c.Fatal(err)
			}
			select {
			case answer = <-heard:
			case <-time.After(time.Second):
			}
			return answer
		}
		const one, all = "/service/oort/service/desk", "/oort/service/desk"
		want := fmt.Sprintf(`{"oort.service.id":1,"oort.service.url":%q,"oort.service.result":true,"oort.service.data":"hi for %s"}`, k[0].URL(), k[1].URL())
		for _, channel := range []string{one, all} {
			if got := ask(channel, `"comet-1 hi"`); string(got) != want {
				c.Errorf("on %s: %s", channel, got)
			}
		}
		for _, parameter := range []string{`"nobody's"`, `"comet-1 panic"`, `{"another":"type"}`} {
			if got := ask(one, parameter); got.Field("oort.service.result") != "false" {
				c.Errorf("%s to one: %s", parameter, got)
			}
			if got := ask(all, parameter); got != "" {
				c.Errorf("%s to all: %s", parameter, got)
			}
		}

		// The next run of the caller counts from 1 again.
		ask(one, `"comet-1 linger"`)
		k[1].Kill()
		k[1].Start()
		heard = puppet(c, k[1])
		c.Settle()
		time.Sleep(time.Minute)
		if len(heard) > 0 {
			c.Errorf("a result for an earlier run: %s", <-heard)
		}
	})
}

func TestResultForAClosedServiceFitsNoCallOfTheNext(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k, desks, _ := openDesks(c, 2)
		callInBackground(c, desks[0], k[1].URL(), "comet-2 linger")
		time.Sleep(time.Second)
		desks[0].Close()
		next := callInBackground(c, openDesk(c, k[0], nil), k[1].URL(), "comet-2 wait")
		time.Sleep(time.Minute)
		if len(next) > 0 {
			c.Errorf("the call has ended with %v", <-next)
		}
	})
}

// A program that creates what nobody owns would otherwise make a second one at each start.
func TestCallJustAfterTheStart(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k, _, _ := openDesks(c, 3)
		tickets, err := object.NewPrimaryLong(k[0].Links, "tickets", true, 0)
		succeeds(c, err)
		defer tickets.Close()
		for round := range 6 {
			k[2].Kill()
			k[2].Start()
			if round%2 == 0 {
				d := openDesk(c, k[2], new(atomic.Int64))
				assertPrints(c, describeOutcome(d.CallOwner(c.Context(), "comet-2 hello")), "hello for "+k[2].URL())
				continue
			}
			mine, err := object.NewPrimaryLong(k[2].Links, "tickets", false, 0)
			succeeds(c, err)
			_, err = mine.Add(c.Context(), 1)
			mine.Close()
			succeeds(c, err)
		}
	})
}
