package access

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestPolicyIsReadyFromItsFirstKeysOn(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		keys, _ := keyPair(t, "1")
		g, i := guardByURL(t, "hang")
		for _, step := range []struct {
			body    string
			isReady bool
		}{{"hang", false}, {`{"keys":[]}`, false}, {keys, true}, {"hang", true}, {`{"keys":[]}`, true}} {
			i.body.Store(step.body)
			time.Sleep(2 * refreshPeriod)
			if err := g.policy.Ready(); (err == nil) != step.isReady {
				t.Errorf("after the response %s: got %v, want readiness %v", step.body, err, step.isReady)
			}
		}
	})
}
