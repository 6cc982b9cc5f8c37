package demopage

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// numbersChannel is the channel of the messages that are counted.
const numbersChannel = "/demo/count"

// transports are assigned to clients in turn.
var transports = []crowd.Transport{crowd.WebSocket, crowd.LongPolling}

// replyTimeout is how long clients wait for an answer, beyond the time for which the server holds it.
const replyTimeout = 10 * time.Second

// visitor is a client that this process runs.
type visitor struct {
	crowd.Session // owned by its goroutine

	// fixed
	show            *Show
	number          int
	transport       crowd.Transport
	addedAfterFault int // number of the latest fault when the client was added
	leave           context.CancelFunc

	// guarded by Show.mu
	session   string
	connected bool  // it is connected, and hears the numbers
	leaving   bool  // losses no longer count
	received  int64 // messages
	last      int64 // the highest number that came
	catchUpTo int64 // the highest that was confirmed before it resumed; 0 if it did not

	strandedAt   time.Time     // when its comet was seen to be gone, until the client notices; otherwise zero
	lostAt       time.Time     // when it lost its comet
	fault        int           // number of the last fault that hit it, or 0
	movedIn      int           // number of the last fault in which its session went on at another comet, or 0
	recoveryTime time.Duration // until it was back

	missed, caught int64
	countedIn      int // number of the fault that they are attributed to
}

// newVisitor adds a visitor, or returns nil if there are already maxVisitors.
func (s *Show) newVisitor() *visitor {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.visitors)
	if n >= maxVisitors {
		return nil
	}
	v := &visitor{show: s, number: n, transport: transports[n%len(transports)], addedAfterFault: s.fault.number}
	s.visitors = append(s.visitors, v)
	return v
}

// run keeps the client connected until ctx ends.
func (v *visitor) run(ctx context.Context) {
	v.resetPositions()
	defer v.HangUp()
	defer context.AfterFunc(ctx, v.Interrupt)()
	cookies := &crowd.Jar{}
	for pause := time.Duration(0); v.Pause(ctx, pause) == nil; {
		connected, err := v.connectAndListen(ctx, cookies)
		if ctx.Err() != nil {
			break
		}
		v.markDisconnected()
		v.show.log.Debug("a client of the demo page tries again", zap.Error(err))
		pause = v.Advice.Interval + time.Second/2 + rand.N(time.Second/2)
		if refused, ok := errors.AsType[*crowd.RefusedError](err); !ok {
			v.HangUp()
		} else if refused.Reconnect != bayeux.ReconnectRetry {
			v.ID = ""
			if connected {
				pause = v.Advice.Interval // as in CometD's clients, a lost session is replaced at once
			}
		}
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	v.Disconnect(last, time.Second)
}

// resetPositions prepares a client without positions. It ignores gaps, which show in the numbers.
func (v *visitor) resetPositions() {
	v.Init(v, crowd.Options{KeepAdvice: true, Resume: func(resume.Gap) {}})
}

// connectAndListen resumes the session or begins one, and receives until something fails.
func (v *visitor) connectAndListen(ctx context.Context, cookies *crowd.Jar) (connected bool, _ error) {
	if err := v.Dial(ctx, v.show.dialer, v.transport, v.number, cookies); err != nil {
		return false, err
	}
	if v.ID == "" {
		resumes := !v.show.resumeOff.Load()
		if !resumes {
			v.resetPositions()
		}
		if err := v.Handshake(); err != nil {
			return false, err
		}
		v.show.mu.Lock()
		v.session, v.catchUpTo = v.ID, 0
		if resumes && v.Durable() {
			v.catchUpTo = v.show.confirmed
		}
		v.show.mu.Unlock()
		if err := v.Subscribe(numbersChannel); err != nil {
			v.ID = ""
			return false, err
		}
	}
	if err := v.Connect(); err != nil {
		return false, err
	}
	v.markConnected()
	if err := v.SendHeldConnect(ctx, v.Advice.Interval); err != nil {
		return true, err
	}
	return true, v.Listen(ctx)
}

// ReplyTimeout, Replied and Received implement [crowd.Client].
func (v *visitor) ReplyTimeout(held time.Duration) time.Duration { return held + replyTimeout }
func (v *visitor) Replied(*bayeux.Message)                       {}

func (v *visitor) Received(text []byte) {
	if crowd.ResultOfMove(text) == movewire.Continued {
		v.markMoved()
	}
	all, _ := bayeux.Parse(text) // what cannot be read shows as missed
	for i := range all {
		v.countNumber(&all[i])
	}
}

// markMoved counts a move, unless it belongs to the rebalancing that follows a drain. The page then keeps the drain's result
// for as long as the comet stays drained.
func (v *visitor) markMoved() {
	hasDrainedComet := slices.ContainsFunc(v.show.fleet.Comets(), func(c Comet) bool { return c.Drains })
	v.show.mu.Lock()
	defer v.show.mu.Unlock()
	isRebalancing := v.show.isRebalancing != nil && v.show.isRebalancing()
	if hasDrainedComet && isRebalancing && time.Since(v.show.fault.last) > lossWindow {
		return
	}
	v.movedIn = v.show.recordCometLoss(time.Now())
}

func (v *visitor) markConnected() {
	v.show.mu.Lock()
	defer v.show.mu.Unlock()
	if !v.connected && !v.lostAt.IsZero() {
		v.recoveryTime, v.fault = time.Since(v.lostAt), v.show.fault.number
	}
	v.connected = true
}

func (v *visitor) markDisconnected() {
	v.show.mu.Lock()
	defer v.show.mu.Unlock()
	if !v.connected || v.leaving {
		return
	}
	now := time.Now()
	v.lostAt = now
	if !v.strandedAt.IsZero() {
		v.lostAt = v.strandedAt
	}
	v.connected, v.strandedAt, v.fault = false, time.Time{}, v.show.recordCometLoss(now)
}

// countNumber counts a number that came, whether it was caught up on, and those that are missing before it.
func (v *visitor) countNumber(m *bayeux.Message) {
	n, err := strconv.ParseInt(string(m.Data), 10, 64)
	if m.Channel != numbersChannel || err != nil {
		return
	}
	v.show.mu.Lock()
	defer v.show.mu.Unlock()
	if !v.show.isOwnNumber(n) {
		return
	}
	v.received++
	if n <= v.last {
		return // published once more, since nobody knew whether it had been taken
	}
	if of := v.show.fault.number; of != v.countedIn {
		v.countedIn, v.missed, v.caught = of, 0, 0
	}
	if v.last > 0 {
		v.missed += n - v.last - 1
	}
	if n <= v.catchUpTo {
		v.caught++
	}
	v.last = n
}
