package access

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// An unusable key does not affect tokens that are signed with the other keys.
func TestOneUnusableKeyInASet(t *testing.T) {
	t.Parallel()
	good, err := json.Marshal(jwk(&rsaKey.PublicKey, jwkset.JWKMetadataOptions{KID: "r"}))
	if err != nil {
		t.Fatal(err)
	}
	text := func(m jwkset.JWKMarshal) string {
		b, _ := json.Marshal(m)
		return string(b)
	}
	const x32 = "MTExMTExMTExMTExMTExMTExMTExMTExMTExMTExMTE"
	for _, c := range []struct {
		name, odd, logged string
	}{
		{"secp256k1", `{"kty":"EC","crv":"secp256k1","kid":"x","alg":"ES256K","x":"` + x32 + `","y":"` + x32 + `"}`, "secp256k1"},
		{"Ed448", `{"kty":"OKP","crv":"Ed448","kid":"x","x":"` + x32 + `"}`, "Ed448"},
		{"a point off its curve", `{"kty":"EC","crv":"P-256","kid":"x","x":"` + x32 + `","y":"` + x32 + `"}`, "curve"},
		{"for encryption by its algorithm", text(jwk(&rsaKey.PublicKey, jwkset.JWKMetadataOptions{KID: "x", ALG: "RSA-OAEP"})), "RSA-OAEP"},
		{"an unknown type", `{"kty":"AKP","kid":"x","alg":"ML-DSA-44","pub":"AA"}`, "AKP"},
		{"no parameters", `{"kty":"RSA","kid":"x"}`, `\"n\"`},
		{"a member of another type", `{"kty":"RSA","kid":"x","key_ops":"verify"}`, "key_ops"},
		{"no object", `7`, "number"},
		{"a private key", text(jwk(ecKey, jwkset.JWKMetadataOptions{KID: "x"})), "private key"},
		{"a secret for encryption", `{"kty":"oct","kid":"x","use":"enc","k":"AA"}`, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := DefaultConfig()
			cfg.JWKSFile = filepath.Join(t.TempDir(), "set.json")
			if err := os.WriteFile(cfg.JWKSFile, fmt.Appendf(nil, `{"keys":[%s,%s]}`, c.odd, good), 0o600); err != nil {
				t.Fatal(err)
			}
			core, logs := observer.New(zap.WarnLevel)
			cfg.Log = zap.New(core)
			p, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			token := sign(t, jwt.SigningMethodRS256, rsaKey, withClaims(nil), map[string]any{"kid": "r"})
			if _, _, why := p.verifier.Load().verify(token); why != "" {
				t.Errorf("the good key's token is refused: %s", why)
			}
			// A key that cannot be used verifies nothing, under its own name neither.
			other := sign(t, jwt.SigningMethodRS256, rsaKey, withClaims(nil), map[string]any{"kid": "x"})
			if _, _, why := p.verifier.Load().verify(other); why != deniedKey {
				t.Errorf("the other key's token: %q", why)
			}
			entries := logs.All()
			if c.logged == "" {
				if len(entries) != 0 {
					t.Errorf("logged %v", entries)
				}
				return
			}
			if len(entries) != 1 {
				t.Fatalf("logged %d times", len(entries))
			}
			if tokenClaims, _ := json.Marshal(fmt.Sprint(entries[0].ContextMap())); !strings.Contains(string(tokenClaims), c.logged) {
				t.Errorf("logged %s", tokenClaims)
			}

			if _, err := readJWKS([]byte(`{"keys":[` + c.odd + `]}`)); err == nil {
				t.Error("a set with nothing else is taken")
			}
		})
	}
}
