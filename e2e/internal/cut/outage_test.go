package cut

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"
)

func TestOutageHoldsBackBytesAndTheClose(t *testing.T) {
	for _, o := range []Outage{Silent, Stale} {
		p, client, comet := dial(t)
		comet.Write([]byte("x"))
		client.Read(make([]byte, 1)) // now the proxy has the connection
		p.Interrupt(o)
		comet.Write([]byte("late"))
		comet.Close()
		client.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
		if got, err := io.ReadAll(client); len(got) > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("while %s: %q, %v", o, got, err)
		}
		p.Restore()
		client.SetReadDeadline(time.Time{})
		if got, err := io.ReadAll(client); string(got) != "late" || err != nil {
			t.Errorf("after %s: %q, %v", o, got, err)
		}
	}
}
