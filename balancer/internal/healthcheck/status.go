package healthcheck

import (
	"fmt"
	"net/http"
	"strings"
)

// maxExplanation is the longest explanation that is taken from an answer, in bytes.
const maxExplanation = 1024

// statusError is the error for an answer with the wrong status. A comet that is cut off from its cloud
// explains its 503 in one line, which the operator should see. Since that goes to terminals, it is taken
// only if it is printable ASCII, and no markup.
func statusError(status int, body []byte) error {
	line := strings.TrimSpace(string(body))
	plain := !strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r > '~' || r == '<' })
	if status != http.StatusServiceUnavailable || line == "" || len(line) > maxExplanation || !plain {
		return fmt.Errorf("HTTP status %d", status)
	}
	return fmt.Errorf("HTTP status %d: %s", status, line)
}
