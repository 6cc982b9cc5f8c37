package balancer

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

func TestFindingAgreesWithTheWarningAboutRefusedChecks(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		b, _ := inFrontOf(t, DefaultConfig(), func(w http.ResponseWriter, r *http.Request) {
			if r.UserAgent() == endpoint.CheckAgent {
				w.WriteHeader(http.StatusBadRequest)
			}
			io.WriteString(w, "a page")
		})
		time.Sleep(3 * time.Second)
		b.get("/")
		time.Sleep(3 * time.Second)
		if got := fmt.Sprint(b.Comets()[0]); !strings.Contains(got, "has served users") || !strings.Contains(got, "It serves application requests") {
			t.Errorf("got %s, want a warning and a finding that both mention its users", got)
		}
	})
}
