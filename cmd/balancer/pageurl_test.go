package main

import "testing"

func TestPagePrintsItsURL(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		admin, token, want string
		status             int
	}{
		{"0.0.0.0:9090", "", "http://127.0.0.1:9090/\n", 0},
		{"[::1]:49153", "a+b/ü&=", "http://[::1]:49153/#token=a%2Bb%2F%C3%BC%26%3D\n", 0},
		{"", "secret", "", 2},
	} {
		run := start(t, map[string]string{"HALLEY_ADMIN": c.admin, "HALLEY_ADMIN_TOKEN": c.token}, "page")
		if status := run.wait(t); status != c.status || run.stdout.String() != c.want {
			t.Errorf("%+v: status %d, %q", c, status, run.stdout.String())
		}
	}
}
