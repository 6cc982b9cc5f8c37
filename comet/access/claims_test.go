package access

import (
	"encoding/base64"
	"encoding/json"
	"reflect"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

// claimsWith verifies a token whose claim n is this JSON text.
func claimsWith(t *testing.T, n string) Claims {
	t.Helper()
	key := []byte("0123456789abcdef0123456789abcdef")
	v, err := new(Config).parseVerifier(keyFile{read: readSecret}, key)
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"HS256"}`)) + "." + encode([]byte(`{"n":`+n+`}`))
	signature, err := jwt.SigningMethodHS256.Sign(text, key)
	if err != nil {
		t.Fatal(err)
	}
	claims, _, why := v.verify(text + "." + encode(signature))
	if why != "" {
		t.Fatalf("%s: %s", n, why)
	}
	return claims
}

func TestNumbersAreComparedExactly(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		rule     string
		in, out  []string
		warnings int
	}{
		{"4711", []string{"4711", "4711.0", "4.711e3"}, []string{"4712", "47110", "-4711", "4711.0000000000000001", `"4711"`}, 0},
		{"0", []string{"0", "-0.0"}, []string{"1e-999999999", "1e-99999999999", "false", "null"}, 0},
		{"9007199254740992", []string{"9007199254740992"}, []string{"9007199254740993"}, 0},
		{"1541815603606036480", []string{"1541815603606036480"}, []string{"1541815603606036481", "1541815603606036500"}, 0},
		{"-9223372036854775807", []string{"-9223372036854775807"}, []string{"-9223372036854775808"}, 0},
		{"1541815603606036481.0", []string{"1541815603606036481"}, []string{"1541815603606036480"}, 0},
		{"123456789012345678901234", []string{"123456789012345678901234", `"123456789012345678901234"`}, []string{"123456789012345678901235"}, 0},
		{"0.1", []string{"0.10"}, []string{"0.10000000000000001"}, 0},
		{"0x1F", []string{"31"}, nil, 0},
		{"1_000", []string{"1000"}, nil, 0},
		{`"12"`, []string{`"12"`}, []string{"12"}, 0},
		{`"0123"`, []string{`"0123"`}, []string{"83", "123"}, 0},
		{"!!str 0123", []string{`"0123"`}, []string{`"83"`}, 0},
		{"0123", nil, []string{"83", "123", `"0123"`}, 2},
		{"007", []string{"7"}, []string{`"007"`}, 2},
	} {
		rules, err := ParseRules([]byte("rules:\n" +
			"- {channel: /equals, allow: [publish], claims: [{name: n, equals: &v " + c.rule + " }]}\n" +
			"- {channel: /contains, allow: [publish], claims: [{name: n, contains: *v }]}\n"))
		if err != nil {
			t.Errorf("%s: %v", c.rule, err)
			continue
		}
		if len(rules.Warnings()) != c.warnings {
			t.Errorf("%s: warnings %v", c.rule, rules.Warnings())
		}
		for want, claims := range map[Reason][]string{Granted: c.in, NoClaim: c.out} {
			for _, n := range claims {
				equals := rules.Decide(Publish, "/equals", claimsWith(t, n))
				contains := rules.Decide(Publish, "/contains", claimsWith(t, "[true,"+n+"]"))
				if equals != want || contains != want {
					t.Errorf("rule %s, claim %s: equals %s, contains %s; want %s", c.rule, n, equals, contains, want)
				}
			}
		}
	}
}

func TestNumbersInTemplates(t *testing.T) {
	t.Parallel()
	for n, want := range map[string]string{
		"7": "7", "7.0": "7", "9007199254740993": "9007199254740993", "-1541815603606036481": "-1541815603606036481",
		"7.0000000000000001": "", "1e300": "",
	} {
		for _, claims := range []Claims{claimsWith(t, n), claimsWith(t, "["+n+"]")} {
			for _, segment := range []string{want, n, "7", "9007199254740992"} {
				if got := parsePlaceholder("n").matches(claims, segment); got != (segment == want && want != "") {
					t.Errorf("%v names %q: %v", claims["n"], segment, got)
				}
			}
		}
	}
}

// Programs that embed a comet take ordinary numbers for float64.
func TestOnlyLongNumbersChangeTheirType(t *testing.T) {
	t.Parallel()
	got := claimsWith(t, `{"a":[1700000000,0.1,9007199254740993]}`)["n"]
	if want := (map[string]any{"a": []any{1700000000.0, 0.1, json.Number("9007199254740993")}}); !reflect.DeepEqual(got, want) {
		t.Errorf("%#v", got)
	}
}

func TestOnlyAnEscapedDotBelongsToAKey(t *testing.T) {
	t.Parallel()
	claims, err := decodeClaims([]byte(`{"https://shop.example/claims":{"id":"7","a.b":{"c":"deep"}},"x.y":"flat","a.b.c":{"d":"two"},"back\\slash":{"z":"kept"},
		"meta":{"org":{"role":"member"},"org.role":"admin","org.id":"9","":{"":"empty"}}}`))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		`https://shop\.example/claims.id`:     "7",
		`https://shop\.example/claims.a\.b.c`: "deep",
		`https://shop.example/claims.id`:      "",
		`a\.b\.c.d`:                           "two",
		`x.y`:                                 "flat",
		`x\.y`:                                "flat",
		`back\slash.z`:                        "kept",
		`meta.org.role`:                       "member",
		`meta.org\.role`:                      "admin",
		`meta.org.id`:                         "",
		`meta..`:                              "empty",
		`meta\.`:                              "",
	} {
		if got := claims.Text(name); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func TestRulesNameClaimsWithEscapedDots(t *testing.T) {
	t.Parallel()
	rules, err := ParseRules([]byte(`rules:
  - channel: /admin
    allow: [subscribe]
    claims: [{name: 'https://shop\.example/claims.roles', contains: admin}]
  - channel: /roles/{https://shop\.example/claims.roles}
    allow: [subscribe]
`))
	if err != nil || len(rules.Warnings()) > 0 {
		t.Fatal(err, rules.Warnings())
	}
	claims := Claims{"https://shop.example/claims": map[string]any{"roles": []any{"admin"}}}
	for channel, want := range map[string]Reason{"/admin": Granted, "/roles/admin": Granted, "/roles/owner": NoClaim} {
		if got := rules.Decide(Subscribe, channel, claims); got != want {
			t.Errorf("%s: %s, want %s", channel, got, want)
		}
	}
}

func TestContainsSplitsOnlyScopesIntoWords(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, claim, contains string
		want                  bool
	}{
		{"role", "Billing Admin", "Billing Admin", true},
		{"role", "Billing Admin", "Admin", false},
		{"role", "Chief Billing Admin", "Billing Admin", false},
		{"telescope", "read write", "write", false},
		{"scope", "read write", "write", true},
		{"scopes", "read write", "read", true},
		{"scp", "read write", "read", true},
		{"https://shop.example/scope", "read write", "write", true},
		{"scope", "read write", "writ", false},
		{"scope", "", "", false},
		{"role", "Admin", "", false},
	} {
		if got := (Condition{Name: c.name, Contains: c.contains}).holds(Claims{c.name: c.claim}); got != c.want {
			t.Errorf("%s %q contains %q: %v, want %v", c.name, c.claim, c.contains, got, c.want)
		}
	}
}
