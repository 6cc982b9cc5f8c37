//go:build unix

package handover

import (
	"io"
	"os"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestStatePipeOutlastsTheHandover(t *testing.T) {
	path, writers := testenv.SocketPath(t), make(chan *os.File, 1)
	offering(t, path, 0, func(o *Offer) { o.State = func(pipe *os.File) { writers <- pipe } })
	p := ask(t, path)
	pipe, err := p.OpenState()
	if pipe == nil || err != nil {
		t.Fatalf("%v, %v", pipe, err)
	}
	defer pipe.Close()
	if err := p.Ready(); err != nil {
		t.Fatal(err)
	}
	p.Close()
	writer := <-writers
	if _, err := writer.WriteString("a drain"); err != nil {
		t.Error(err)
	}
	writer.Close()
	if text, err := io.ReadAll(pipe); string(text) != "a drain" || err != nil {
		t.Errorf("read %q, %v", text, err)
	}
}
