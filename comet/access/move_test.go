package access

import (
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestExpiredTokenMovesOnlyIfNothingElseIsWrong(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change func(*Config)
		moves  bool
	}{
		"the same settings":   {func(*Config) {}, true},
		"expiry ends session": {func(c *Config) { c.EndExpired = true }, false},
		"another key":         {func(c *Config) { c.KeyFile = file(t, "other.pem", public(&mustEC().PublicKey)) }, false},
		"another issuer":      {func(c *Config) { c.Issuer = "other" }, false},
		"another audience":    {func(c *Config) { c.Audience = []string{"other"} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				cfg := DefaultConfig()
				cfg.KeyFile, cfg.Issuer, cfg.Audience, cfg.EndExpired = file(t, "ec.pem", ecPublic), "login", []string{"chat"}, false
				old := guard(t, func(c *Config) { *c = cfg })
				claims := jwt.MapClaims{"sub": "ann", "iss": "login", "aud": "chat", "exp": time.Now().Add(time.Minute).Unix()}
				ext := `{"token":"` + token(t, claims) + `"}`
				leaving, arriving := old.connected(ext), old.connected(ext)
				arriving.SetAttribute(attribute, (*identity)(nil))
				time.Sleep(2 * time.Minute)
				login, _ := old.policy.Save(leaving)

				test.change(&cfg)
				next, err := New(cfg)
				if err != nil {
					t.Fatal(err)
				}
				if got := next.Restore(arriving, login); got != test.moves {
					t.Fatalf("got %v from Restore, want %v", got, test.moves)
				}
				if user, ends := next.Identify(arriving); test.moves && (user != "ann" || !ends.IsZero()) {
					t.Errorf("got the user %q until %v, want ann without an end", user, ends)
				}
			})
		})
	}
}
