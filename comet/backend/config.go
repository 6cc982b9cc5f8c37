package backend

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/invalid"
)

// Config says where the backend is, and what it is asked. Names in brackets are those of the settings of the program comet.
type Config struct {
	// URL [backend-url] gets all requests: https, or http if the network is trusted. A user and password in it are sent as
	// basic authentication. Empty: there is no backend.
	URL string

	// Secret [backend-secret] signs the requests: whsec_ and 24 to 64 bytes in base64. To change it, give several with
	// commas between them; each request then has a signature of each. It is required with a URL.
	Secret string

	// Cookie [backend-cookie] names the cookie by which the backend identifies clients without a token. Default: none.
	Cookie string

	// Channels [backend-channels] are the service channels and patterns whose messages the backend answers. Default: none.
	Channels []string

	// Transport sends the requests. Default: one that trusts the system's authorities and, for https, obeys HTTPS_PROXY.
	Transport http.RoundTripper

	// Log receives what an operator should know. Default: nothing is logged.
	Log *zap.Logger
}

// Validate reports all bad settings at once, each by name, also those that do not fit the server's. It quotes neither the
// URL nor the secret.
func (c *Config) Validate(server *comet.Config) error {
	var errs invalid.Errors
	if c.URL != "" {
		_, err := parseURL(c.URL)
		errs.Add("backend-url", err)
		_, err = parseSecrets(c.Secret)
		errs.Add("backend-secret", err)
	} else if len(c.Channels) > 0 {
		errs.Addf("backend-channels", "has no effect without backend-url")
	}
	errs.Each("backend-channels", c.Channels, func(name string) error {
		if !bayeux.ValidChannel(name) || !strings.HasPrefix(bayeux.CleanChannel(name), "/service/") || comet.Reserved(name) || strings.ContainsAny(name, "{}") {
			return fmt.Errorf("%q is not a service channel or pattern like /service/help or /service/shop/**", name)
		}
		return nil
	})
	switch {
	case c.Cookie == "":
	case c.URL == "":
		errs.Addf("backend-cookie", "has no effect without backend-url")
	case (&http.Cookie{Name: c.Cookie}).Valid() != nil: // not quoted: it may be a whole cookie
		errs.Addf("backend-cookie", "is not the name of a cookie")
	case slices.ContainsFunc(server.Origins, func(o string) bool { return slices.Contains([]string{"*", "null"}, strings.TrimSpace(o)) }):
		errs.Addf("backend-cookie", "cannot be combined with the origins * and null: any page could act for a user who is logged in")
	case !slices.ContainsFunc(server.RequestHeaders, func(h string) bool { return strings.EqualFold(h, "Cookie") }):
		errs.Addf("backend-cookie", "needs Cookie among the server's RequestHeaders")
	}
	return errs.Err()
}

func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || (u.Scheme != "https" && u.Scheme != "http") {
		return nil, errors.New("is not a URL like https://app.example/halley or http://backend:8000/halley")
	}
	return u, nil
}

func parseSecrets(list string) (keys [][]byte, err error) {
	for secret := range strings.SplitSeq(list, ",") {
		text, prefixed := strings.CutPrefix(strings.TrimSpace(secret), "whsec_")
		key, err := base64.StdEncoding.DecodeString(text)
		if !prefixed || err != nil || len(key) < 24 || len(key) > 64 {
			return nil, errors.New("must be whsec_ and 24 to 64 bytes in base64; make one with: echo whsec_$(openssl rand -base64 32)")
		}
		keys = append(keys, key)
	}
	return keys, nil
}
