package object

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort"
)

// Whatever a comet sends, it ends no call to another comet, and leaves nothing behind.
func FuzzServiceMessage(f *testing.F) {
	for _, seed := range []string{
		`{"oort.service.id":1,"oort.service.url":"other","oort.service.parameter":{"a":[1]},"halley.timeout":9223372036854775807}`,
		`{"oort.service.id":1,"oort.service.result":true,"oort.service.data":[1]}`,
		`{"oort.service.id":2,"oort.service.url":"other","oort.service.result":true}`,
		`{"oort.service.id":1,"oort.service.result":false,"halley.declined":"busy"}`,
		`{"oort.service.id":null}`, `{"oort.service.id":1e99}`, `[]`,
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data string) {
		if !json.Valid([]byte(data)) {
			return
		}
		s, err := NewService(nil, "s", func(ctx context.Context, _ string, p map[string][]int) (any, error) { return p, ctx.Err() })
		if err != nil {
			t.Fatal(err)
		}
		s.lastID = 0
		s.onJoin(oort.Member{URL: "other"})
		_, _ = s.registerCall("", false)
		foreign, _ := s.registerCall("other", false)
		for _, channel := range []string{s.result, s.requests, s.broadcast} {
			s.onMessage(oort.Member{}, &bayeux.Message{Channel: channel, Data: bayeux.RawJSON(data)})
		}
		s.handlers.Wait()
		s.Close()
		if !errors.Is(foreign.err, ErrClosed) || s.running != 0 || s.bytes != 0 {
			t.Errorf("the call to another comet: %v; %d handlers with %d bytes", foreign.err, s.running, s.bytes)
		}
	})
}

func TestParametersOfHandlersAreBounded(t *testing.T) {
	t.Parallel()
	s, err := NewService(nil, "s", func(_ context.Context, _, p string) (int, error) { return len(p), nil })
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.bytes = maxParameterBytes - 100
	for length, want := range map[int]error{98: nil, 99: ErrBusy} {
		if _, err := s.Call(t.Context(), "", strings.Repeat("x", length)); !errors.Is(err, want) {
			t.Errorf("%d bytes: %v, want %v", length, err, want)
		}
	}
}
