package chaos

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// What becomes of ten messages, one each 100 ms.
func TestWhatBecomesOfAMessage(t *testing.T) {
	for name, c := range map[string]struct {
		opens  time.Duration
		answer func(string) string
		want   publishCounts
	}{
		"taken":                             {0, answer(true, ""), publishCounts{published: 10}},
		"refused":                           {0, answer(false, "403::denied"), publishCounts{published: 10, refused: 10}},
		"the server was lost on the way":    {0, answer(false, "502::comet_lost"), publishCounts{published: 10, unknown: 10}},
		"kept while there is no session":    {0, answer(false, "402::Unknown client"), publishCounts{}},
		"kept while nobody takes it":        {550 * time.Millisecond, answer(true, ""), publishCounts{published: 10}},
		"not published if nobody ever does": {time.Hour, answer(true, ""), publishCounts{}},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				to := &room{Room: crowd.Room{Channel: "/x"}, step: 100 * time.Millisecond, fates: make([]atomic.Uint32, 10)}
				r := &run{
					begin: time.Now(), ctx: t.Context(), rooms: []*room{to}, marks: crowd.NewMarks(crowd.NewRunName(), 100),
					tally: newTally([]Kind{{}}, time.Second, time.Minute), refused: map[string]int{},
				}
				r.tally.markStart(0)
				p := &publisher{run: r, rooms: r.rooms, step: to.step, hasSession: make(chan struct{})}
				p.setSession("s", &publishLink{opens: r.begin.Add(c.opens), answer: c.answer})
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute+resendPause/2) // It ends within a pause.
				defer cancel()
				p.publishOnSchedule(ctx, time.Second)
				if got := r.countPublishes(*r.tally.windows.Load())[0]; got != c.want {
					t.Errorf("%+v, want %+v", got, c.want)
				}
			})
		})
	}
}

// A long-polling publisher whose connects fail keeps its session, and goes on publishing over its second connection.
func TestWhoPollsPublishesWhileItsConnectIsBroken(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := crowdtest.New(t)
		var mu sync.Mutex
		subscribed, connects := map[string]bool{}, map[string]int{}
		f.Request = func(r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				return
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
			from, _, _ := net.SplitHostPort(r.RemoteAddr)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case bytes.Contains(body, []byte(bayeux.MetaSubscribe)):
				subscribed[from] = true
			case bytes.Contains(body, []byte(bayeux.MetaConnect)) && !subscribed[from]:
				connects[from]++
				if connects[from] > 3 {
					panic(http.ErrAbortHandler)
				}
			}
		}
		cfg := quickConfig(f.URL)
		cfg.Transport, cfg.Duration = crowd.LongPolling, time.Second
		r := mustRun(t, cfg)
		if o := r.Total; len(r.Troubles) == 0 || o.Published != 200 || o.Delivered != 1000 || o.Hit != 0 || o.Handshakes != 0 {
			t.Errorf("%v, %+v", r.Troubles, o)
		}
	})
}

func TestOrderCountsOnlyBetweenRequests(t *testing.T) {
	t.Parallel()
	c := newLoneClient(t, Kind{}, nil)
	p, link := &publisher{run: c.run, rooms: c.run.rooms}, &publishLink{answer: answer(true, "")}
	for first := int64(0); first < 4; first += 2 {
		p.sendBatch("s", link, []crowd.Message{{To: &c.room.Room, Seq: first}, {To: &c.room.Room, Seq: first + 1}})
	}
	for _, seq := range []int64{0, 3, 2, 1} {
		c.Received(c.run.marks.Append(nil, crowd.Mark{Seq: seq}))
	}
	if got := c.run.tally.windowAt(0).groups[0].Overtaken; got != 1 {
		t.Errorf("%d messages were out of order, want only the one from the earlier request", got)
	}
}

func TestOvertakingIsToldApartByThePublishersSession(t *testing.T) {
	t.Parallel()
	c := newLoneClient(t, Kind{}, nil)
	p, link := &publisher{run: c.run, rooms: c.run.rooms}, &publishLink{answer: answer(true, "")}
	for seq, session := range []string{"old", "old", "new", "new"} {
		p.sendBatch(session, link, []crowd.Message{{To: &c.room.Room, Seq: int64(seq)}})
	}
	for _, seq := range []int64{0, 3, 2, 1} {
		c.Received(c.run.marks.Append(nil, crowd.Mark{Seq: seq}))
	}
	all, inSession := c.run.tally.windowAt(0).groups[0].Overtaken, c.run.overtakenInSession.Load()
	if all != 2 || inSession != 1 {
		t.Errorf("got %d overtaken messages, %d of them within a session; want 2 and 1", all, inSession)
	}
}
