package tarpit

import (
	"strconv"
	"testing"
)

func TestClient(t *testing.T) {
	var c Client
	if d := c.Delay("lost"); d != 0 {
		t.Errorf("nobody was refused: %v", d)
	}
	for want := First; want < Longest; want *= 2 {
		c.RecordRefusal("lost")
		if d := c.Delay("lost"); d != want {
			t.Errorf("%v, want %v", d, want)
		}
	}
	for range 1000 {
		c.RecordRefusal("lost")
	}
	if d := c.Delay("lost"); d != Longest {
		t.Errorf("at last %v", d)
	}
	if d := c.Delay("new"); d != 0 {
		t.Errorf("another session waits %v", d)
	}
	c.RecordRefusal("new")
	if d, old := c.Delay("new"), c.Delay("lost"); d != First || old != 0 {
		t.Errorf("after another: %v, and that of before %v", d, old)
	}
}

func TestTable(t *testing.T) {
	var table Table
	table.Of("127.0.0.1:1").RecordRefusal("lost")
	if d := table.Of("127.0.0.1:1").Delay("lost"); d != First {
		t.Errorf("the connection waits %v", d)
	}
	// One connection in 1024 shares its slot, and the seed of the process decides which.
	const others = 100
	shared := 0
	for i := range others {
		if table.Of("127.0.0.1:"+strconv.Itoa(2+i)).Delay("lost") != 0 {
			shared++
		}
	}
	if shared > 5 { // by chance once in 10⁹ runs
		t.Errorf("%d of %d other connections are not told apart", shared, others)
	}
}
