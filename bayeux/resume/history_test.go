package resume

import (
	"encoding/json"
	"fmt"
	"testing"
	"unicode/utf8"

	"github.com/halleycomet/halley/bayeux"
)

func TestParseHistoryRequest(t *testing.T) {
	for text, want := range map[bayeux.RawJSON]string{
		``: "{0 100}", `null`: "{0 100}", `{"before":null,"other":1}`: "{0 100}", `{"before":17,"limit":1}`: "{17 1}",
		`{"before":9007199254740991,"limit":1001}`: "{9007199254740991 1000}",
		`{"before":9007199254740992}`:              "", `{"before":0}`: "", `{"before":"1"}`: "", `{"limit":0}`: "", `{"limit":-1}`: "", `{"limit":1.5}`: "", `[]`: "", `7`: "",
	} {
		if r, ok := ParseHistoryRequest(text); ok != (want != "") || (ok && fmt.Sprint(r) != want) {
			t.Errorf("%s: got %v, %t; want %q", text, r, ok, want)
		}
	}
}

func FuzzHistory(f *testing.F) {
	f.Add(`{"before":17,"limit":20,"last":3}`, `"ann"</script>`)
	f.Fuzz(func(t *testing.T, text, user string) {
		r, ok := ParseHistoryRequest(bayeux.RawJSON(text))
		if (ok && (r.Limit < 1 || r.Limit > MaxLast || r.Before >= 1<<53)) || ParseMark(bayeux.RawJSON(text)).Last >= 1<<53 {
			t.Fatalf("%+v", r)
		}
		if !json.Valid([]byte(text)) || !utf8.ValidString(user) {
			return
		}
		page := HistoryPage{Before: r.Before}
		page.Add("/a", "", 1, "")
		page.Add("/a", bayeux.RawJSON(text), 2, user)
		var got struct {
			Messages []struct{ User string }
			Before   uint64
		}
		if err := json.Unmarshal([]byte(page.JSON()), &got); err != nil || len(got.Messages) != 2 || got.Messages[1].User != user || got.Before != r.Before {
			t.Fatalf("%s: %v", page.JSON(), err)
		}
	})
}
