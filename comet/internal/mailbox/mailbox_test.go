package mailbox

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

type message struct {
	id, size int
	reply    bool
	refs     int
	batch    int64 // only the model uses it
}

func (m *message) String() string { return fmt.Sprint(m.id) }

type list []*message

func (l list) Bytes() (n int) {
	for _, m := range l {
		n += m.size
	}
	return n
}

func (l list) Ref() int   { return l.addRefs(1) }
func (l list) Unref() int { return l.addRefs(-1) }

func (l list) addRefs(n int) int {
	for _, m := range l {
		m.refs += n
	}
	return l.Bytes()
}

func isReply(m *message) bool { return m.reply }
func (l list) messages() list { return slices.DeleteFunc(slices.Clone(l), isReply) }

// model is a mailbox without cursors or counts: a list for each state, with the reply among the released messages.
type model struct {
	rule                              Rule
	written, leased, released, queued list
	urgent, writing                   bool
	suspended, resending              bool
	batch, received                   int64
	log                               list // all that a link was sent, in the order in which it counts
}

func (m *model) all() list {
	return slices.Concat(m.written, m.leased, m.released.messages(), m.queued)
}

func (m *model) write(some list) {
	switch m.rule {
	case ByBatch:
		m.written = append(m.written, some...)
	case ByCount:
		m.written, m.log = append(m.written, some...), append(m.log, some...)
		m.confirmCount(0)
	}
}

func (m *model) confirmCount(count int64) {
	m.received = max(m.received, count)
	m.written = slices.DeleteFunc(m.written, func(x *message) bool { return int64(slices.Index(m.log, x)) < m.received })
}

func (m *model) resend() {
	if !m.resending || len(m.leased) > 0 {
		return
	}
	has := min(int(m.received), len(m.log))
	m.released, m.written, m.log, m.resending = slices.Concat(m.written, m.released), nil, m.log[:has], false
	for int64(len(m.log)) < m.received && len(m.released.messages()) > 0 { // the receiver has them already
		i := slices.Index(m.released, m.released.messages()[0])
		m.log = append(m.log, m.released[i])
		m.released = slices.Delete(m.released, i, i+1)
	}
}

func (m *model) loseConnection() {
	m.released = m.released.messages()
	if m.rule == ByBatch {
		m.written, m.released = append(m.written, m.released...), nil
	}
	m.suspended, m.resending = m.rule == ByCount, false
}

func (m *model) release(n int) {
	for len(m.released.messages()) < n {
		m.queued[0].batch = m.batch + 1
		m.released, m.queued = append(m.released, m.queued[0]), m.queued[1:]
	}
	for i := len(m.released) - 1; len(m.released.messages()) > n; i-- {
		if x := m.released[i]; !x.reply {
			m.released, m.queued = slices.Delete(m.released, i, i+1), slices.Insert(m.queued, 0, x)
		}
	}
	m.urgent = len(m.queued) > 0
}

// trial applies the same random steps to a mailbox and to the model.
type trial struct {
	*testing.T
	*rand.Rand
	b     Mailbox[*message, list]
	m     model
	ids   int
	where string

	metered bool
}

func (t *trial) same(what string, got, want any) {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("%s: %s: got %v, want %v", t.where, what, got, want)
	}
}

func (t *trial) newMessage() *message {
	t.ids++
	return &message{id: t.ids, size: 1 + t.IntN(9)}
}

func (t *trial) step() {
	b, m := &t.b, &t.m
	if t.IntN(20) == 0 {
		b.SetMetered(!b.Metered())
		t.metered = !t.metered
	}
	switch t.IntN(16) {
	case 0, 1, 2, 3:
		x, urgent := t.newMessage(), t.IntN(2) == 0
		b.Put(x, x.size, urgent)
		m.queued, m.urgent = append(m.queued, x), m.urgent || urgent
	case 4:
		m.urgent = len(m.queued) > 0
		t.same("Flush", b.Flush(), m.urgent)
	case 5, 6:
		n := t.IntN(len(b.Waiting()) + 1)
		b.Release(n)
		m.release(n)
	case 7:
		reply, n := t.newMessage(), t.IntN(3)
		reply.reply, m.released = true, m.released.messages()
		b.SetReply(reply, n)
		m.released = slices.Insert(m.released, max(len(m.released)-n, 0), reply)
	case 8:
		t.take()
	case 9, 10, 11:
		t.write()
	case 12:
		t.remove()
	default:
		t.confirm()
	}
}

func (t *trial) take() {
	b, m := &t.b, &t.m
	if t.IntN(2) == 0 || !b.CanTake() {
		b.ConnectionLost()
	} else {
		t.same("Take", b.Take(), m.released.messages())
		m.write(m.released.messages())
		m.released = nil
	}
	m.loseConnection()
}

func (t *trial) write() {
	b, m := &t.b, &t.m
	if m.writing || m.suspended || m.resending || len(m.released) == 0 {
		t.same("Lease", b.Lease(nil), list{})
	} else {
		t.same("Lease", b.Lease(nil), m.released)
		m.leased, m.released, m.writing = m.released.messages(), nil, true
		if m.rule == ByBatch {
			m.write(m.leased)
			m.leased = nil
		}
		return
	}
	if !m.writing {
		return
	}
	n := t.IntN(len(m.leased) + 2)
	b.Written(n)
	n = min(n, len(m.leased))
	m.write(m.leased[:n])
	m.leased = m.leased[n:]
	if t.IntN(2) == 0 {
		m.released, m.leased, m.writing = slices.Concat(m.leased, m.released), nil, false
		b.EndLease()
		m.resend()
	}
}

func (t *trial) remove() {
	b, m := &t.b, &t.m
	switch n := t.IntN(40); {
	case n == 0:
		b.SetRule(AtOnce)
		m.rule, m.written, m.suspended, m.resending = AtOnce, nil, false, false
	case n < 3:
		b.Clear()
		m.written, m.released, m.queued = nil, nil, nil
	default:
		var asked list
		match := func(x *message) bool { return !x.reply && x.size%3 == n%3 }
		b.Remove(func(x *message) bool { asked = append(asked, x); return match(x) })
		t.same("Remove asks about", asked, slices.Concat(m.released.messages(), m.queued))
		m.released, m.queued = slices.DeleteFunc(m.released, match), slices.DeleteFunc(m.queued, match)
	}
	m.urgent = m.urgent && len(m.queued) > 0
}

func (t *trial) confirm() {
	b, m := &t.b, &t.m
	count := int64(len(m.log) + 1 - t.IntN(6)) // sometimes too high, or negative
	switch n := t.IntN(3); {
	case m.rule == AtOnce:
	case m.rule == ByBatch && n == 0:
		b.Rewind()
		m.released, m.written = slices.Concat(m.written, m.released.messages()), nil
	case m.rule == ByBatch && n == 1:
		m.batch++
		t.same("EndBatch", b.EndBatch(), m.batch)
	case m.rule == ByBatch:
		var got, want list
		batch := m.batch + 1 - t.Int64N(4)
		b.Acknowledge(batch, func(x *message) { got = append(got, x) })
		gone := func(x *message) bool {
			if x.reply || x.batch > batch || batch > m.batch {
				return false
			}
			want = append(want, x)
			return true
		}
		m.written, m.released = slices.DeleteFunc(m.written, gone), slices.DeleteFunc(m.released, gone)
		t.same("Acknowledge", got, want)
	case n == 0:
		b.Received(count)
		m.confirmCount(count)
	case n == 1:
		fresh := t.IntN(3) == 0
		b.Resume(count, fresh)
		if count < 0 {
			count = int64(len(m.log))
		}
		m.confirmCount(count)
		m.suspended, m.resending = false, m.resending || m.suspended || fresh
		m.resend()
	default:
		messages, bytes, extra := t.IntN(30), t.IntN(150), len(m.written)/8
		b.Evict(messages, bytes)
		for len(m.written) > 0 && (len(m.all()) > messages || m.all().Bytes() > bytes) {
			m.written = m.written[1:]
			if len(m.all()) <= messages && m.all().Bytes() <= bytes {
				m.written = m.written[min(extra, len(m.written)):]
			}
		}
	}
}

func (t *trial) compare() {
	b, m := &t.b, &t.m
	all, released := m.all(), m.released.messages()
	if err := b.Check(); err != nil || !slices.Equal(b.items, all) {
		t.Fatalf("%s: has %v, want %v: %v", t.where, b.items, all, err)
	}
	var referenced list
	if t.metered {
		referenced = all
	}
	hasOneRefEach := !slices.ContainsFunc(referenced, func(x *message) bool { return x.refs != 1 })
	if !hasOneRefEach || b.Unreported() != referenced.Bytes() {
		t.Fatalf("%s: references take %d bytes, want one for each of %v", t.where, b.Unreported(), referenced)
	}
	unwritten, bytes := b.Unwritten()
	flowing := !m.suspended && !m.resending
	got := [...]any{
		b.Len(), b.Bytes(), b.Leased(), b.Queued(), len(b.Waiting()), unwritten, bytes,
		b.Urgent(), b.HasReleased(), b.CanTake(), b.CanLease(), b.Idle(), b.Unacknowledged(),
	}
	want := [...]any{
		len(all), all.Bytes(), len(m.leased), len(m.queued), len(released) + len(m.queued), len(all) - len(m.written), all[len(m.written):].Bytes(),
		m.urgent && len(m.leased) == 0, len(released) > 0 && len(m.leased) == 0, flowing && len(m.leased) == 0,
		flowing && !m.writing && len(m.released) > 0, !m.writing && len(m.released) == 0, m.rule == ByBatch && len(all) > len(m.queued),
	}
	if got != want {
		t.Fatalf("%s: reports %v, want %v", t.where, got, want)
	}
}

func TestAgainstModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(600) {
		rule := Rule(seed % 3)
		tr := trial{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), m: model{rule: rule}}
		tr.b.SetRule(rule)
		for i := range 300 {
			tr.where = fmt.Sprintf("seed %d, step %d", seed, i)
			tr.step()
			tr.compare()
		}
	}
}

// A session whose messages leave as they come allocates nothing for the next.
func TestSteadyStateAllocatesNothing(t *testing.T) {
	for _, rule := range []Rule{AtOnce, ByBatch, ByCount} {
		var b Mailbox[*message, list]
		b.SetRule(rule)
		x, scratch, count := &message{size: 1}, make(list, 0, 4), int64(0)
		round := func() {
			b.Put(x, x.size, true)
			b.Release(1)
			b.Written(len(b.Lease(scratch)))
			b.EndLease()
			switch count++; rule {
			case ByBatch:
				b.Acknowledge(b.EndBatch(), func(*message) {})
			case ByCount:
				b.Received(count)
			}
		}
		if n := testing.AllocsPerRun(100, round); n != 0 || b.Len() != 0 {
			t.Errorf("rule %d: %v allocations, %d messages left", rule, n, b.Len())
		}
	}
}

// After a burst, an empty mailbox gives its memory back.
func TestEmptyMailboxIsSmall(t *testing.T) {
	var b Mailbox[*message, list]
	b.SetRule(ByBatch)
	for range 100 {
		b.Put(&message{}, 0, true)
	}
	b.Release(100)
	b.Acknowledge(b.EndBatch(), func(*message) {})
	if cap(b.items) > keepCapacity || cap(b.ledger.batches) > keepCapacity {
		t.Errorf("keeps room for %d messages and %d numbers", cap(b.items), cap(b.ledger.batches))
	}
}
