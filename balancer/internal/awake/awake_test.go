package awake

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestAwakeTimeout(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		type key struct{}
		began := time.Now()
		ctx, cancel := WithTimeout(context.WithValue(t.Context(), key{}, "value"), time.Second)
		defer cancel()
		child, stop := context.WithCancel(ctx)
		defer stop()
		<-child.Done()
		if took := time.Since(began); took != time.Second {
			t.Errorf("it ended after %v", took)
		}
		for what, err := range map[string]error{"it": ctx.Err(), "a child": child.Err(), "the cause": context.Cause(child)} {
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s ended with %v", what, err)
			}
		}
		if ctx.Value(key{}) != "value" {
			t.Error("the values of its parent are missing")
		}
		ctx, cancel = WithTimeout(t.Context(), time.Second)
		if ctx.Err() != nil {
			t.Errorf("it begins with %v", ctx.Err())
		}
		cancel()
		if !errors.Is(ctx.Err(), context.Canceled) {
			t.Errorf("given up it ended with %v", ctx.Err())
		}
	})
}
