package chaos

import (
	"net/http"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// limitedLink responds with 413 to a request that has more than limit messages.
type limitedLink struct {
	publishLink
	limit int
}

func (l *limitedLink) Receive() (*[]byte, error) {
	if len(l.last) > l.limit {
		return nil, crowd.StatusError(http.StatusRequestEntityTooLarge)
	}
	return l.publishLink.Receive()
}

func TestTooLargeBatchIsSplit(t *testing.T) {
	for name, c := range map[string]struct {
		limit int
		want  uint32
	}{
		"smaller batches fit":       {3, fateConfirmed},
		"not even one message fits": {0, fateRefused},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				const overdue = 20
				r := newLoneClient(t, Kind{}, nil).run
				link := &limitedLink{publishLink{answer: answer(true, "")}, c.limit}
				p := &publisher{run: r, rooms: r.rooms, step: time.Second, id: "s", out: link}
				time.Sleep(overdue * time.Second)
				p.publishOnSchedule(t.Context(), r.now())
				for seq := range overdue {
					if got := r.rooms[0].fates[seq].Load() & (fateConfirmed | fateRefused); got != c.want {
						t.Errorf("message %d has fate %d, want %d", seq, got, c.want)
					}
				}
			})
		})
	}
}
