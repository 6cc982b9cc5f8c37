package cli

import (
	"context"
	"strings"
	"testing"
)

// twoNamed is a program with an aliased setting, a setting with a former name, and a secret with two names.
type twoNamed struct {
	certs []string
	ca    string
	token string
}

func (r *twoNamed) declare(s *Settings) Action {
	*r = twoNamed{}
	s.List(&r.certs, "cert", "NAME", "The certificates.")
	s.String(&r.ca, "ca", "NAME", "The authority.")
	s.Secret(&r.token, "token", "A token.")
	s.Alias("cert", "cert-file")
	s.FormerName("ca", "old-ca")
	s.Alias("token", "ticket")
	s.MarkReloadable("cert-file")
	return Action{Run: func(context.Context, Call) error { return nil }}
}

func (r *twoNamed) run(env map[string]string, args ...string) (status int, out, said string) {
	p := &Program{Name: "p", Default: "serve", Commands: []Command{{Name: "serve", ConfigFile: true, Declare: r.declare}}}
	var stdout, stderr strings.Builder
	status = p.Run(context.Background(), Call{
		Args: args, Stdout: &stdout, Stderr: &stderr,
		LookupEnv: func(name string) (string, bool) { v, ok := env[name]; return v, ok },
	})
	return status, stdout.String(), stderr.String()
}

func TestOtherNames(t *testing.T) {
	type vars = map[string]string
	for _, c := range []struct {
		name, file string
		env        vars
		flags      string
		cert, ca   string // what is read
		says       string // on stderr, FILE being the path of the file
		fails      bool
	}{
		{name: "flags", flags: "--cert-file a --cert-file b --old-ca c", cert: "a,b", ca: "c"},
		{name: "variables", env: vars{"HALLEY_CERT_FILE": "a", "HALLEY_OLD_CA": "c"}, cert: "a", ca: "c"},
		{name: "file", file: "cert-file: [a, b]\nold-ca: c\n", cert: "a,b", ca: "c"},
		{name: "file as CometD spells", file: "certFile: a\noldCa: c\n", cert: "a", ca: "c"},
		{name: "a variable goes before the file", file: "cert: a\nca: c\n", env: vars{"HALLEY_CERT_FILE": "b", "HALLEY_OLD_CA": "d"}, cert: "b", ca: "d"},
		{name: "a flag goes before a variable", env: vars{"HALLEY_CERT": "a", "HALLEY_CA": "c"}, flags: "--cert-file b --old-ca d", cert: "b", ca: "d"},
		{name: "the same by both names", file: "cert: [a, b]\ncert-file: a,b\n", env: vars{"HALLEY_CA": "c", "HALLEY_OLD_CA": "c"}, flags: "--ca=d --old-ca=d", cert: "a,b", ca: "d"},
		{name: "two flags", flags: "--cert a --cert-file b", says: "--cert, --cert-file: are the same setting but have different values", fails: true},
		{name: "a flag without a value", flags: "--cert a --cert-file", says: "p serve: --cert-file: needs a value\n", fails: true},
		{name: "a key that cannot be read", file: "ca: [x]\nold-ca: y\n", says: "p serve: FILE:1: ca: must be a single value, not a list\n", fails: true},
		{name: "two keys", file: "ca: x\ncert: a\ncert-file: b\n", says: "FILE:2: cert, FILE:3: cert-file: are the same setting", fails: true},
		{name: "one key twice", file: "cert-file: a\ncert-file: a\n", says: "FILE:2: cert-file: was already set in line 1", fails: true},
		{
			name: "two variables", env: vars{"HALLEY_CERT": "a", "HALLEY_CERT_FILE": "b", "HALLEY_CA": "c", "HALLEY_OLD_CA": "d"}, cert: "a", ca: "d",
			says: "p serve: warning: HALLEY_CERT and HALLEY_CERT_FILE are the same setting but differ; using HALLEY_CERT\n" +
				"p serve: warning: HALLEY_OLD_CA and HALLEY_CA are the same setting but differ; using HALLEY_OLD_CA\n",
		},
		{name: "nearly another name", flags: "--cert-fil a", says: "--cert-fil: unknown flag; did you mean --cert?", fails: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			args, file := strings.Fields(c.flags), ""
			if c.file != "" {
				file = write(t, "p.yaml", c.file)
				args = append(args, "--config", file)
			}
			var r twoNamed
			status, _, said := r.run(c.env, args...)
			if (status != ExitDone) != c.fails || (!c.fails && (strings.Join(r.certs, ",") != c.cert || r.ca != c.ca)) {
				t.Errorf("status %d, read %+v: %s", status, r, said)
			}
			if want := strings.ReplaceAll(c.says, "FILE:", file+":"); !strings.Contains(said, want) || (want == "" && said != "") {
				t.Errorf("said %q, want %q", said, want)
			}
		})
	}
}

func TestOtherNamesOfSecrets(t *testing.T) {
	path := write(t, "ticket", "sesame\n")
	for _, env := range []map[string]string{{"HALLEY_TICKET": "sesame"}, {"HALLEY_TICKET_FILE": path}, {"HALLEY_TOKEN": "sesame", "HALLEY_TICKET_FILE": path}} {
		var r twoNamed
		if status, _, said := r.run(env); status != ExitDone || r.token != "sesame" || said != "" {
			t.Errorf("%v: status %d, read %q: %s", env, status, r.token, said)
		}
	}
	var r twoNamed
	if _, _, said := r.run(map[string]string{"HALLEY_TOKEN": "open", "HALLEY_TICKET_FILE": path}); !strings.Contains(said, "using HALLEY_TOKEN") || strings.Contains(said, "sesame") || r.token != "open" {
		t.Errorf("read %q, said %s", r.token, said)
	}
}

// Help and example have each setting once, by its own name.
func TestOtherNamesAreNotShown(t *testing.T) {
	var r twoNamed
	if _, help, _ := r.run(nil, "serve", "--help"); !strings.Contains(help, "\n  --cert NAME,...   HALLEY_CERT\n      The certificates.\n") || strings.Contains(help, "cert-file") {
		t.Errorf("the help is\n%s", help)
	}
	if _, example, _ := r.run(nil, "config", "--example"); !strings.Contains(example, "\n#ca: ") || strings.Contains(example, "old-ca") {
		t.Errorf("the example is\n%s", example)
	}
	status, _, said := r.run(map[string]string{"HALLEY_CERT": "a", "HALLEY_CERT_FILE": "b"}, "config", "--check", write(t, "p.yaml", "ca: x\n"))
	if status != ExitDone || !strings.HasPrefix(said, "p config: warning: HALLEY_CERT and HALLEY_CERT_FILE") {
		t.Errorf("status %d, said %s", status, said)
	}
}

// No two settings of a command can be given by one name.
func TestNamesThatAreTaken(t *testing.T) {
	for name, declare := range map[string]func(*Settings, *string){
		"of a setting":     func(s *Settings, p *string) { s.Alias("a", "b") },
		"of another alias": func(s *Settings, p *string) { s.Alias("a", "c"); s.FormerName("b", "c") },
		"by a setting":     func(s *Settings, p *string) { s.Alias("a", "c"); s.String(p, "c", "X", "") },
		"of a secret's file": func(s *Settings, p *string) {
			s.Secret(p, "c", "")
			s.Alias("a", "c-file")
		},
		"by a secret's file": func(s *Settings, p *string) { s.Alias("a", "c-file"); s.Secret(p, "c", "") },
		"of nothing":         func(s *Settings, p *string) { s.Alias("c", "d") },
	} {
		t.Run(name, func(t *testing.T) {
			var a, b, c string
			s := &Settings{}
			s.String(&a, "a", "X", "")
			s.String(&b, "b", "X", "")
			defer func() {
				if recover() == nil {
					t.Error("went through")
				}
			}()
			declare(s, &c)
		})
	}
}
