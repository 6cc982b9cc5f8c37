package node_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/halleycomet/halley/comet/api"
	"github.com/halleycomet/halley/comet/node"
)

func TestMountedNodeHasTheAPIOnlyWithAToken(t *testing.T) {
	t.Parallel()
	token := strings.Repeat("t", 32)
	for configured, want := range map[string]int{"": http.StatusNotFound, token: http.StatusOK} {
		n, err := node.New(node.Config{URL: local, APIToken: configured})
		if err != nil {
			t.Fatal(err)
		}
		mux := http.NewServeMux()
		mux.Handle(api.Prefix, n.Server())
		request, answer := httptest.NewRequest(http.MethodGet, api.Prefix+"users/a%2Fb", nil), httptest.NewRecorder()
		request.Header.Set("Authorization", "Bearer "+token)
		mux.ServeHTTP(answer, request)
		if answer.Code != want || (n.API() == nil) != (configured == "") {
			t.Errorf("with the token %q: %d %s", configured, answer.Code, answer.Body)
		}
	}
	if _, err := node.New(node.Config{URL: local, APIToken: "short"}); err == nil {
		t.Error("a short token is accepted")
	}
}
