package access

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/MicahParks/jwkset"
	"github.com/golang-jwt/jwt/v5"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// issuer stands in for an identity provider, without a network.
type issuer struct {
	body    atomic.Value // the key set; "hang" never answers
	fetches atomic.Int64
}

func (i *issuer) RoundTrip(r *http.Request) (*http.Response, error) {
	i.fetches.Add(1)
	body := i.body.Load().(string)
	if body == "hang" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func guardByURL(t *testing.T, body string) (*guarded, *issuer) {
	i := new(issuer)
	i.body.Store(body)
	g := guard(t, func(c *Config) {
		c.JWKSFile, c.Audience = "https://me:hush@login.example/hush?key=hush", []string{noAudience}
	},
		func(p *Policy) { p.provider.transport = i })
	synctest.Wait()
	return g, i
}

// keyPair returns a key set with one new key, and a token signed with it.
func keyPair(t *testing.T, kid string) (keys, token string) {
	key := mustEC()
	return string(set(jwk(&key.PublicKey, jwkset.JWKMetadataOptions{KID: kid}))),
		sign(t, jwt.SigningMethodES256, key, withClaims(nil), map[string]any{"kid": kid})
}

// answers checks that a handshake gets "in", "later" or "never", and at once.
func (g *guarded) answers(token, want string) {
	g.t.Helper()
	began := time.Now()
	reply := g.handshake(token)
	advice, _ := bayeux.ParseAdvice(reply.Advice)
	got := string(reply.Raw)
	switch {
	case reply.ClientID != "":
		got = "in"
	case advice.Reconnect == bayeux.ReconnectNone:
		got = "never"
	case advice.Reconnect == bayeux.ReconnectHandshake && advice.Interval >= 2*time.Second:
		got = "later"
	}
	if took := time.Since(began); got != want || took > 100*time.Millisecond {
		g.t.Errorf("%s after %v, want %s", got, took, want)
	}
}

func TestKeysRotate(t *testing.T) {
	for _, kids := range [][2]string{{"1", "2"}, {"same", "same"}, {"", ""}} {
		t.Run(kids[1], func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				oldKeys, oldToken := keyPair(t, kids[0])
				newKeys, newToken := keyPair(t, kids[1])
				_, forged := keyPair(t, kids[1])
				g, i := guardByURL(t, oldKeys)
				g.answers(oldToken, "in")
				g.answers(forged, "later")
				time.Sleep(fetchPause)
				g.answers(forged, "never")

				// The stranger has used the new kid, and caused a fetch just before the change.
				i.body.Store(newKeys)
				g.answers(newToken, "later")
				g.answers(newToken, "later")
				g.visit(client.WebSocket, inExt(`{"token":"`+newToken+`"}`), "").in()
				g.answers(oldToken, "later")
				time.Sleep(returnTime + refreshPeriod)
				g.answers(oldToken, "never")
			})
		})
	}
}

func TestWithdrawnKeyStopsWorking(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		keys, token := keyPair(t, "1")
		others, _ := keyPair(t, "2")
		for _, then := range []string{others, `{"keys":[]}`} {
			g, i := guardByURL(t, keys)
			g.answers(token, "in")
			i.body.Store(then)
			time.Sleep(refreshPeriod)
			g.answers(token, "later")
		}
	})
}

func TestEachWithdrawnKeyHasItsTimeToReturn(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		firstKeys, first := keyPair(t, "1")
		secondKeys, second := keyPair(t, "2")
		thirdKeys, _ := keyPair(t, "3")
		_, forged := keyPair(t, "1")
		g, i := guardByURL(t, firstKeys)
		// A token's first refusal is always temporary, so each is judged after the fetch that it has caused.
		expect := func(token, want string) {
			t.Helper()
			g.handshake(token)
			time.Sleep(fetchPause + time.Second)
			g.answers(token, want)
		}
		for _, keys := range []string{`{"keys":[]}`, secondKeys, thirdKeys} {
			i.body.Store(keys)
			time.Sleep(refreshPeriod)
			expect(first, "later")
		}
		expect(forged, "never")
		time.Sleep(3 * time.Minute)
		expect(first, "later")
		time.Sleep(3 * time.Minute)
		expect(first, "never")
		expect(second, "later")
		i.body.Store(secondKeys)
		expect(second, "in")
	})
}

// Otherwise each reading would add copies of the keys in force, and push out one that may return.
func TestKeysInForceDoNotCountAsWithdrawn(t *testing.T) {
	t.Parallel()
	var p Policy
	keys, _ := keyPair(t, "1")
	cfg := Config{JWKSFile: file(t, "keys", []byte(keys))}
	for range 2 {
		v, err := loadKeys(&cfg, cfg.keyFiles()[0])
		if err != nil {
			t.Fatal(err)
		}
		p.useKeys(v)
		p.keyReadings.add(v)
	}
	if got := p.verifier.Load().withdrawn; got != nil {
		t.Errorf("got %d withdrawn keys, want none", len(got.keys))
	}
}

func TestWithdrawnKeysAreLimited(t *testing.T) {
	t.Parallel()
	var p Policy
	for n := range 2*maxKeys + 1 {
		p.useKeys(&verifier{keys: []key{{id: fmt.Sprint(n), algorithms: algorithmsEdDSA}}})
		p.keyReadings.add(p.verifier.Load())
	}
	keys := p.verifier.Load().withdrawn.keys
	if len(keys) != maxKeys || keys[0].id != fmt.Sprint(maxKeys) {
		t.Errorf("got %d keys from number %s on, want the last %d", len(keys), keys[0].id, maxKeys)
	}
}

func TestStrangersCauseFewFetches(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		keys, token := keyPair(t, "1")
		g, i := guardByURL(t, keys)
		for n := range 60 {
			_, stranger := keyPair(t, fmt.Sprint("x", n))
			g.answers(stranger, "later")
			g.answers(token, "in")
			time.Sleep(time.Second)
		}
		if n := i.fetches.Load(); n != 7 {
			t.Errorf("%d fetches in a minute", n)
		}
	})
}

func TestProviderAway(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		keys, token := keyPair(t, "1")
		_, unknown := keyPair(t, "2")
		g, i := guardByURL(t, "hang")
		for range 3 {
			g.answers(token, "later")
			time.Sleep(time.Minute)
		}
		g.answers("", "never")
		g.answers("no.token", "never")
		g.answers(sign(t, jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType, withClaims(nil), nil), "later")
		i.body.Store(keys)
		time.Sleep(fetchTimeout + fetchPause)
		g.answers(token, "in")

		for _, fault := range []string{"hang", "<html>", `{"error":"busy"}`, `{"keys":[]}` + strings.Repeat(" ", maxKeySet)} {
			i.body.Store(fault)
			g.answers(unknown, "later")
			time.Sleep(time.Minute)
			g.answers(unknown, "later")
			g.answers(token, "in")
		}
		if tokenClaims := fmt.Sprint(g.logged.All()); strings.Contains(tokenClaims, "hush") || !strings.Contains(tokenClaims, "cannot get the provider's keys") {
			t.Errorf("logged %s", tokenClaims)
		}
	})
}

func TestKeyURLs(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]bool{
		"https://login.example/hush": true, "http://localhost:1/hush": true, "http://127.0.0.1/hush": true, "http://[::1]/hush": true,
		"http://login.example/hush": false, "http://10.0.0.1/hush": false, "http://localhost.example/hush": false,
		"http://localhost@login.example/hush": false, "ftp://localhost/hush": false, "https:///hush": false, "https://me:hush/x@y/": false,
	} {
		cfg := DefaultConfig()
		cfg.JWKSFile, cfg.Audience = address, []string{noAudience}
		if err := cfg.Validate(); (err == nil) != want || strings.Contains(fmt.Sprint(err), "hush") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

// fetchOnce makes a policy for a server of the test, and fetches the keys.
func fetchOnce(t *testing.T, cfg Config, server *httptest.Server, path string, trust bool) (*Policy, error) {
	t.Helper()
	cfg.JWKSFile = strings.Replace(server.URL, "://", "://me:hush@", 1) + path + "?key=hush"
	cfg.Audience = append(cfg.Audience, noAudience)
	p, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	transport := p.provider.transport.(*http.Transport)
	transport.DialContext = testenv.Dialer(t)
	if trust {
		transport.TLSClientConfig = server.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	}
	_, err = p.refreshKeys(context.WithoutCancel(t.Context()))
	return p, err
}

func TestFetchOverTLS(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		keys, _ := keyPair(t, "1")
		server := testenv.Unstarted(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch _, password, _ := r.BasicAuth(); {
			case password != "hush" || r.FormValue("key") != "hush":
				w.WriteHeader(http.StatusUnauthorized)
			case r.URL.Path == "/moved":
				http.Redirect(w, r, "/keys?key=hush", http.StatusFound)
			default:
				io.WriteString(w, keys)
			}
		}))
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.StartTLS()
		for _, c := range []struct {
			path  string
			trust bool
			want  string
		}{{"/keys", true, "<nil>"}, {"/keys", false, "certificate"}, {"/moved", true, "status 302"}} {
			_, err := fetchOnce(t, DefaultConfig(), server, c.path, c.trust)
			if tokenClaims := fmt.Sprint(err); !strings.Contains(tokenClaims, c.want) || strings.Contains(tokenClaims, "hush") {
				t.Errorf("%+v: %s", c, tokenClaims)
			}
		}
	})
}

// The key sets and tokens have the members that these providers give theirs.
func TestProviders(t *testing.T) {
	t.Parallel()
	encode := base64.RawURLEncoding.EncodeToString
	rsa := `"kty":"RSA","e":"AQAB","n":"` + encode(rsaKey.N.Bytes()) + `"`
	const chain = `"x5c":["TUlJQw=="],"x5t":"dGh1bWI"`
	for _, c := range []struct {
		name, keys, iss, aud, rule, channel string
		claims                              jwt.MapClaims
	}{
		{"Keycloak", `{"kid":"e",` + rsa + `,"alg":"RSA-OAEP","use":"enc",` + chain + `},{"kid":"k",` + rsa + `,"alg":"RS256","use":"sig",` + chain + `,"x5t#S256":"dGh1bWI"}`,
			"https://sso.example/realms/shop", "chat", "/role/{realm_access.roles}", "/role/staff",
			jwt.MapClaims{"aud": []string{"chat", "account"}, "typ": "Bearer", "azp": "web", "realm_access": map[string]any{"roles": []string{"offline_access", "staff"}}}},
		{"Auth0", `{` + rsa + `,"use":"sig","kid":"k",` + chain + `,"alg":"RS256"}`,
			"https://shop.auth.example/", "https://chat.example", "/room/{https://chat.example/rooms}/**", "/room/blue/*",
			jwt.MapClaims{"sub": "auth0|64ab", "aud": []string{"https://chat.example", "https://shop.auth.example/userinfo"}, "https://chat.example/rooms": []string{"red", "blue"}}},
		{"Entra", `{` + rsa + `,"use":"sig","kid":"k",` + chain + `,"cloud_instance_name":"login.example","issuer":"https://login.example/{tenantid}/v2.0"}`,
			"https://login.example/7a1c/v2.0", "api://5e2f", "/{tid}/{groups}", "/7a1c/00000199-0000-4000-8000-000000000000",
			jwt.MapClaims{"aud": "api://5e2f", "tid": "7a1c", "ver": "2.0", "nbf": 1, "groups": groups(200)}},
		{"Google", `{"use":"sig",` + rsa + `,"alg":"RS256","kid":"k"}`,
			"https://accounts.example", "12-ab.apps.example", "/user/{sub}", "/user/108234567890123456789",
			jwt.MapClaims{"aud": "12-ab.apps.example", "sub": "108234567890123456789", "email_verified": true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				published := `{"kty":"oct","kid":"s","k":"` + encode(secret) + `"}`
				server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					io.WriteString(w, `{"keys":[`+published+`,`+c.keys+`]}`)
				}))
				cfg := DefaultConfig()
				cfg.Issuer, cfg.Audience, c.claims["iss"] = c.iss, []string{c.aud}, c.iss
				p, err := fetchOnce(t, cfg, server, "/keys", false)
				if err != nil {
					t.Fatal(err)
				}
				verify := func(method jwt.SigningMethod, key any, kid string) (Claims, denialReason) {
					claims, _, why := p.verifier.Load().verify(sign(t, method, key, withClaims(c.claims), map[string]any{"kid": kid}))
					return claims, why
				}
				claims, why := verify(jwt.SigningMethodRS256, rsaKey, "k")
				rules, err := NewRules([]Rule{{Channel: c.rule, Allow: []Operation{Subscribe}}})
				if why != "" || err != nil || rules.Decide(Subscribe, c.channel, claims) != Granted {
					t.Errorf("refused: %q, %v", why, err)
				}
				for name, bad := range map[string]struct {
					method jwt.SigningMethod
					key    any
					kid    string
				}{
					"the published secret":       {jwt.SigningMethodHS256, secret, "s"},
					"the public key as a secret": {jwt.SigningMethodHS256, x509.MarshalPKCS1PublicKey(&rsaKey.PublicKey), "k"},
					"the key for encryption":     {jwt.SigningMethodRS256, rsaKey, "e"},
					"no signature":               {jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType, "k"},
				} {
					if _, why := verify(bad.method, bad.key, bad.kid); why == "" {
						t.Errorf("%s is accepted", name)
					}
				}
			})
		})
	}
}

// groups returns ids as Entra lists them, which puts up to 200 into a token.
func groups(n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprintf("%08d-0000-4000-8000-000000000000", i))
	}
	return ids
}

func FuzzPublishedKeys(f *testing.F) {
	f.Add(jwksRSAandSecret)
	f.Add(set(jwk(&ecKey.PublicKey, jwkset.JWKMetadataOptions{}), jwk(edKey.Public(), jwkset.JWKMetadataOptions{})))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, _ := readPublishedJWKS(data)
		for _, k := range keys {
			if _, secret := k.material.([]byte); secret {
				t.Error("a published secret is taken")
			}
		}
	})
}

func TestPolicyIsReadyFromItsFirstKeysOn(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		keys, _ := keyPair(t, "1")
		g, i := guardByURL(t, "hang")
		for _, step := range []struct {
			body    string
			isReady bool
		}{{"hang", false}, {`{"keys":[]}`, false}, {keys, true}, {"hang", true}, {`{"keys":[]}`, true}} {
			i.body.Store(step.body)
			time.Sleep(2 * refreshPeriod)
			if err := g.policy.Ready(); (err == nil) != step.isReady {
				t.Errorf("after the response %s: got %v, want readiness %v", step.body, err, step.isReady)
			}
		}
	})
}
