package comet

import "slices"

// queue holds messages in order. It is guarded by its session, which keeps it
// within limits.
//
// Messages are either taken by an HTTP answer, or leased by a socket's writer, which later reports how
// many it sent. Until then, leased messages stay in place and nothing can be taken. So no message is
// lost, duplicated or reordered when a client moves to another connection.
type queue struct {
	waiting []*outgoing // waiting[:leased] are being written
	leased  int
	lazy    int // the number of lazy messages in waiting
	bytes   int // the size of the messages' JSON, which other queues share
}

// keepCapacity is the largest capacity that an empty queue keeps, so that a session that keeps up does
// not allocate for each message.
const keepCapacity = 8

func (q *queue) append(o *outgoing) {
	q.waiting = append(q.waiting, o)
	q.count(o, 1)
}

func (q *queue) count(o *outgoing, sign int) {
	q.bytes += sign * len(o.json)
	if o.lazy > 0 {
		q.lazy += sign
	}
}

// ready reports whether there are messages to take or lease; urgent, whether any of them is not lazy.
func (q *queue) ready() bool  { return q.leased == 0 && len(q.waiting) > 0 }
func (q *queue) urgent() bool { return q.leased == 0 && len(q.waiting) > q.lazy }

// take empties the queue for good. Nothing must be leased.
func (q *queue) take() []*outgoing {
	all := q.waiting
	*q = queue{}
	return all
}

// first takes the first n messages off, for good. Nothing must be leased.
func (q *queue) first(n int) []*outgoing {
	if n >= len(q.waiting) {
		return q.take()
	}
	first := slices.Clone(q.waiting[:n])
	q.removeSent(n)
	q.leased = 0
	return first
}

// putBack puts messages in front of the others. Nothing must be leased.
func (q *queue) putBack(all []*outgoing) {
	for _, o := range all {
		q.count(o, 1)
	}
	q.waiting = append(slices.Clip(all), q.waiting...)
}

// drop discards the messages that are not leased, and returns their number.
func (q *queue) drop() int {
	gone := q.waiting[q.leased:]
	n := len(gone)
	for _, o := range gone {
		q.count(o, -1)
	}
	clear(gone)
	q.waiting = q.waiting[:q.leased]
	return n
}

// join merges adjacent messages into frames of at most n messages (any number if n < 1) and at most
// size bytes. The queue must have no lease.
func (q *queue) join(n, size int) {
	if n < 1 {
		n = len(q.waiting)
	}
	joined := q.waiting[:0]
	for i := 0; i < len(q.waiting); {
		end, sum := i+1, q.waiting[i].size()
		for end < len(q.waiting) && end-i < n && !q.waiting[i].reply && !q.waiting[end].reply {
			if sum += len(",") + len(q.waiting[end].json); sum > size {
				break
			}
			end++
		}
		o := q.waiting[i]
		if end-i > 1 {
			o = joinedOf(q.waiting[i:end])
			for _, part := range q.waiting[i:end] {
				q.count(part, -1)
			}
			q.count(o, 1)
		}
		joined = append(joined, o)
		i = end
	}
	clear(q.waiting[len(joined):])
	q.waiting = joined
}

// lease leases all queued messages and appends them to into.
func (q *queue) lease(into []*outgoing) []*outgoing {
	q.leased = len(q.waiting)
	return append(into, q.waiting...)
}

// settle ends the lease and removes waiting[:sent]. The rest stay at the front of the queue.
func (q *queue) settle(sent int) {
	q.removeSent(sent)
	q.leased = 0
}

// removeSent removes waiting[:sent] from the queue and from the lease.
func (q *queue) removeSent(sent int) {
	q.leased -= sent
	for _, o := range q.waiting[:sent] {
		q.count(o, -1)
	}
	left := copy(q.waiting, q.waiting[sent:])
	clear(q.waiting[left:])
	q.waiting = q.waiting[:left]
	if left == 0 && cap(q.waiting) > keepCapacity {
		q.waiting = nil
	}
}
