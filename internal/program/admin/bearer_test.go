package admin

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestSpellingsOfBearer(t *testing.T) {
	t.Parallel()
	a := New(Config{Token: "Sesame"})
	for value, want := range map[string]bool{
		"Bearer Sesame": true, "bearer Sesame": true, "BEARER  Sesame": true,
		"bearer sesame": false, "Basic Sesame": false, "BearerSesame": false, "Sesame": false, "Bearer": false, "": false,
	} {
		r := httptest.NewRequest(http.MethodGet, "/metrics", nil)
		r.Header.Set("Authorization", value)
		if got := a.isAuthorized(r); got != want {
			t.Errorf("%q: authorized is %v", value, got)
		}
	}
}
