package access

import (
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

func TestKeysFromAURLNeedAnAudience(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig()
	cfg.JWKSFile, cfg.Issuer = "https://login.example/keys", "https://login.example"
	if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "set jwt-audience") {
		t.Errorf("got %v, want the advice to set jwt-audience", err)
	}
	cfg.Audience = []string{noAudience}
	if err := cfg.Validate(); err != nil {
		t.Errorf("with %s: %v", noAudience, err)
	}
}

func TestAudienceNoneAdmitsOnlyTokensWithoutOne(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		setting string
		aud     any
		want    denialReason
	}{
		{"", nil, ""},
		{"", "billing", deniedAudience},
		{"none", nil, ""},
		{"none", "", ""},
		{"none", []string{}, ""},
		{"none", map[string]int{}, deniedAudience},
		{"none", "billing", deniedAudience},
		{"none", "none", deniedAudience},
		{"none", 7, deniedAudience},
		{"chat", nil, deniedAudience},
		{"chat", []string{"billing", "chat"}, ""},
		{"chat none", nil, ""},
		{"chat none", "chat", ""},
		{"chat none", "billing", deniedAudience},
	} {
		cfg := DefaultConfig()
		cfg.KeyFile, cfg.Audience = file(t, "key.pem", ecPublic), strings.Fields(c.setting)
		policy, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, got := policy.verifier.Load().verify(token(t, jwt.MapClaims{"aud": c.aud})); got != c.want {
			t.Errorf("the setting %q and the audience %v: got %q, want %q", c.setting, c.aud, got, c.want)
		}
	}
}
