package testenv

import (
	"testing"
	"time"
)

func TestUntil(t *testing.T) {
	Run(t, func(t *testing.T) {
		for after, want := range map[time.Duration]string{
			0:           "",
			time.Second: "",
			time.Hour:   "fail: waited 2s in vain: the bus\nit rains",
		} {
			v, began := &verdict{TB: t}, time.Now()
			Until(v, 2*time.Second, "the bus", func() bool { return time.Since(began) >= after }, func() string { return "it rains" })
			if v.said != want || time.Since(began) < min(after, 2*time.Second) {
				t.Errorf("due after %v: %q after %v, want %q", after, v.said, time.Since(began), want)
			}
		}
	})
}

func TestReceive(t *testing.T) {
	Run(t, func(t *testing.T) {
		v, c := &verdict{TB: t}, make(chan int)
		time.AfterFunc(time.Second, func() { c <- 7 })
		if n := Receive(v, 2*time.Second, "a number", c); n != 7 || v.said != "" {
			t.Errorf("%d, %q", n, v.said)
		}
		Receive(v, 2*time.Second, "another", c)
		if v.said != "fail: waited 2s in vain: another" {
			t.Errorf("nothing comes: %q", v.said)
		}
	})
}
