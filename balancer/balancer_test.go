package balancer

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/prometheus/client_golang/prometheus"
)

func TestNewNamesEveryMistake(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Path, cfg.Limits.MaxBody, cfg.Limits.Redial, cfg.Limits.RetryMax = "cometd", 0, -1, time.Second
	_, err := New(cfg, nil)
	for _, name := range []string{"path", "max-body", "redial", "retry-max"} {
		if err == nil || !strings.Contains(err.Error(), name+": ") {
			t.Errorf("%s is not named in: %v", name, err)
		}
	}
	if _, err := New(DefaultConfig(), nil); err == nil || !strings.Contains(err.Error(), "comets") {
		t.Errorf("no comets and no gossip: %v", err)
	}
}

func TestCollectors(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", answerOK)
		b := startWithComets(t, quickConfig(), a)
		reg := prometheus.NewRegistry()
		reg.MustRegister(b.Collectors()...)
		b.post(publishBody("1", "x"))
		families, err := reg.Gather()
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, f := range families {
			names = append(names, f.GetName())
		}
		for _, want := range []string{"halley_balancer_requests_total", "halley_balancer_comets", "halley_balancer_tunnels"} {
			if !strings.Contains(strings.Join(names, " "), want) {
				t.Errorf("%s is not among %v", want, names)
			}
		}
		if got := b.Comets(); len(got) != 1 || got[0].State != "healthy" {
			t.Errorf("%+v", got)
		}
	})
}

func TestServeEndsWithItsListener(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, err := New(func() Config { c := quickConfig(); c.Comets = []string{"http://127.0.0.1:1"}; return c }(), nil)
		if err != nil {
			t.Fatal(err)
		}
		ln := testenv.Listen(t)
		done := make(chan error)
		go func() { done <- b.Serve(context.Background(), ln) }()
		ln.Close()
		if err := <-done; err == nil || errors.Is(err, context.Canceled) {
			t.Errorf("%v", err)
		}
	})
}

func TestNewFleetNeedsComets(t *testing.T) {
	if _, err := New(DefaultConfig(), nil); !errors.Is(err, errNoCometSource) {
		t.Error("neither a list nor gossip, and no error")
	}
}
