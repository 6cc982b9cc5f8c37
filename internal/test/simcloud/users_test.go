package simcloud_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet/api"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

func TestAPIConfirmsAMessageForAUserWhenTheLinkHasWrittenIt(t *testing.T) {
	t.Parallel()
	const forAnn, forBob, forAll = `{"user":"ann","channel":"/a","data":1}`, `{"user":"bob","channel":"/a","data":1}`, `{"channel":"/b","data":1}`
	token := strings.Repeat("t", 32)
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets := c.AddComets(2, func(cfg *simcloud.CometConfig) {
			cfg.Node = func(whole *node.Config) { whole.APIToken = token }
		})
		sender, receiver := comets[0], comets[1]
		for user, at := range map[string]*simcloud.Comet{"ann": receiver, "bob": sender} {
			k := at.AddClient(client.WebSocket, nil)
			c.Until("the client is connected", k.Ready)
			if err := at.Seti().Associate(user, at.Server.Session(k.ClientID())); err != nil {
				c.Fatal(err)
			}
		}
		mustTake := func(body string, want time.Duration) {
			request := httptest.NewRequest(http.MethodPost, api.Prefix+"publish", strings.NewReader(body))
			request.Header.Set("Authorization", "Bearer "+token)
			response, began := httptest.NewRecorder(), time.Now()
			sender.Server.ServeHTTP(response, request)
			if took := time.Since(began); response.Code != http.StatusOK || took != want {
				c.Errorf("%s: got %d after %v, want 200 after %v", body, response.Code, took, want)
			}
		}
		link := linkBetween(sender, receiver)
		stallLink := func() {
			time.Sleep(2 * time.Second)
			link.Freeze()
			if err := sender.Seti().Send("/a", strings.Repeat("x", 2*memnet.BufferSize), "ann"); err != nil {
				c.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		for _, body := range []string{forAnn, "[" + forAnn + "," + forBob + "]", "[" + forAnn + "," + forAll + "]"} {
			stallLink()
			mustTake(body, 100*time.Millisecond)
			mustTake(body, 0) // The link is late now.
			link.Heal()
		}
		receiver.Kill()
		time.Sleep(time.Second)
		mustTake(forAnn, 0)
	})
}
