package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidwall/gjson"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// pages reads a history to its end, and returns the data of each page.
func (f *fixture) pages(query string) (pages [][]string) {
	f.tb.Helper()
	for after := ""; ; {
		got := f.call("GET", "history?"+query+after, "")
		var page struct {
			Messages []struct{ Data string }
			Next     uint64
			More     bool
		}
		if err := json.Unmarshal([]byte(got.body), &page); err != nil || got.status != 200 {
			f.tb.Fatalf("%v: %v", got, err)
		}
		var data []string
		for _, m := range page.Messages {
			data = append(data, m.Data)
		}
		pages, after = append(pages, data), fmt.Sprint("&after=", page.Next)
		if !page.More {
			return pages
		}
	}
}

func TestHistory(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		want := func(query string, pages ...[]string) {
			t.Helper()
			if got := f.pages(query); !slices.EqualFunc(got, pages, slices.Equal) {
				t.Errorf("%s: got %q, want %q", query, got, pages)
			}
		}
		want("channel=/kept/a", nil)
		f.call("POST", "publish", list(message("/kept/a", `"1"`), message("/kept/b+c", `"2"`), message("/kept/a", quote(odd)), message("/kept/a", `"4"`)))
		synctest.Wait() // or the first page might be shorter
		want("channel=/kept/a&limit=2", []string{"1", odd}, []string{"4"})
		want("channel=/kept/b%2Bc", []string{"2"})
		want("channel=/**&limit=3", []string{"1", "2", odd}, []string{"4"})
		first, last := f.position(0), f.position(3)
		f.want(f.call("GET", "history?channel=/kept/a&limit=1", ""), 200, fmt.Sprintf(
			`{"messages":[{"channel":"/kept/a","data":"1","position":%d,"time":%q}],"more":true,"next":%[1]d}`,
			first, f.kept.Records()[0].Time.UTC().Format(time.RFC3339Nano)))

		f.kept.Expire(1)
		want("channel=/kept/a", []string{"4"})
		f.want(f.call("GET", fmt.Sprint("history?channel=/kept/a&after=", first), ""), 410, `{"error":"expired"}`)
		for query, code := range map[string]string{
			"":                                "bad_channel",
			"channel=/plain":                  "not_durable",
			"channel=/kept/a&limit=0":         "bad_request",
			"channel=/kept/a&limit=1001":      "bad_request",
			"channel=/kept/a&after=-1":        "bad_request",
			"channel=/kept/a&since=1":         "bad_request",
			"channel=/kept/a&channel=/kept/b": "bad_request",
			"channel=%":                       "bad_request",
			fmt.Sprint("channel=/kept/a&after=", last+1): "unknown_position",
		} {
			f.want(f.call("GET", "history?"+query, ""), 400, `{"error":"`+code+`"}`)
		}
		f.conn.SetLagging(true)
		f.call("POST", "publish", message("/kept/late", `"5"`))
		if got := slices.Concat(f.pages("channel=/kept/late")...); !slices.Equal(got, []string{"5"}) {
			t.Errorf("while the comet is behind the store: %q", got)
		}
		f.kept.SetDown(true)
		f.want(f.call("GET", "history?channel=/kept/a", ""), 503, `{"error":"store_away"}`)
	})
}

func TestHistoryBackwards(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t)
		f.conn.SetLagging(true)
		f.call("POST", "publish", list(message("/kept/a", `"1"`), message("/kept/a", `"2"`), message("/kept/a", `"3"`), message("/kept/b", `"4"`)))
		for query, want := range map[string]string{
			"channel=/kept/a&last=2":                             fmt.Sprintf(`[["2","3"],true,%d,%d]`, f.position(3), f.position(1)),
			fmt.Sprint("channel=/kept/a&before=", f.position(1)): fmt.Sprintf(`[["1"],false,%d]`, f.position(0)),
			"channel=/kept/*&last=1000&before=9007199254740991":  fmt.Sprintf(`[["1","2","3","4"],false,%d]`, f.position(3)),
		} {
			if got := f.call("GET", "history?"+query, ""); gjson.Get(got.body, "[messages.#.data,more,next,before]").Raw != want {
				t.Errorf("%s: got %s, want %s", query, got.body, want)
			}
		}
		for _, query := range []string{"last=0", "last=1001", "before=0", "before=", "before=x", "last=1&after=1", "before=1&limit=1"} {
			f.want(f.call("GET", "history?channel=/kept/a&"+query, ""), 400, `{"error":"bad_request"}`)
		}
		f.want(f.call("GET", "history?channel=/plain&last=1", ""), 400, `{"error":"not_durable"}`)
		f.kept.SetDown(true)
		f.want(f.call("GET", "history?channel=/kept/a&last=1", ""), 503, `{"error":"store_away"}`)
	})
}
