package jetstream

import (
	"slices"
	"testing"

	"github.com/nats-io/nats.go"
)

func TestEachListInABatchLearnsWhereItBegins(t *testing.T) {
	t.Parallel()
	send := func([]*nats.Msg) (first uint64, err error) { return 100, nil }
	var group []*waiter
	for _, length := range []int{3, 1, 5, 2} {
		group = append(group, &waiter{run: run{messages: make([]*nats.Msg, length)}, send: send, turn: make(chan turn, 1)})
	}

	new(gatherer).sendGroup(group)

	var got []uint64
	for _, w := range group {
		got = append(got, (<-w.turn).first)
	}
	if want := []uint64{100, 103, 104, 109}; !slices.Equal(got, want) {
		t.Errorf("got the first sequence numbers %v, want %v", got, want)
	}
}
