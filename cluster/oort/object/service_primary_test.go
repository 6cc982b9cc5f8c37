package object_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

func TestPrimaryLong(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(3)
		open := func(at int, primary bool, initial int64) *object.PrimaryLong {
			l, err := object.NewPrimaryLong(k[at].Links, "ids", primary, initial)
			if err != nil {
				c.Fatal(err)
			}
			c.Cleanup(l.Close)
			time.Sleep(time.Second)
			return l
		}
		expect := func(l *object.PrimaryLong, want int64, wantErr error) {
			c.Helper()
			if got, err := l.Add(c.Context(), -2); got != want || !errors.Is(err, wantErr) {
				c.Errorf("%d, %v; want %d, %v", got, err, want, wantErr)
			}
		}
		first := open(0, false, 7)
		expect(first, 0, object.ErrNoPrimary)
		longs := []*object.PrimaryLong{first, open(1, true, 1<<60), open(2, false, 7)}

		ids := make([]int64, 60)
		var calls sync.WaitGroup
		for i := range ids {
			calls.Go(func() { ids[i], _ = longs[i%3].Add(c.Context(), 1) })
		}
		calls.Wait()
		slices.Sort(ids)
		for i, id := range ids {
			if id != 1<<60+1+int64(i) {
				c.Fatalf("the ids are %v", ids)
			}
		}

		k[1].Kill()
		c.Until("the primary is missed", func() bool { _, ok := first.Primary(); return !ok })
		expect(first, 0, object.ErrNoPrimary)
		longs[2].Close()
		expect(longs[2], 0, object.ErrClosed)
		next := open(2, true, 100)
		expect(first, 98, nil)

		// If there are two primaries, all comets choose the same.
		k[1].Start()
		c.Settle()
		lower := open(1, true, 200)
		expect(first, 198, nil)
		expect(next, 196, nil)
		lower.Close()
		time.Sleep(time.Second)
		expect(first, 96, nil)
	})
}

func TestNamesOfServices(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		cloud := c.AddComets(1)[0].Links
		for _, name := range []string{"", "*", "a//b"} {
			if _, err := object.NewService[int, int](nil, name, nil); err == nil {
				c.Errorf("the name %q is taken", name)
			}
		}
		long, _ := object.NewLong(cloud, "n")
		if _, err := object.NewPrimaryLong(cloud, "n", true, 0); err == nil {
			c.Error("a primary has the name of an object")
		}
		long.Close()
		primary, err := object.NewPrimaryLong(cloud, "n", true, 0)
		if err != nil {
			c.Fatalf("the failed attempt has kept the name: %v", err)
		}
		primary.Close()
	})
}
