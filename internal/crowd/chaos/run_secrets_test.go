package chaos

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/crowd/crowdtest"
	"github.com/halleycomet/halley/internal/metafields"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// indiscreet is a fault that has a secret in its description and in its error.
type indiscreet struct{}

func (indiscreet) String() string { return "restart web-1 hushhush" }

func (a indiscreet) Do(_ context.Context, begun func(string)) error {
	begun(a.String())
	return withOutput(errors.New("exit status 1"), []string{"refused 1 hushhush"})
}

func TestFieldsAreHiddenInFaultsAndInTheLog(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig(crowdtest.New(t).URL)
		cfg.Fields, _ = metafields.Parse(`{"key":"Bearer hushhush","tenant":"1"}`)
		cfg.Plan = []Planned{{Act: indiscreet{}}}
		cfg.Log = func(line string) {
			if strings.Contains(line, "hush") {
				t.Errorf("got the line %q, want no secret", line)
			}
		}
		r, err := Run(testenv.Context(t), cfg)
		if err != nil {
			t.Fatal(err)
		}
		if len(r.Faults) != 1 || r.Faults[0].What != "restart web-1 xxxxx" || r.Faults[0].Error != "exit status 1: refused xxxxx xxxxx" {
			t.Errorf("got %+v, want one fault without the secret", r.Faults)
		}
	})
}
