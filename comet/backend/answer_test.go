package backend

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"
)

func verdict(err error) string {
	switch {
	case err == nil:
		return "yes"
	case errors.Is(err, ErrRefused):
		return "no"
	}
	return "-"
}

const yesToAll = `{"user":"ann","expires_in":600,"allow":true,"data":1}`

// answers has the verdicts as the answer to a handshake, a subscribe and a call.
var answers = []struct {
	status     int
	body, want string
}{
	{200, yesToAll, "yes yes yes"},
	{200, " \n" + yesToAll + "\r\n", "yes yes yes"},
	{200, `{"user":7,"expires_in":1.5,"claims":null,"allow":true,"data":null,"error":null}`, "yes yes yes"},
	{200, `{"allow":false}`, "- no -"},
	{200, `{"error":"sold out"}`, "- - no"},
	{200, `{"user":"ann","expires_in":600,"allow":true,"data":1,"error":"x"}`, "- - no"},
	{200, `{"user":"ann","expires_in":600,"allow":true,"data":1,"error":{}}`, "- - -"},
	{401, yesToAll, "no - -"},
	{403, yesToAll, "no no no"},
	{404, `{"allow":false}`, "- - -"},
	{400, "<html>", "- - -"},
	{400, `{"error":"sold out"}`, "- - no"},
	{429, `{"error":"slow down"}`, "- - -"},
	{201, yesToAll, "yes yes yes"},
	{201, `{"allow":false}`, "- no -"},
	{201, "", "- - -"},
	{202, yesToAll, "- - -"},
	{204, "", "- - -"},
	{302, yesToAll, "- - -"},
	{500, `{"error":"password is hunter2"}`, "- - -"},
	{200, "", "- - -"},
	{200, "true", "- - -"},
	{200, "{}", "- - -"},
	{200, "<html>", "- - -"},
	{200, "[" + yesToAll + "]", "- - -"},
	{200, yesToAll + yesToAll, "- - -"},
	{200, yesToAll[:len(yesToAll)-1], "- - -"},
	{200, strings.ToUpper(yesToAll), "- - -"},
	{200, `{"User":"ann","expires_in":600,"Allow":true,"Data":1}`, "- - -"},
	{200, `{"allow":false,` + yesToAll[1:], "- - -"},
	{200, `{"user":"","expires_in":600,"allow":"true"}`, "- - -"},
	{200, `{"user":true,"expires_in":600,"allow":1}`, "- - -"},
	{200, `{"user":"ann"}`, "- - -"},
	{200, `{"user":"ann","expires_in":0}`, "- - -"},
	{200, `{"user":"ann","expires_in":"600"}`, "- - -"},
	{200, `{"user":"ann","expires_in":600,"claims":[ ]}`, "yes - -"},
	{200, `{"user":"ann","expires_in":600,"claims":[[]]}`, "- - -"},
	{200, `{"user":"` + strings.Repeat("a", maxUser+1) + `","expires_in":600}`, "- - -"},
	{200, "{\"user\":\"\xff\",\"expires_in\":600,\"data\":1}", "- - -"},
}

func TestOnlyAClearYesGrants(t *testing.T) {
	for _, c := range answers {
		_, handshake := readIdentity(c.status, []byte(c.body))
		_, subscribe := readPermission(c.status, []byte(c.body))
		_, call := readResult(c.status, []byte(c.body))
		if got := verdict(handshake) + " " + verdict(subscribe) + " " + verdict(call); got != c.want {
			t.Errorf("%d %.80s: %s, want %s", c.status, c.body, got, c.want)
		}
	}
}

func TestIdentities(t *testing.T) {
	for body, want := range map[string]Identity{
		`{"user":"ann","expires_in":1.5,"claims":{"a":1}}`: {"ann", 1500 * time.Millisecond, `{"a":1}`},
		`{"user":9007199254740993,"expires_in":1e999}`:     {"9007199254740993", maxLifetime, ""},
		`{"user":null,"expires_in":5,"claims":{"a":1}}`:    {},
	} {
		if got, err := readIdentity(http.StatusOK, []byte(body)); err != nil || got != want {
			t.Errorf("%s: %+v, %v", body, got, err)
		}
	}
}

// FuzzAnswers checks each yes against what encoding/json reads.
func FuzzAnswers(f *testing.F) {
	for _, c := range answers {
		f.Add(c.status, []byte(c.body))
	}
	f.Fuzz(func(t *testing.T, status int, body []byte) {
		var members map[string]json.RawMessage
		sound := json.Unmarshal(body, &members) == nil && (status == http.StatusOK || status == http.StatusCreated)
		if _, err := readPermission(status, body); err == nil && (!sound || string(members["allow"]) != "true") {
			t.Error("it is allowed")
		}
		if data, err := readResult(status, body); err == nil && (!sound || string(members["data"]) != string(data) || !json.Valid([]byte(data))) {
			t.Errorf("the result is %s", data)
		}
		who, err := readIdentity(status, body)
		if err != nil || (who == (Identity{}) && sound) {
			return
		}
		user := string(members["user"])
		if strings.HasPrefix(user, `"`) && json.Unmarshal(members["user"], &user) != nil {
			t.Fatal("the user is no string")
		}
		if !sound || who.User != user || who.Lifetime < time.Second || who.Lifetime > maxLifetime || (who.Claims != "" && who.Claims[0] != '{') {
			t.Errorf("it is %+v", who)
		}
	})
}
