//go:build e2e

package pages

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The backend of docs/reference/backend.md knows Ann by her cookie, admits her to one project, and answers her call.
func TestApplicationIsAsked(t *testing.T) {
	t.Parallel()
	_, err := exec.LookPath("python3")
	testenv.Lacks(t, "python", err)
	a := &application{page: open(t, "reference/backend.md", "27"), env: []string{apiToken, backendSecret}}
	host, port, _ := strings.Cut(a.here("127.0.0.1:8001"), ":")
	a.changes = []string{`"127.0.0.1", 8001`, fmt.Sprintf("%q, %s", host, port)}
	a.do("## An example in Python")
	a.serves("127.0.0.1:8001")
	a.serves("127.0.0.1:8090")

	post := func(address, body string, header http.Header) string {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, a.here("http://"+address), strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header = header
		answer, err := (&http.Client{Timeout: proc.Patience}).Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		return answer.Status + " " + string(text)
	}
	send := func(cookie, message, want string) string {
		t.Helper()
		got := post("127.0.0.1:8090/cometd", "["+message+"]", http.Header{
			"Origin": {a.here("http://127.0.0.1:8000")}, "Cookie": {"login=" + cookie}, "Content-Type": {"application/json"},
		})
		if !strings.Contains(got, want) {
			t.Fatalf("%s is answered with %s, want %s", message, got, want)
		}
		return got
	}

	const handshake = `{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}`
	send("other", handshake, `"reconnect":"none"`)
	session := regexp.MustCompile(`"clientId":"\w+"`).FindString(send("abc", handshake, `"successful":true`))
	send("abc", `{"channel":"/meta/subscribe","subscription":"/projects/1",`+session+`}`, `"successful":true`)
	send("abc", `{"channel":"/meta/subscribe","subscription":"/projects/2",`+session+`}`, `denied_by_not_granting`)
	got := send("abc", `{"channel":"/service/help","id":"1","data":{},`+session+`}`, "200 OK")
	proc.Until(t, proc.Patience, "the call is answered", func() error {
		if strings.Contains(got, "hello, ann") {
			return nil
		}
		got += send("abc", `{"channel":"/meta/connect","connectionType":"long-polling","advice":{"timeout":0},`+session+`}`, "200 OK")
		return errors.New(got)
	})

	unsigned := post("127.0.0.1:8001", `{"type":"handshake","data":{"cookie":"abc"}}`, http.Header{
		"Webhook-Id": {"1"}, "Webhook-Timestamp": {strconv.FormatInt(time.Now().Unix(), 10)}, "Webhook-Signature": {"v1,AAAA"},
	})
	if !strings.HasPrefix(unsigned, "400") {
		t.Errorf("a wrong signature is answered with %s", unsigned)
	}
}
