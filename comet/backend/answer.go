package backend

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// The errors of this file never quote an answer, which may repeat a cookie.

const (
	maxUser     = 1024 // bytes, as in package seti
	maxLifetime = 365 * 24 * time.Hour
)

// Identity is whose cookie a client has.
type Identity struct {
	// User is empty if the backend knows the cookie as that of a visitor who is not logged in.
	User string
	// Lifetime is how long this holds. It is positive if there is a user.
	Lifetime time.Duration
	// Claims is a JSON object, or empty.
	Claims bayeux.RawJSON
}

// refusal is the clear no to a call, with the text for the caller.
type refusal string

func (r refusal) Error() string { return string(r) }
func (refusal) Unwrap() error   { return ErrRefused }

func readIdentity(status int, body []byte) (Identity, error) {
	if status == http.StatusUnauthorized || status == http.StatusForbidden {
		return Identity{}, ErrRefused
	}
	answer, err := readSuccess(status, body)
	if err != nil || answer["user"] == "null" {
		return Identity{}, err
	}
	who := Identity{User: answer["user"].Text()}
	if digits := string(answer["user"]); strings.Trim(digits, "0123456789") == "" {
		who.User = digits
	}
	if claims := answer["claims"]; claims != "null" && !isEmptyList(claims) {
		who.Claims = claims
	}
	seconds, _ := strconv.ParseFloat(string(answer["expires_in"]), 64)
	switch {
	case who.User == "" || len(who.User) > maxUser:
		return Identity{}, fmt.Errorf("the response has no user: a string or whole number of 1 to %d bytes, or null", maxUser)
	case seconds < 1:
		return Identity{}, errors.New("the response has no expires_in: a number of seconds, at least 1")
	case who.Claims != "" && who.Claims[0] != '{':
		return Identity{}, errors.New("the claims of the response are not an object")
	}
	who.Lifetime = time.Duration(min(seconds, maxLifetime.Seconds()) * float64(time.Second))
	return who, nil
}

func readPermission(status int, body []byte) (struct{}, error) {
	answer, err := readSuccess(status, body)
	switch {
	case status == http.StatusForbidden, isSuccess(status) && answer["allow"] == "false":
		err = ErrRefused
	case status == http.StatusNotFound, status == http.StatusGone:
		err = fmt.Errorf("%w: %w", err, ErrNotFound)
	case err == nil && answer["allow"] != "true":
		err = errors.New("the response has no allow: true or false")
	}
	return struct{}{}, err
}

// readResult wants a reason with any 4xx but 403. Without one, and with 429, the backend has rejected the comet's
// signature, URL or load rather than the call, and the operator must hear of that.
func readResult(status int, body []byte) (bayeux.RawJSON, error) {
	answer, err := readSuccess(status, body)
	mayRefuse := isSuccess(status) || (status/100 == 4 && status != http.StatusTooManyRequests)
	switch text := answer["error"].Text(); {
	case status == http.StatusForbidden, mayRefuse && text != "":
		return "", refusal(cmp.Or(text, ErrRefused.Error()))
	case err != nil:
		return "", err
	case answer["data"] == "":
		return "", errors.New("the response has neither data nor error")
	}
	return answer["data"], nil
}

// isSuccess includes 201, with which some frameworks answer every POST.
func isSuccess(status int) bool { return status == http.StatusOK || status == http.StatusCreated }

// isEmptyList recognizes how PHP writes an empty map.
func isEmptyList(value bayeux.RawJSON) bool {
	return strings.HasPrefix(string(value), "[") && strings.TrimSpace(string(value[1:])) == "]"
}

// readSuccess returns the members of an answer, and an error unless it has status 200 or 201 and no member error.
func readSuccess(status int, body []byte) (map[string]bayeux.RawJSON, error) {
	answer, err := readObject(body)
	switch {
	case !isSuccess(status):
		return answer, fmt.Errorf("the response has status %d", status)
	case answer["error"] != "" && answer["error"] != "null":
		return answer, errors.New("the response has a member named error")
	}
	return answer, err
}

// readObject is stricter than encoding/json, which ignores the case of names and takes the last of two.
func readObject(body []byte) (map[string]bayeux.RawJSON, error) {
	object, err := bayeux.JSON(bayeux.RawJSON(strings.Trim(string(body), " \t\r\n")))
	if err != nil || !strings.HasPrefix(string(object), "{") {
		return nil, errors.New("the response is not a JSON object")
	}
	members, count := make(map[string]bayeux.RawJSON), 0
	object.Members(func(name string, value bayeux.RawJSON) { members[name], count = value, count+1 })
	if count > len(members) {
		return nil, errors.New("the response has a duplicate member")
	}
	return members, nil
}
