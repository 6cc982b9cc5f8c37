package backend

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestLoginDoesNotTimeOutBehindEarlierOnes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		earlier, later int // One of these requests ends each second.
		areAnswered    bool
		want           time.Duration
	}{
		"alone":                   {want: questionTimeout},
		"in a queue":              {earlier: 2, areAnswered: true, want: 2*time.Second + questionTimeout},
		"in a very long queue":    {earlier: 6, areAnswered: true, want: requestBudget - maxWait},
		"behind failing requests": {earlier: 2, want: questionTimeout},
		"overtaken":               {later: 2, areAnswered: true, want: questionTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				client, _ := startFake(t, 200, 0)
				beginOthers := func(n int) {
					for i := range n {
						_, end := client.handshakes.beginRequest(t.Context())
						time.AfterFunc(time.Duration(i+1)*time.Second, func() { end(c.areAnswered) })
					}
				}
				began := time.Now()
				beginOthers(c.earlier)
				ctx, end := client.handshakes.beginRequest(t.Context())
				defer end(false)
				beginOthers(c.later)
				<-ctx.Done()
				if took := time.Since(began); took != c.want {
					t.Errorf("the request timed out after %v, want %v", took, c.want)
				}
			})
		})
	}
}
