package access

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func overwrite(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// awaitReload lets the policy look at its files once.
func awaitReload() {
	time.Sleep(watchPeriod)
	synctest.Wait()
}

// rotationSnippets returns the script and the commands of the four steps in docs/reference/security.md.
func rotationSnippets(t *testing.T) (script string, steps []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "### Rotate keys\n")
	section, _, _ = strings.Cut(section, "\n### ")
	var blocks []string
	for _, found := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, found[1])
	}
	if len(blocks) != 5 {
		t.Fatalf("got %d blocks of code, want a script and four steps", len(blocks))
	}
	return blocks[0], blocks[1:]
}

func TestRotationOfTheDocumentation(t *testing.T) {
	testenv.Need(t, "python")
	testenv.Need(t, "openssl")
	script, steps := rotationSnippets(t)
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		dir := filepath.Dir(file(t, "jwks.py", []byte(script)))
		secretFile, keySet := filepath.Join(dir, "secret.txt"), filepath.Join(dir, "keys.json")
		runStep := func(number int) {
			t.Helper()
			shell := exec.CommandContext(t.Context(), "sh", "-ec", steps[number-1])
			shell.Dir = dir
			if out, err := shell.CombinedOutput(); err != nil {
				t.Fatalf("step %d: %v\n%s", number, err, out)
			}
			awaitReload()
		}
		// A backend may or may not name a key in its tokens.
		signWith := func(name string) []string {
			t.Helper()
			data, err := os.ReadFile(filepath.Join(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			key := bytes.TrimSpace(data)
			return []string{
				sign(t, jwt.SigningMethodHS256, key, withClaims(nil), nil),
				sign(t, jwt.SigningMethodHS256, key, withClaims(nil), map[string]any{"kid": "any"}),
			}
		}
		expect := func(g *guarded, tokens []string, want string) {
			t.Helper()
			for _, token := range tokens {
				g.answers(token, want)
			}
		}

		// This secret has a line break, bytes that are not text, and both characters that differ in base64url.
		overwrite(t, secretFile, "\xfb\xff\x00\n"+string(secret)+"x\r\n")
		oldTokens := signWith("secret.txt")
		expect(guard(t, func(c *Config) { c.SecretFile = secretFile }), oldTokens, "in")

		runStep(1)
		g := guard(t, func(c *Config) { c.JWKSFile = keySet })
		expect(g, oldTokens, "in")

		runStep(2)
		newTokens := signWith("new-secret.txt")
		expect(g, oldTokens, "in")
		expect(g, newTokens, "in")
		if got := g.logged.FilterMessage("files reloaded").Len(); got != 1 {
			t.Errorf("got %d of the log lines that step 3 waits for, want 1", got)
		}

		runStep(3)
		expect(g, oldTokens, "in")
		expect(g, signWith("secret.txt"), "in")

		runStep(4)
		expect(g, oldTokens, "later")
		expect(g, newTokens, "in")

		info, err := os.Stat(keySet)
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode().Perm(); got != 0o600 {
			t.Errorf("the key set has the permissions %o, want 600 like the secret", got)
		}
	})
}

// Most clients give up after a final refusal, so they would not notice that a wrong file has been repaired.
func TestEachKeyThatLeavesAFileHasItsTimeToReturn(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		firstKeys, first := keyPair(t, "1")
		secondKeys, second := keyPair(t, "2")
		thirdKeys, _ := keyPair(t, "3")
		_, forged := keyPair(t, "1")
		path := file(t, "keys", []byte(firstKeys))
		g := guard(t, func(c *Config) { c.JWKSFile = path })
		for _, keys := range []string{secondKeys, thirdKeys} {
			overwrite(t, path, keys)
			time.Sleep(returnTime/2 - time.Minute)
			g.answers(first, "later")
		}
		g.answers(forged, "never")
		time.Sleep(3 * time.Minute)
		g.answers(first, "never")
		g.answers(second, "later")
		overwrite(t, path, secondKeys)
		awaitReload()
		g.answers(second, "in")
	})
}

func TestTwoSecretsWithKeyIDs(t *testing.T) {
	t.Parallel()
	secrets := map[string][]byte{"old": secret, "new": bytes.ToUpper(secret), "other": bytes.Repeat([]byte("x"), 32)}
	cfg := DefaultConfig()
	v, err := cfg.parseVerifier(keyFile{read: readJWKS}, set(
		jwk(secrets["old"], jwkset.JWKMetadataOptions{KID: "old"}), jwk(secrets["new"], jwkset.JWKMetadataOptions{KID: "new"})))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		signer string
		header map[string]any
		want   denialReason
	}{
		{"old", nil, ""},
		{"new", nil, ""},
		{"other", nil, deniedSignature},
		{"old", map[string]any{"kid": "old"}, ""},
		{"new", map[string]any{"kid": "new"}, ""},
		{"new", map[string]any{"kid": "old"}, deniedSignature},
		{"new", map[string]any{"kid": "other"}, deniedKey},
	} {
		if _, _, got := v.verify(sign(t, jwt.SigningMethodHS256, secrets[c.signer], withClaims(nil), c.header)); got != c.want {
			t.Errorf("the %s secret with the header %v: got the denial %q, want %q", c.signer, c.header, got, c.want)
		}
	}
}

func TestSecretWithSeveralLinesIsUsedWholeWithAWarning(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		line := string(secret)
		path := file(t, "secret.txt", []byte(line+"\n"+line+"\n"))
		g := guard(t, func(c *Config) { c.SecretFile = path })
		check := func(text string, want int) {
			t.Helper()
			g.answers(sign(t, jwt.SigningMethodHS256, []byte(text), withClaims(nil), nil), "in")
			got := 0
			for _, entry := range g.logged.TakeAll() {
				if why, _ := entry.ContextMap()["error"].(string); strings.HasPrefix(why, path+": has several lines") {
					got++
				}
			}
			if got != want {
				t.Errorf("%q: got %d warnings, want %d", text, got, want)
			}
		}
		check(line+"\n"+line, 1)
		for text, want := range map[string]int{line: 0, line + "\r\n" + line: 1, line + "\n\xff": 0} {
			overwrite(t, path, text+"\n\n")
			awaitReload()
			check(text, want)
		}
	})
}
