package comet_test

import (
	"strings"
	"testing"
)

func TestDurableChannelStoresNoCredential(t *testing.T) {
	overBoth(t, func(w *world, socket bool) {
		w.plainUser().join(w.comet(), socket).send(`{"channel":"/d/x","clientId":"%","data":9,"ext":{"csrf":"sesame","binary":{}}}`)
		w.settle()
		stored := string(w.log.Records()[0].Message)
		w.equal("whether the store has the mark of a binary message", strings.Contains(stored, "binary"), "true")
		w.equal("whether the store has the credential", strings.Contains(stored, "sesame"), "false")
	})
}
