package comet_test

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/internal/credential"
)

// tokenPolicy allows everything, and names the fields of its tokens.
type tokenPolicy struct {
	comet.DefaultPolicy
	credential.TokenFields
}

func TestDurableChannelKeepsNoToken(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		a := w.comet()
		a.SetPolicy(tokenPolicy{TokenFields: credential.TokenFields{"token"}})
		w.plainUser().join(a, socket).send(`{"channel":"/d/x","clientId":"%","data":9,"ext":{"token":"eyJhbGciOiJIUzI1NiJ9.e30.sesame","note":1}}`)
		w.settle()
		kept := string(w.log.Records()[0].Message)
		w.equal("whether the store has the note", strings.Contains(kept, "note"), "true")
		w.equal("whether the store has the token", strings.Contains(kept, "sesame"), "false")
	})
}
