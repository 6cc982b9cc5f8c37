package crowd

import (
	"encoding/base64"
	"errors"
	"maps"
	"net/http"
	"net/url"
)

// Authorize returns a copy of header with the Authorization for the user of a URL or for a token, if there is one.
func Authorize(header http.Header, user *url.Userinfo, token string) (http.Header, error) {
	with := http.Header{}
	maps.Copy(with, header)
	switch {
	case user != nil && token != "":
		return nil, errors.New("the URL has a user name and there is a token, but only one of them can be sent")
	case (user != nil || token != "") && header.Get("Authorization") != "":
		return nil, errors.New("--header has Authorization and there is a token or a user name, but only one of them can be sent")
	case user != nil:
		password, _ := user.Password()
		with.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	case token != "":
		with.Set("Authorization", "Bearer "+token)
	}
	return with, nil
}
