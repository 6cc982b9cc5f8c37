package headers

import (
	"testing"

	"github.com/valyala/fasthttp"
)

func TestContinuesAuthentication(t *testing.T) {
	t.Parallel()
	for step, want := range map[struct{ credentials, challenge string }]bool{
		{"", "Negotiate"}:        true,
		{"NTLM one", "ntlm two"}: true,
		{"NTLM three", "NTLM"}:   false,
		{"", "Basic realm=x"}:    false,
	} {
		var request fasthttp.RequestHeader
		var response fasthttp.ResponseHeader
		request.Set("Authorization", step.credentials)
		response.SetStatusCode(fasthttp.StatusUnauthorized)
		response.Set("WWW-Authenticate", step.challenge)
		if got := ContinuesAuthentication(&request, &response); got != want {
			t.Errorf("%+v: got %v, want %v", step, got, want)
		}
	}
}
