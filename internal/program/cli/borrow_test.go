package cli

import (
	"context"
	"strings"
	"testing"
)

// What the variables of another program do to the settings of this one: "cert", which the
// other calls "cert-file", and "ca", which this one called "old-ca".
func TestBorrowedVariables(t *testing.T) {
	type vars = map[string]string
	for _, c := range []struct {
		name, file string
		env        vars
		flags      string
		cert, ca   string // what is read
		says       string // on stderr, FILE being the path of the file
	}{
		{name: "allowed", env: vars{"HALLEY_CERT_FILE": "a", "HALLEY_CA": "c"}, cert: "a", ca: "c"},
		{
			name: "not allowed", env: vars{"HALLEY_CERT_FILE": "/nowhere", "HALLEY_CA": "c", "HALLEY_THEIRS": "1"},
			says: "p serve: warning: HALLEY_CERT_FILE, HALLEY_CA: not ours\n",
		},
		{name: "one's own", env: vars{"HALLEY_CERT": "a", "HALLEY_OLD_CA": "c", "HALLEY_THEIRS": "1"}, cert: "a", ca: "c"},
		{
			name: "beside one's own", env: vars{"HALLEY_OLD_CA": "c", "HALLEY_CA": "d", "HALLEY_THEIRS": "1"}, ca: "c",
			says: "p serve: warning: HALLEY_OLD_CA and HALLEY_CA are the same setting but differ; using HALLEY_OLD_CA\n",
		},
		{
			name: "beside the file", file: "cert: a\nca: c\n", env: vars{"HALLEY_CERT_FILE": "a", "HALLEY_CA": "d"}, cert: "a", ca: "c",
			says: "p serve: warning: FILE:2: ca and HALLEY_CA are the same setting but differ; using FILE:2: ca\n",
		},
		{name: "beside flags", flags: "--cert-file a --ca c", env: vars{"HALLEY_CERT_FILE": "b", "HALLEY_CA": "d", "HALLEY_THEIRS": "1"}, cert: "a", ca: "c"},
		{name: "beside a flag that takes nothing", flags: "--cert= --ca=", env: vars{"HALLEY_CERT_FILE": "b", "HALLEY_CA": "d"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			args, file := strings.Fields(c.flags), ""
			if c.file != "" {
				file = write(t, "p.yaml", c.file)
				args = append(args, "--config", file)
			}
			var cert, ca string
			declare := func(s *Settings) Action {
				s.String(&cert, "cert", "NAME", "The certificate.")
				s.String(&ca, "ca", "NAME", "The authority.")
				s.Alias("cert", "cert-file")
				s.FormerName("ca", "old-ca")
				s.Borrow([]string{"cert", "ca"}, func(variable func(string) string) bool { return variable("HALLEY_THEIRS") == "" }, "not ours")
				return Action{Run: func(context.Context, Call) error { return nil }}
			}
			p := &Program{Name: "p", Default: "serve", Commands: []Command{{Name: "serve", ConfigFile: true, Declare: declare}}}
			var said strings.Builder
			status := p.Run(context.Background(), Call{
				Args: args, Stdout: &said, Stderr: &said,
				LookupEnv: func(name string) (string, bool) { v, ok := c.env[name]; return v, ok },
			})
			if want := strings.ReplaceAll(c.says, "FILE:", file+":"); status != ExitDone || cert != c.cert || ca != c.ca || said.String() != want {
				t.Errorf("status %d, read %q and %q, said %q, want %q", status, cert, ca, &said, want)
			}
		})
	}
}
