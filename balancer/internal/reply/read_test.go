package reply

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

func TestReadDenial(t *testing.T) {
	for answer, want := range map[string]Denial{
		denialWith(leavingAdvice):                                                         DeniedLeaving,
		"/**/cb(" + denialWith(leavingAdvice) + ");":                                      DeniedLeaving,
		denialWith(`{"reconnect":"handshake","interval":5000}`):                           DeniedFull,
		denialWith(`{"reconnect":"none"}`):                                                NotDenied,
		strings.Replace(denialWith(leavingAdvice), "false", "true", 1):                    NotDenied,
		strings.Replace(denialWith(leavingAdvice), "handshake_d", "other", 1):             NotDenied,
		`[{"channel":"/meta/handshake","successful":true,"ext":"403::handshake_denied"}]`: NotDenied,
		`403::handshake_denied`:                                                           NotDenied,
		`]403::handshake_denied[`:                                                         NotDenied,
		denialWith(leavingAdvice) + strings.Repeat(" ", MaxDenial):                        NotDenied,
		`[{"channel":"/chat","error":"403::handshake_denied"}]`:                           NotDenied,
	} {
		if got := ReadDenial([]byte(answer), true); got != want {
			t.Errorf("%.150s: %d, want %d", answer, got, want)
		}
	}
}

func TestReasonOfADenialOutranksItsAdvice(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]Denial{bayeux.ElsewhereLeaving: DeniedLeaving, bayeux.ElsewhereFull: DeniedFull, "other": NotDenied} {
		for _, interval := range []int{0, 100, 5000} {
			answer := denialWith(fmt.Sprintf(`{"reconnect":"handshake","interval":%d},"ext":{%q:%q}`, interval, bayeux.ExtElsewhere, reason))
			for _, mayOmitReason := range []bool{false, true} {
				if got := ReadDenial([]byte(answer), mayOmitReason); got != want {
					t.Errorf("%s: %d, want %d", answer, got, want)
				}
			}
		}
	}
}

// A denial is recognized in the form in which the comet writes it.
func TestDenialOfTheComet(t *testing.T) {
	advice := bayeux.Advice{Reconnect: bayeux.ReconnectHandshake, Timeout: 30 * time.Second}
	r := bayeux.ReplyTo(&bayeux.Message{ID: "1", Channel: bayeux.MetaHandshake}).Fail(bayeux.ErrorHandshakeDenied)
	r.Advice = &advice
	if got := ReadDenial(append(r.AppendJSON([]byte{'['}), ']'), true); got != DeniedLeaving {
		t.Error(got)
	}
}

func denialWith(advice string) string {
	return fmt.Sprintf(`[{"id":"1","channel":"/meta/handshake","successful":false,"error":"403::handshake_denied","advice":%s}]`, advice)
}

const leavingAdvice = `{"reconnect":"handshake","interval":0,"timeout":30000}`
