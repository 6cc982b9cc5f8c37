package object_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// soon is well before the first check.
const soon = 3 * time.Second

func agreeWithin(c *simcloud.Cloud, limit time.Duration, all ...*scores) {
	c.Helper()
	if took := awaitAgreement(c, all...); took > limit {
		c.Errorf("the views were equal after %v, want %v at most", took, limit)
	}
}

func TestAllKindsCross(t *testing.T) {
	simcloud.Test(t, func(c *simcloud.Cloud) {
		var objects []*object.Object[string]
		var lists []*object.List[int]
		var longs []*object.Long
		k := c.AddComets(3)
		for i, k := range k {
			objects = append(objects, opened(object.NewObject(k.Links, "o", k.Name()))(c))
			lists = append(lists, opened(object.NewList[int](k.Links, "l"))(c))
			longs = append(longs, opened(object.NewLong(k.Links, "n"))(c))
			_, err := longs[i].Add(int64(i + 1))
			succeeds(c, err, lists[i].Add(i, 9, 5), lists[i].Remove(9))
		}
		if _, err := object.NewLong(k[0].Links, "o"); err == nil {
			c.Error("a name is given twice")
		}
		time.Sleep(soon)
		var heard record
		objects[0].Listen(func(ch object.Change[string]) { heard.add(ch.Old + ">" + ch.New) })
		assertPrints(c, slices.Sorted(slices.Values(heard.take())), "[>comet-1 >comet-2 >comet-3]")
		for i := range k {
			var elements []int
			for _, element := range lists[i].All() {
				elements = append(elements, element)
			}
			assertPrints(c, fmt.Sprint(elements, longs[i].Sum()), "[0 5 1 5 2 5] 6")
		}
		succeeds(c, objects[1].Set("new"))
		time.Sleep(time.Second)
		k[2].Stop()
		time.Sleep(time.Second)
		assertPrints(c, fmt.Sprint(heard.take(), longs[0].Sum(), lists[0].Contains(1), lists[0].Contains(2)), "[comet-2>new comet-3>] 3 true false")
	})
}

func TestLostChanges(t *testing.T) {
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(2)
		a, b := newScores(c, k[0].Links), newScores(c, k[1].Links)
		time.Sleep(15 * time.Second) // between two checks

		a.Unheard(func() { succeeds(c, a.Put("lost", 1)) })
		succeeds(c, a.Put("next", 2))
		agreeWithin(c, time.Second, a, b)

		a.Unheard(func() { succeeds(c, a.Delete("lost")) })
		agreeWithin(c, 11*time.Second, a, b)

		a.Unheard(a.Close)
		agreeWithin(c, 31*time.Second, b)
	})
}

func TestMadeLateClosedAndMadeAgain(t *testing.T) {
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(3) // the third never has the object
		a := newScores(c, k[0].Links)
		succeeds(c, a.Put("a", 1))
		time.Sleep(time.Minute + time.Second)
		b := newScores(c, k[1].Links)
		succeeds(c, b.Put("b", 1))
		agreeWithin(c, soon, a, b)

		b.Close()
		agreeWithin(c, time.Second, a)
		b = newScores(c, k[1].Links)
		agreeWithin(c, soon, a, b)

		// While the link waits for a reply, the end and the new beginning of its subscription cancel out.
		opened(object.NewLong(k[1].Links, "other"))(c)
		time.Sleep(time.Microsecond)
		succeeds(c, b.Put("old", 1))
		b.Close()
		b = newScores(c, k[1].Links)
		succeeds(c, b.Put("new", 1))
		agreeWithin(c, soon, a, b)

		time.Sleep(time.Minute)
		assertPrints(c, c.Logs.FilterMessageSnippet("component").All(), "[]")
	})
}

func TestViewsConvergeAfterFaults(t *testing.T) {
	type fault func(c *simcloud.Cloud, a, b *simcloud.Comet, change func(time.Duration))
	for name, fault := range map[string]fault{
		"flapping": func(c *simcloud.Cloud, a, b *simcloud.Comet, change func(time.Duration)) {
			for range 8 {
				a.With(b.Host).Swallow()
				change(c.Between(0, 8*time.Second))
				a.With(b.Host).Cut()
				c.Network.Heal()
				change(c.Between(0, 2*time.Second))
			}
		},
		"sessions expire": func(_ *simcloud.Cloud, a, _ *simcloud.Comet, change func(time.Duration)) {
			a.Swallow()
			change(2 * time.Minute)
		},
		"one-sided": func(_ *simcloud.Cloud, a, b *simcloud.Comet, change func(time.Duration)) {
			a.With(b.Host).RemotePort(simcloud.BayeuxPort).Swallow()
			change(2 * time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simcloud.Test(t, func(c *simcloud.Cloud) {
				k := c.AddComets(3)
				all := []*scores{newScores(c, k[0].Links), newScores(c, k[1].Links), newScores(c, k[2].Links)}
				awaitAgreement(c, all...)
				fault(c, k[0], k[1], func(d time.Duration) {
					for range 20 {
						s := all[c.Rand.IntN(len(all))]
						succeeds(c, s.Delete(strconv.Itoa(c.Rand.IntN(9))), s.Put(strconv.Itoa(c.Rand.IntN(9)), c.Rand.Int()))
						time.Sleep(d / 20)
					}
				})
				c.Network.Heal()
				awaitAgreement(c, all...)
			})
		})
	}
}

func TestRestartUnderTheSameURL(t *testing.T) {
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(2)
		a, b := newScores(c, k[0].Links), newScores(c, k[1].Links)
		succeeds(c, a.Put("a", 1), b.Put("old", 1))
		awaitAgreement(c, a, b)
		k[1].Kill()
		k[1].Start()
		b = newScores(c, k[1].Links)
		succeeds(c, b.Put("new", 1))
		c.Settle()
		agreeWithin(c, soon, a, b)
	})
}

func TestBurstOverflowsTheLinksQueue(t *testing.T) {
	for _, rule := range []comet.FullQueue{comet.FullQueueCut, comet.FullQueueDrop} {
		simcloud.Test(t, func(c *simcloud.Cloud) {
			k := c.AddComets(2, func(cfg *simcloud.CometConfig) {
				cfg.Server.MaxQueue, cfg.Server.PeerQueueFactor, cfg.Server.FullQueue = 20, 1, rule
			})
			a, b := newScores(c, k[0].Links), newScores(c, k[1].Links)
			awaitAgreement(c, a, b)
			k[0].With(k[1].Host).Swallow()
			for i := range 3000 {
				succeeds(c, a.Put(strconv.Itoa(i%100), i))
			}
			c.Network.Heal()
			awaitAgreement(c, a, b)
			if c.Logs.FilterMessageSnippet("queue is full").Len() == 0 {
				c.Error("nothing was lost")
			}
		})
	}
}

// A part of the default maximum size fits CometD's message limit. A larger one, allowed by PartSize, breaks no link.
func TestLargestParts(t *testing.T) {
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := append(c.AddComets(2), c.AddComets(1, func(cfg *simcloud.CometConfig) { cfg.Links.MaxMessageSize = 64 << 10 })...)
		name, value := strings.Repeat("n", 200), strings.Repeat("x", object.DefaultPartSize-len(`""`))
		a := opened(object.NewObject(k[0].Links, name, value))(c)
		if err := a.Set(value + "x"); !errors.Is(err, object.ErrTooLarge) {
			c.Errorf("one more byte: %v", err)
		}
		b := opened(object.NewObject(k[1].Links, name, strings.Repeat("x", 1<<20), object.PartSize(2<<20)))(c)
		small := opened(object.NewObject(k[2].Links, name, ""))(c)
		time.Sleep(15 * time.Second)
		assertPrints(c, fmt.Sprint(len(a.Owners()), small.Owners()), fmt.Sprint(3, []string{a.Self(), small.Self()}))
		assertPrints(c, c.Logs.FilterMessageSnippet("connection lost").Len(), "0")
		if c.Logs.FilterMessageSnippet("larger than its receiver accepts").Len() == 0 {
			c.Error("the owner has logged nothing")
		}
		succeeds(c, b.Set("less"))
		c.Until("the part has come", func() bool { return len(small.Owners()) == 3 })
	})
}

// All parts are due when a comet joins. If they filled its queue, that would end its session, and so again at each join.
func TestPartsThatTogetherExceedTheLinksQueue(t *testing.T) {
	simcloud.Test(t, func(c *simcloud.Cloud) {
		small := func(cfg *simcloud.CometConfig) { cfg.Server.MaxQueueBytes, cfg.Server.PeerQueueFactor = 128<<10, 1 }
		k := c.AddComets(2, small)
		var owners, views []*object.Object[string]
		for i := range 40 {
			owners = append(owners, opened(object.NewObject(k[0].Links, strconv.Itoa(i), strings.Repeat("x", 20<<10)))(c))
		}
		k[1].Kill()
		k[1].Start()
		for i := range owners {
			views = append(views, opened(object.NewObject(k[1].Links, strconv.Itoa(i), ""))(c))
		}
		c.Until("all parts have come", func() bool {
			return !slices.ContainsFunc(views, func(o *object.Object[string]) bool { return len(o.Owners()) < 2 })
		})
		assertPrints(c, c.Logs.FilterMessageSnippet("queue is full").Len(), "0")
	})
}
