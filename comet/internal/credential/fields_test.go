package credential

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"github.com/halleycomet/halley/bayeux"
)

var (
	fields = TokenFields{"token", "authentication.token", "a.b.c"}
	jwt    = base64.RawURLEncoding.EncodeToString([]byte(`{"typ":"JWT","alg":"HS256"}`)) + ".e30.c2lnbmF0dXJl"
)

// publishWith parses a publish with this ext, in which JWT stands for a token.
func publishWith(ext string) (*bayeux.Message, error) {
	messages, err := bayeux.Parse([]byte(`[{"channel":"/a","data":1,"ext":` + strings.ReplaceAll(ext, "JWT", jwt) + `}]`))
	if err != nil {
		return nil, err
	}
	return &messages[0], nil
}

func TestWithoutTokensRemovesOnlyJWTsInTheFields(t *testing.T) {
	t.Parallel()
	const unchanged = "unchanged"
	for ext, want := range map[string]string{
		`{"token":"JWT"}`:                                          ``,
		`{"token":"Bearer JWT"}`:                                   ``,
		`{"token":"JWT\n"}`:                                        ``,
		`{"\u0074oken":"JWT","n":1e999}`:                           `{"n":1e999}`,
		`{"authentication":{"user":"ann","token":"JWT"}}`:          `{"authentication":{"user":"ann"}}`,
		`{"token":"JWT","authentication":{"token":"JWT"}}`:         `{"authentication":{}}`,
		`{"a":{"b":{"c":"JWT","d":1}}}`:                            `{"a":{"b":{"d":1}}}`,
		`{"token":"eyJhbGciOiJub25lIn0=.e30.x"}`:                   ``,
		`{"token":"eyJhbGciOiJIUzI1NiIsImtpZCI6Ij8_Pz8ifQ.e30.x"}`: ``,
		`{"token":"eyJhbGciOiJub25lIn0.e30"}`:                      unchanged,
		`{"token":"eyJhbGciOiJIUzI1NiJ9!.e30.x"}`:                  unchanged,
		`{"token":"page-2"}`:                                       unchanged,
		`{"token":"www.shop.example"}`:                             unchanged,
		`{"token":"e30.e30.e30"}`:                                  unchanged,
		`{"token":"JWT.more"}`:                                     unchanged,
		`{"token":7,"authentication":"JWT"}`:                       unchanged,
		`{"token":{"jwt":"JWT"},"x":{"token":"JWT"}}`:              unchanged,
		`{"signature":"JWT","authentication.token":"JWT"}`:         unchanged,
	} {
		m, err := publishWith(ext)
		if err != nil {
			t.Fatal(err)
		}
		original := *m
		if want == unchanged {
			want = string(m.Ext)
		}
		got := WithoutTokens(m, fields)
		if string(got.Ext) != want || got.Raw.Field("ext") != got.Ext {
			t.Errorf("%s became %s, want the ext %s", ext, got.Raw, want)
		}
		if *m != original {
			t.Errorf("%s: the original became %s", ext, m.Raw)
		}
	}
}

func FuzzWithoutTokens(f *testing.F) {
	f.Add(`{"token":"JWT","authentication":{"token":"JWT","user":"ann"}}`)
	f.Add(`{"a":{"b":[{"c":"JWT"}]},"token":"e30.."}`)
	f.Fuzz(func(t *testing.T, ext string) {
		m, err := publishWith(ext)
		if err != nil {
			return
		}
		got := WithoutTokens(m, fields)
		if !json.Valid([]byte(got.Raw)) || got.Data != m.Data || got.Channel != m.Channel {
			t.Errorf("%s became %s", m.Raw, got.Raw)
		}
		if got.ExtField("token").Text() == jwt || got.ExtField("authentication").Field("token").Text() == jwt {
			t.Errorf("%s still has the token", got.Raw)
		}
	})
}
