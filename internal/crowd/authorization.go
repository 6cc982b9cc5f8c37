package crowd

import (
	"encoding/base64"
	"errors"
	"net/url"
)

// Authorization returns the value of the header Authorization for the user of a URL or for a token, or "" without
// either.
func Authorization(user *url.Userinfo, token string) (string, error) {
	switch {
	case user != nil && token != "":
		return "", errors.New("the URL has a user name and there is a token, but only one of them can be sent")
	case user != nil:
		password, _ := user.Password()
		return "Basic " + base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)), nil
	case token != "":
		return "Bearer " + token, nil
	}
	return "", nil
}
