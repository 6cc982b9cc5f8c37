package balancer

import (
	"errors"
	"slices"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestDrainsOfAbsentServersAreListedAndUndrained(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		v := newVirtualNet(t)
		const retired = "http://192.0.2.1:8080"
		cfg := DefaultConfig()
		cfg.Comets = []string{v.comet("a", answerOK).url() + " name=go-1", v.comet("z", answerOK).url()}
		b, _ := v.run(cfg, nil)
		fromAnotherBalancer := fleet.DrainOrders{Clock: 1, Comets: map[string]fleet.DrainOrder{
			"go-1": {Kind: fleet.MoveClients, At: 1}, "go-2": {Kind: fleet.NoDrain, At: 1}, retired: {Kind: fleet.KeepClients, At: 1},
		}}
		if err := b.fleet.MergeOrders(fromAnotherBalancer); err != nil {
			t.Fatal(err)
		}
		if err := b.Drain("go-1", false); err != nil {
			t.Fatal(err)
		}
		if got, want := b.AbsentDrains(), []string{"go-1", retired}; !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
		for _, step := range []struct {
			undrain string
			want    []string
		}{
			{"go-1", []string{"go-1", retired}}, // the listed server with this label comes first
			{"go-1", []string{retired}},
			{"192.0.2.1:8080", nil},
		} {
			err := b.Undrain(step.undrain)
			if got := b.AbsentDrains(); err != nil || !slices.Equal(got, step.want) {
				t.Fatalf("after undrain %s: got %q and the error %v, want %q", step.undrain, got, err, step.want)
			}
		}
	})
}

func TestDrainOfAPredecessorDoesNotAllowDrainingTheLastServer(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		v := newVirtualNet(t)
		cfg := DefaultConfig()
		cfg.Comets = []string{v.comet("a", answerOK).url() + " name=new"}
		b, _ := v.run(cfg, nil)
		orders := map[string]fleet.DrainOrder{b.Comets()[0].Name: {Kind: fleet.MoveClients, At: 1, Label: "retired"}}
		if err := b.fleet.MergeOrders(fleet.DrainOrders{Clock: 1, Comets: orders}); err != nil {
			t.Fatal(err)
		}
		if err := b.Drain("new", false); !errors.Is(err, ErrLastComet) {
			t.Errorf("got the error %v, want %v", err, ErrLastComet)
		}
	})
}
