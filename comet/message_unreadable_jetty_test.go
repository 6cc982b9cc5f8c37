package comet

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var classCases = map[string]bool{
	`{"class":1}`: true, `[{"a":"\\","b":{"x-class" : []}}]`: true, `{"cl\u0061ss":false}`: true,
	`{"class":"a","b":{"class":{}}}`: true, `{"class": "org.eclipse.jetty.util.ajax.JSON$Convertible"}`: true,
	`{"class":"first"}`: false, `{"class":null}`: false, `{"subclass":1}`: false, `["class",1]`: false,
	`"{\"class\":1}"`: false, `{"a\"class":1}`: false, `{"":"\u00e4"}`: false,
}

func FuzzNamesClass(f *testing.F) {
	for text, want := range classCases {
		if got := (&outgoing{json: []byte(text)}).hasJavaClassMember(false); got != want {
			f.Errorf("%s: %t", text, got)
		}
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if json.Valid(text) && !(&outgoing{json: bytes.Join([][]byte{[]byte(`{"a":`), text, []byte(`,"class":1}`)}, nil)}).hasJavaClassMember(false) {
			t.Errorf("%s hides what follows", text)
		}
	})
}

func TestBatchesOfALinkThatFailsOnClasses(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for answers, want := range map[string]string{
			"++++":   "[1 2] [A] [3] [B] [4]",
			"+-++-+": "[1 2] [A] [A] [3] [B] [B] [4]",
			"--+-+":  "[1 2] [1 2] [1 2] [A] [A] [3]",
			"+--+":   "[1 2] [A] [A] [3 4] []",
		} {
			f := start(t, func(*Config) {})
			got := batchesOf(f, webSocket, answers, "1", "2", `{"class":["A"]}`, "3", `{"class":["B"]}`, "4")
			if got != want {
				t.Errorf("after %s: %s, want %s", answers, got, want)
			}
			if dropped := f.drops(dropUnreadable); (dropped == 2) != (answers == "+--+") {
				t.Errorf("after %s: %v dropped", answers, dropped)
			}
		}
	})
}

func TestBatchesOfALinkOverHTTP(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, func(*Config) {})
		for answers, want := range map[string]string{
			"+":        "[1 A 2 B C D] []",
			"-+--+":    "[1 A 2 B C D] [1] [A 2 B C D] [A] [2 B D] []", // arrays still pass
			"-+---+--": "[1 A 2 B C D] [1] [A 2 B C D] [A] [2 B D] [2] [B D] [B] []",
		} {
			mustBe(t, batchesOf(f, longPolling, answers, "1", `{"class":"A"}`, "2", `[["B"]]`, `{"class":"C"}`, `[["D"]]`), want)
		}
		room := strings.Repeat(" ", answerBytes/3)
		mustBe(t, batchesOf(f, longPolling, "+", "1"+room, "2"+room, "3"+room), "[1 2] [3]")
	})
}

// batchesOf returns the batches in which a link gets messages. In its answers, + acknowledges a batch and - does not.
func batchesOf(f *fixture, via transport, answers string, messages ...string) string {
	s := f.newSession("link", true)
	s.enableAcks(false)
	s.acceptHandshake(via)
	for _, data := range messages {
		s.enqueue(newOutgoing("/b", []byte(data), 0))
	}
	var got []string
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, answer := range answers + "+" {
		var batch []string
		for _, o := range s.takeMessagesLocked(&bayeux.Reply{}) {
			batch = append(batch, strings.Trim(strings.Replace(string(o.json), `"class":`, "", 1), `{"[]} `))
		}
		got = append(got, fmt.Sprint(batch))
		s.confirmBatchLocked(ack{given: answer == '+', number: int64(i + 1)})
	}
	return strings.Join(got, " ")
}

func FuzzNumbersAndArraysForJetty(f *testing.F) {
	flaws := func(text string) [2]bool {
		o := &outgoing{json: []byte(text)}
		return [2]bool{o.overflowsJetty(), o.nestsArrays()}
	}
	for want, texts := range map[[2]bool][]string{
		{true, false}: {`1e999`, `["\\",-9223372036854775808.5]`, `-9223372036854775808E0`},
		{false, true}: {`[[]]`, `["a", [1]]`},
		{}:            {`"\"1e999[["`, `[1e-999,-1.5e300,-9223372036854775807.5,-9223372036854775808,true]`, `[{"a":[],"b":[]}]`},
	} {
		for _, text := range texts {
			if flaws(text) != want {
				f.Errorf("%s: %v, want %v", text, flaws(text), want)
			}
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		if flaws(`{"a":`+text+`,"b":[[1e999]]}`) != [2]bool{true, true} && json.Valid([]byte(text)) {
			t.Errorf("%s hides what follows", text)
		}
	})
}
