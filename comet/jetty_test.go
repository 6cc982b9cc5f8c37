package comet

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/halleycomet/halley/bayeux"
)

var classCases = map[string]bool{
	`{"class":1}`: true, `[{"a":"\\","b":{"x-class" : []}}]`: true, `{"cl\u0061ss":false}`: true,
	`{"class":"a","b":{"class":{}}}`: true, `{"class": "org.eclipse.jetty.util.ajax.JSON$Convertible"}`: true,
	`{"class":"first"}`: false, `{"class":null}`: false, `{"subclass":1}`: false, `["class",1]`: false,
	`"{\"class\":1}"`: false, `{"a\"class":1}`: false, `{"":"\u00e4"}`: false,
}

func FuzzNamesClass(f *testing.F) {
	for text, want := range classCases {
		if got := (&outgoing{json: []byte(text)}).namesClass(); got != want {
			f.Errorf("%s: %t", text, got)
		}
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if json.Valid(text) && !(&outgoing{json: bytes.Join([][]byte{[]byte(`{"a":`), text, []byte(`,"class":1}`)}, nil)}).namesClass() {
			t.Errorf("%s hides what follows", text)
		}
	})
}

func TestBatchesOfALinkThatFailsOnClasses(t *testing.T) {
	t.Parallel()
	// In a link's answers, + acknowledges a batch and - does not.
	for answers, want := range map[string]string{
		"++++":   "[1 2] [A] [3] [B] [4]",
		"+-++-+": "[1 2] [A] [A] [3] [B] [B] [4]",
		"--+-+":  "[1 2] [1 2] [1 2] [A] [A] [3]",
		"+--+":   "[1 2] [A] [A] [3 4] []",
	} {
		f := start(t, func(*Config) {})
		s := f.newSession("link", true)
		s.acknowledge(false)
		s.accept(webSocket)
		for _, data := range []string{"1", "2", `{"class":["A"]}`, "3", `{"class":["B"]}`, "4"} {
			s.enqueue(newOutgoing("/b", []byte(data), 0))
		}
		var got []string
		s.mu.Lock()
		for i, answer := range answers + "-" {
			var batch []string
			for _, o := range s.takeLocked(&bayeux.Reply{}) {
				batch = append(batch, strings.Trim(strings.Replace(string(o.json), `"class":`, "", 1), `{"[]}`))
			}
			got = append(got, fmt.Sprint(batch))
			s.confirmBatchLocked(ack{given: answer == '+', number: int64(i + 1)})
		}
		s.mu.Unlock()
		if text := strings.Join(got, " "); text != want {
			t.Errorf("after %s: %s, want %s", answers, text, want)
		}
		if dropped := f.drops(DropUnreadable); (dropped == 2) != (answers == "+--+") {
			t.Errorf("after %s: %v dropped", answers, dropped)
		}
	}
}
