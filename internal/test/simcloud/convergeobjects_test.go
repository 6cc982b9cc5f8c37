package simcloud_test

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/halleycomet/halley/cluster/oort/object"
)

// objects are the shared objects of an actor, and beside them what its own parts must be.
type objects struct {
	scores *object.Map[string, int64]
	queue  *object.List[int]
	count  *object.Long

	wantScores map[string]int64
	wantQueue  []int
	wantCount  int64

	mu     sync.Mutex
	told   map[[2]string]int64 // the scores as a listener has heard them, by owner and key
	newest map[[2]string]int64 // the same, with those that have gone
}

// toggleObjects makes the objects, or closes them.
func (a *actor) toggleObjects() {
	if o := a.objects; o != nil {
		o.scores.Close()
		o.queue.Close()
		o.count.Close()
		a.objects = nil
		return
	}
	o := &objects{wantScores: map[string]int64{}, told: map[[2]string]int64{}, newest: map[[2]string]int64{}}
	var err error
	o.scores, err = object.NewMap[string, int64](a.Links, "scores")
	a.must(err)
	o.queue, err = object.NewList[int](a.Links, "queue")
	a.must(err)
	o.count, err = object.NewLong(a.Links, "count")
	a.must(err)
	o.scores.Listen(func(c object.MapChange[string, int64]) {
		o.mu.Lock()
		defer o.mu.Unlock()
		at := [2]string{c.Owner, c.Key}
		// A score is the time at which it was put, so it never falls, not even with a restart.
		if c.Old != o.told[at] || (c.HasNew && c.New < o.newest[at]) {
			a.cloud.Errorf("%s is told %+v; it has %d, and has had %d", a.id, c, o.told[at], o.newest[at])
		}
		if delete(o.told, at); c.HasNew {
			o.told[at], o.newest[at] = c.New, c.New
		}
	})
	a.objects = o
}

// write changes the actor's part of each object.
func (a *actor) write() {
	o, random := a.objects, a.cloud.Rand
	if o == nil {
		return
	}
	key, n := fmt.Sprint("key-", random.IntN(5)), random.IntN(5)
	switch random.IntN(10) {
	case 0:
		o.wantScores, o.wantQueue = map[string]int64{key: time.Now().UnixNano()}, []int{n, n}
		a.must(o.scores.Set(o.wantScores))
		a.must(o.queue.Set(o.wantQueue))
	case 1, 2, 3:
		delete(o.wantScores, key)
		o.wantQueue = slices.DeleteFunc(o.wantQueue, func(other int) bool { return other == n })
		a.must(o.scores.Delete(key))
		a.must(o.queue.Remove(n))
	default:
		o.wantScores[key], o.wantQueue = time.Now().UnixNano(), append(o.wantQueue, n)
		a.must(o.scores.Put(key, o.wantScores[key]))
		a.must(o.queue.Add(n))
	}
	o.wantCount += int64(n)
	_, err := o.count.Add(int64(n))
	a.must(err)
}

// wrongObjects returns the first difference between a comet's objects and what their owners have written, or nothing.
func (w *trial) wrongObjects() string {
	owners := map[string]*objects{}
	for _, a := range w.actors {
		if a.objects != nil {
			owners[a.URL()] = a.objects
		}
	}
	for url, o := range owners {
		if wrong := o.differFrom(owners); wrong != "" {
			return url + " has " + wrong
		}
	}
	return ""
}

func (o *objects) differFrom(owners map[string]*objects) string {
	urls := slices.Sorted(maps.Keys(owners))
	for _, got := range [][]string{o.scores.Owners(), o.queue.Owners(), o.count.Owners()} {
		if !slices.Equal(got, urls) {
			return fmt.Sprintf("parts of %v, want %v", got, urls)
		}
	}
	all := map[[2]string]int64{}
	for url, owner := range owners {
		scores, queue := maps.Collect(o.scores.Part(url)), slices.Collect(o.queue.Part(url))
		count, _ := o.count.Part(url)
		if !maps.Equal(scores, owner.wantScores) || !slices.Equal(queue, owner.wantQueue) || count != owner.wantCount {
			return fmt.Sprintf("%v, %v and %d of %s, want %v, %v and %d",
				scores, queue, count, url, owner.wantScores, owner.wantQueue, owner.wantCount)
		}
		for key, score := range scores {
			all[[2]string{url, key}] = score
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if !maps.Equal(o.told, all) {
		return fmt.Sprintf("told its listener %v, want %v", o.told, all)
	}
	return ""
}
