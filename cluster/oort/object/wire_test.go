package object_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

func TestWhatIsSent(t *testing.T) {
	simcloud.Test(t, func(c *simcloud.Cloud) {
		java, cloud := newScripted(c, "x")
		var last int64
		// sent checks the owner and the name, and returns the rest with the step of the version.
		sent := func() (all []string) {
			for _, data := range java.during(50 * time.Millisecond) {
				assertPrints(c, data.Field("oort.info.url").Text()+" "+data.Field("oort.info.name").Text(), cloud.URL()+" x")
				version, err := strconv.ParseInt(string(data.Field("oort.info.version")), 10, 64)
				succeeds(c, err)
				all = append(all, fmt.Sprintf("%+d %s %s %s;", min(version-last, 2), data.Field("oort.info.type").Text(),
					data.Field("oort.info.action").Text(), data.Field("oort.info.object")))
				last = version
			}
			return all
		}
		m := opened(object.NewMap[int64, string](cloud, "x"))(c)
		succeeds(c, m.Put(7, "a"), m.Delete(7), m.Set(map[int64]string{8: "b"}))
		m.Close()
		assertPrints(c, sent(), `[+2  oort.object.push {}; +1 oort.map.entry oort.map.put {"oort.map.key":7,"oort.map.value":"a"}; `+
			`+1 oort.map.entry oort.map.remove {"oort.map.key":7}; +1   {"8":"b"}; +1   {};]`)

		l := opened(object.NewList[int](cloud, "x"))(c)
		succeeds(c, l.Add(1, 2), l.Remove(2, 2, 3))
		l.Close()
		n := opened(object.NewLong(cloud, "x"))(c) // at the same instant
		n.Add(5)
		assertPrints(c, sent(), `[+2  oort.object.push []; +1 oort.list.element oort.list.add [1,2]; +1 oort.list.element oort.list.remove [2]; `+
			`+1   []; +2  oort.object.push 0; +1   5;]`)
	})
}

// withScripted runs a test with a map, which has the empty part of a scripted peer at version 0.
func withScripted(t *testing.T, test func(c *simcloud.Cloud, java *scripted, theirs func() map[string]int)) {
	simcloud.Test(t, func(c *simcloud.Cloud) {
		java, cloud := newScripted(c, "scores")
		m := newScores(c, cloud)
		time.Sleep(100 * time.Millisecond)
		java.answer(0, "{}")
		java.take()
		test(c, java, func() map[string]int {
			succeeds(c, m.Check())
			return maps.Collect(m.Part(java.links.URL()))
		})
	})
}

func TestItemsOutOfOrder(t *testing.T) {
	withScripted(t, func(c *simcloud.Cloud, java *scripted, theirs func() map[string]int) {
		java.put(2, `"a"`, "2")
		assertPrints(c, theirs(), "map[]")
		java.put(1, `"a"`, "1")
		java.put(1, `"a"`, "1")
		java.item(3, "oort.map.entry", "oort.map.put.absent", `{"oort.map.key":"a","oort.map.value":3}`)
		java.item(4, "oort.map.entry", "oort.map.put.absent", `{"oort.map.key":"b","oort.map.value":4}`)
		java.answer(1, `{"a":1}`) // overtaken
		assertPrints(c, theirs(), "map[a:2 b:4]")

		java.put(7, `"c"`, "7")
		java.answer(6, `{"a":6}`)
		assertPrints(c, theirs(), "map[a:6 c:7]")
		assertPrints(c, java.actionsDuring(soon), "map[]")
	})
}

func TestPullsAndPushesArePaced(t *testing.T) {
	withScripted(t, func(c *simcloud.Cloud, java *scripted, _ func() map[string]int) {
		for i := range 100 {
			java.put(i+2, `"a"`, "1")
			java.send("/service", `"oort.info.action":"oort.object.pull"`)
		}
		// For 2 s of each: pulls at 0.2, 2.2 and 6.2 s, and pushes at 0, 1 and 2 s.
		assertPrints(c, java.actionsDuring(6*time.Second), "map[oort.object.pull:3 oort.object.push:3]")
	})
}

func TestChecksWithCometD(t *testing.T) {
	withScripted(t, func(c *simcloud.Cloud, java *scripted, theirs func() map[string]int) {
		got := java.during(10 * time.Second)
		if len(got) != 2 || got[0].Field("oort.info.version") != "-1" || got[0].Field("oort.info.action") != "" ||
			got[1].Field("oort.info.action") != `"oort.object.push"` || got[1].Field("oort.info.peer") != "" {
			c.Fatalf("want a version and a push that asks for an answer, got %v", got)
		}
		java.answer(0, `{"same version":1}`)
		assertPrints(c, theirs(), "map[same version:1]")

		java.send("/service", `"oort.info.action":"oort.object.push","oort.info.version":5,"oort.info.object":{"old":1}`)
		if got := java.during(time.Second); len(got) != 1 || got[0].Field("oort.info.peer") != bayeux.String(java.links.URL()) {
			c.Errorf("want an answer, got %v", got)
		}

		// It has made the object again, and counts from 0.
		java.answer(1, `{"new":1}`)
		assertPrints(c, java.actionsDuring(time.Second), "map[oort.object.pull:1]")
		java.answer(1, `{"new":1}`)
		java.put(2, `"next"`, "2")
		assertPrints(c, theirs(), "map[new:1 next:2]")

		java.unregister()
		c.Until("its part has gone", func() bool { return len(theirs()) == 0 })
	})
}

func TestBadValuesLeaveTheRest(t *testing.T) {
	withScripted(t, func(c *simcloud.Cloud, java *scripted, theirs func() map[string]int) {
		java.answer(1, `{"a":1,"b":"text","c":null,"d":4}`)
		java.put(2, `"d"`, "[]")
		java.item(3, "oort.map.entry", "oort.map.unknown", "{}")
		java.put(4, `"b"`, "2")
		java.answer(5, "[]")
		java.item(5, "oort.list.element", "oort.list.add", "[1]")
		java.send("", `"oort.info.url":"http://other/cometd","oort.info.version":5,"oort.info.object":{}`)
		assertPrints(c, theirs(), "map[a:1 b:2]")
		if c.Logs.FilterMessageSnippet("another type").Len() == 0 {
			c.Error("nothing is logged")
		}
	})
}

func TestKeysAndElementsAsCometDWritesThem(t *testing.T) {
	simcloud.Test(t, func(c *simcloud.Cloud) {
		java, cloud := newScripted(c, "x")
		m := opened(object.NewMap[int64, int](cloud, "x"))(c)
		time.Sleep(time.Second)
		java.answer(0, `{"1":1,"2":2,"x":3,"01":4}`)
		java.item(1, "oort.map.entry", "oort.map.remove", `{"oort.map.key":2}`)
		java.put(2, "9007199254740993", "5")
		assertPrints(c, maps.Collect(m.Part(java.links.URL())), "map[1:1 9007199254740993:5]")
		m.Close()

		l := opened(object.NewList[map[string]string](cloud, "x"))(c)
		time.Sleep(time.Second)
		java.answer(0, `[{"a":"\/","b":"<"},{"c":""},7,{"b":"<","a":"/"}]`)
		java.item(1, "oort.list.element", "oort.list.remove", `[{"b":"\u003c", "a":"/"}]`)
		assertPrints(c, slices.Collect(l.Part(java.links.URL())), "[map[c:]]")
	})
}
