//go:build e2e

package released

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// apiToken is the token of the HTTP API in all tests.
var apiToken = strings.Repeat("a", 32)

// request is a request to an admin listener or to the HTTP API.
type request struct{ method, addr, path, body, token, idempotencyKey string }

// apiRequest is a request to the comet's HTTP API.
func (s *server) apiRequest(method, path, body string) request {
	return request{method: method, addr: s.listen, path: "/halley/v1/" + path, body: body, token: apiToken}
}

// send returns the body of the response. Any status but 200 is an error.
func (r request) send(t *testing.T) ([]byte, error) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), r.method, "http://"+r.addr+r.path, strings.NewReader(r.body))
	must(t, err)
	if r.token != "" {
		req.Header.Set("Authorization", "Bearer "+r.token)
	}
	if r.body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if r.idempotencyKey != "" {
		req.Header.Set("Idempotency-Key", r.idempotencyKey)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: got %s and %q, want 200 OK", r.method, r.path, res.Status, body)
	}
	return body, err
}

// responses collects the routes that succeed, and the fields of their JSON, as entries of a list.
type responses struct {
	t       *testing.T
	entries map[string]bool
}

func newResponses(t *testing.T) *responses { return &responses{t: t, entries: map[string]bool{}} }

// record repeats a request until it succeeds and its response contains the given texts. The response to an admin action
// depends on how far the action has got, so only its status is recorded.
func (rs *responses) record(program string, r request, texts ...string) {
	rs.t.Helper()
	route := program + " " + r.method + " " + r.path
	var body []byte
	var err error
	isMissing := func(text string) bool { return !strings.Contains(string(body), text) }
	await(rs.t, fmt.Sprintf("%s responds with %q", route, texts), func() bool {
		body, err = r.send(rs.t)
		return err == nil && !slices.ContainsFunc(texts, isMissing)
	})
	if err != nil {
		rs.t.Log(err)
		return
	}
	rs.entries[route+" 200 OK"] = true
	isAdminAction := r.method == http.MethodPost && r.body == ""
	var value any
	if !isAdminAction && json.Unmarshal(body, &value) == nil {
		rs.addFields(route, "", value)
	}
}

// unstable are the parts of responses whose fields depend on what happened to occur before the request.
var unstable = []string{"balancer GET /overview .history", "balancer GET /overview .events[].fields", "comet GET /store .error"}

// addFields adds an entry for each value that is neither an object nor a list: "comet GET /sessions .items[].id string".
func (rs *responses) addFields(route, at string, value any) {
	if slices.Contains(unstable, route+" "+at) {
		return
	}
	switch value := value.(type) {
	case map[string]any:
		for name, v := range value {
			rs.addFields(route, at+"."+name, v)
		}
	case []any:
		for _, v := range value {
			rs.addFields(route, at+"[]", v)
		}
	case string:
		rs.entries[route+" "+at+" string"] = true
	case float64:
		rs.entries[route+" "+at+" number"] = true
	case bool:
		rs.entries[route+" "+at+" bool"] = true
	}
}

// check compares what has been recorded with a list.
func (rs *responses) check(list string) {
	rs.t.Helper()
	if *update {
		extend(rs.t, list, slices.Collect(maps.Keys(rs.entries)), wholeLine)
	}
	for _, line := range read(rs.t, list) {
		if !rs.entries[line] {
			complain(rs.t, list, line, "the route fails, or the field is gone or has another type")
		}
	}
}
