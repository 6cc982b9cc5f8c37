package cli

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/invalid"
)

// checked is a program with settings whose values other settings contradict.
type checked struct {
	join  []string
	certs []string
	key   string
	log   string
	least int
}

func (c *checked) program() *Program {
	return &Program{Name: "p", Default: "serve", Commands: []Command{{
		Name: "serve", ConfigFile: true,
		Declare: func(s *Settings) Action {
			*c = checked{least: 1}
			s.List(&c.join, "join", "ADDR", "Others.")
			s.Paths(&c.certs, "certs", "Certificates.")
			s.Path(&c.key, "key", "A key.")
			s.Int(&c.least, "least", "COUNT", "The least.")
			s.String(&c.log, "log", "FILE", "A log.").Created()
			var secret string
			s.Secret(&secret, "token", "A token.")
			s.MarkReloadable("join", "least")
			return Action{
				Check: func() error {
					r := NewReport(s)
					seen := map[string]bool{}
					for i, j := range c.join {
						switch {
						case !strings.Contains(j, ":"):
							r.Add("join", invalid.Entry(i+1, errors.New(`"`+j+`": has no port`)))
						case seen[j]:
							r.Add("join", invalid.Entry(i+1, errors.New(`"`+j+`" is listed twice`)))
						}
						seen[j] = true
					}
					return r.Err()
				},
				Run: func(context.Context, Call) error { return nil },
			}
		},
	}}}
}

func (c *checked) check(t *testing.T, env map[string]string, file string) (status int, said string) {
	t.Helper()
	var out, errs strings.Builder
	status = c.program().Run(context.Background(), Call{
		Args: []string{"config", "--check", file}, Stdout: &out, Stderr: &errs,
		LookupEnv: func(name string) (string, bool) { v, ok := env[name]; return v, ok },
	})
	return status, errs.String()
}

// A mistake in a list is reported at the line of its entry, even if entries are equal.
func TestLinesOfEntries(t *testing.T) {
	file := write(t, "p.yaml", "join:\n  - a:1\n  - nowhere\n  - b:2\n  - a:1\n  - nowhere\n  - {x: 1}\n  - c:3, lost\nleast: 2\n")
	var c checked
	status, said := c.check(t, nil, file)
	if status != ExitFailed || !strings.Contains(said, file+":7: join: must be a single value") {
		t.Errorf("status %d: %s", status, said)
	}
	file = write(t, "p.yaml", "join:\n  - a:1\n  - nowhere\n  - b:2\n  - a:1\n  - nowhere\n  - c:3, lost\nleast: 2\n")
	status, said = c.check(t, nil, file)
	want := []string{
		file + `:3: join: "nowhere": has no port`, file + `:5: join: "a:1" is listed twice`,
		file + `:6: join: "nowhere": has no port`, file + `:7: join: "lost": has no port`,
	}
	if got := said[strings.Index(said, "mistakes:")+9:]; status != ExitFailed || !strings.HasPrefix(got, "\n  "+strings.Join(want, "\n  ")) {
		t.Errorf("status %d:\n%s", status, said)
	}
}

// What a Validate finds is reported under the program's names, at the line of its entry, and keeps
// its parts. An error about no setting is reported as it is.
func TestReportOfValidate(t *testing.T) {
	var s Settings
	var join []string
	var most int
	s.List(&join, "join", "ADDR", "Others.")
	s.Int(&most, "most", "COUNT", "The most.")
	file := write(t, "p.yaml", "join:\n- a\n- b\n- a\n- a\nmost: 3\n")
	if _, err := s.load(source{args: []string{"--config", file}, env: func(string) (string, bool) { return "", false }, file: true}); err != nil {
		t.Fatal(err)
	}
	r := NewReport(&s)
	var errs invalid.Errors
	errs.Add("most", os.ErrInvalid)
	errs.Add("Join", errors.Join(invalid.Entry(3, errors.New("is listed twice")), errors.New("is short")))
	errs.Join(errors.New("nothing to do"))
	names := map[string]string{"Join": "join"}
	r.All(errs.Err(), names)
	r.All(errs[1], names) // reported before
	want := strings.Join([]string{file + ":6: most: invalid argument", file + ":4: join: is listed twice", file + ":1: join: is short", "nothing to do"}, "\n")
	if said := r.Err().Error(); said != want {
		t.Errorf("said\n%s\nwant\n%s", said, want)
	}
	bad, ok := errors.AsType[*invalid.Error](invalid.Split(r.Err())[1])
	if !ok || bad.Setting != "join" || bad.Entry != 3 || !errors.Is(r.Err(), os.ErrInvalid) {
		t.Errorf("the parts are %+v", bad)
	}
}

// An unreadable file is reported at the line that names it.
func TestFilesThatAreNamed(t *testing.T) {
	dir := t.TempDir()
	good, empty := filepath.Join(dir, "good"), filepath.Join(dir, "empty")
	for path, text := range map[string]string{good: "x", empty: ""} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file := write(t, "p.yaml", "certs:\n- "+good+"\n- "+dir+"\n- "+empty+"\n- "+dir+"/missing\nkey: "+dir+"/none\n")
	var c checked
	status, said := c.check(t, map[string]string{"HALLEY_TOKEN_FILE": dir + "/secret"}, file)
	for _, want := range []string{
		file + ":3: certs: " + dir + " is not a regular file",
		file + ":5: certs: stat " + dir + "/missing", file + ":6: key: stat " + dir + "/none",
		"HALLEY_TOKEN_FILE: open " + dir + "/secret",
	} {
		if !strings.Contains(said, want) {
			t.Errorf("nothing is said of %q", want)
		}
	}
	if status != ExitFailed || strings.Contains(said, good) || strings.Contains(said, empty) || !strings.Contains(said, "4 mistakes") {
		t.Errorf("status %d: %s", status, said)
	}
	if status, said := c.check(t, nil, write(t, "p.yaml", "certs: "+good+"\nkey: "+good+"\n")); status != ExitDone {
		t.Errorf("status %d: %s", status, said)
	}
}

// A file to be created in a missing directory is reported at the line that names it.
func TestFilesThatAreMade(t *testing.T) {
	dir := t.TempDir()
	file := write(t, "p.yaml", "least: 2\nlog: here.log\n")
	for log, want := range map[string]string{
		"here.log": "", dir + "/new.log": "",
		dir + "/none/log": file + ":2: log: stat " + dir + "/none: ", file + "/log": file + ":2: log: " + file + " is not a directory",
	} {
		rewrite(t, file, "least: 2\nlog: "+log+"\n")
		var c checked
		status, said := c.check(t, nil, file)
		if status != map[bool]int{true: ExitDone, false: ExitFailed}[want == ""] || !strings.Contains(said, want) {
			t.Errorf("%s: status %d: %s", log, status, said)
		}
	}
}

// A reload reads the flags, the environment and the current file, and Changed lists the differences.
func TestReloadSettings(t *testing.T) {
	file := write(t, "p.yaml", "least: 2\njoin: [a:1]\n")
	token := write(t, "token", "one")
	var c checked
	p := c.program()
	cmd := &p.Commands[0]
	declare := cmd.Declare
	ran := false
	cmd.Declare = func(s *Settings) Action {
		a := declare(s)
		a.Run = func(_ context.Context, call Call) error {
			ran = true
			rewrite(t, file, "least: 3\njoin: [b:2, c:3]\n")
			rewrite(t, token, "two")
			var next *Settings
			var n checked
			read := func(s *Settings) Action {
				next = s
				return n.program().Commands[0].Declare(s)
			}
			if err := call.ReloadSettings(read); err != nil {
				t.Fatal(err)
			}
			if n.least != 7 || strings.Join(n.join, " ") != "b:2 c:3" || c.least != 7 || strings.Join(c.join, " ") != "a:1" {
				t.Errorf("read %+v, had %+v", n, c)
			}
			if reloadable, others := s.Changed(next); strings.Join(reloadable, " ") != "join" || strings.Join(others, " ") != "token" {
				t.Errorf("changed are %v, and with a restart %v; want join and token", reloadable, others)
			}
			rewrite(t, file, "join: [nowhere]\nnonsense: 1\n")
			if err := call.ReloadSettings(read); len(Mistakes(err)) != 2 || !strings.HasPrefix(Mistakes(err)[0], file+":1: join: ") {
				t.Errorf("%q", Mistakes(err))
			}
			return nil
		}
		return a
	}
	var errs strings.Builder
	env := map[string]string{"HALLEY_TOKEN_FILE": token}
	status := p.Run(context.Background(), Call{
		Args: []string{"--config", file, "--least", "7"}, Stdout: &errs, Stderr: &errs,
		LookupEnv: func(name string) (string, bool) { v, ok := env[name]; return v, ok },
	})
	if status != ExitDone || !ran {
		t.Errorf("status %d: %s", status, errs.String())
	}
}

func rewrite(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Once any setting is reloadable, the help and the example mark those that need a restart.
func TestWhatNeedsARestart(t *testing.T) {
	var c checked
	for _, args := range [][]string{{"serve", "--help"}, {"config", "--example"}} {
		var out strings.Builder
		c.program().Run(context.Background(), Call{Args: args, Stdout: &out, Stderr: &out, LookupEnv: func(string) (string, bool) { return "", false }})
		if n := strings.Count(out.String(), "Needs a restart."); n != 3+strings.Count(args[1], "example") { // certs, key, log; the example has the secret, too
			t.Errorf("%v: %d need a restart:\n%s", args, n, out.String())
		}
	}
}

// A misspelt flag is one mistake: the setting that it probably means is not reported as missing, too.
func TestMisspeltFlagIsOneMistake(t *testing.T) {
	var admin string
	p := &Program{Name: "p", Default: "ask", Commands: []Command{{
		Name: "ask", ConfigFile: true,
		Declare: func(s *Settings) Action {
			admin = ""
			s.String(&admin, "admin", "ADDR", "Whom to ask.")
			return Action{Check: func() error {
				r := NewReport(s)
				if admin == "" {
					r.Required("admin", "whom to ask")
				} else {
					r.Addr("admin", admin)
				}
				return r.Err()
			}}
		},
	}}}
	for args, want := range map[string]string{
		"--admn a:1":           "p ask: --admn: unknown flag; did you mean --admin?\n",
		"-admin a:1":           "p ask: -admin: unknown flag; did you mean --admin?\n",
		"-config p.yaml":       "p ask: -config: unknown flag; did you mean --config?\n",
		"-path --admin a:1":    "p ask: flags begin with two dashes\n",
		"--colour":             "p ask: 2 mistakes:\n  --colour: unknown flag\n  --admin is required: whom to ask\n",
		"--admn a:1 --admin a": "p ask: 2 mistakes:\n  --admn: unknown flag; did you mean --admin?\n  --admin: ",
	} {
		var out, errs strings.Builder
		status := p.Run(context.Background(), Call{
			Args: strings.Fields(args), Stdout: &out, Stderr: &errs,
			LookupEnv: func(string) (string, bool) { return "", false },
		})
		if status != ExitUsage || !strings.HasPrefix(errs.String(), want) {
			t.Errorf("%s: status %d, said %q, want %q", args, status, &errs, want)
		}
	}
}
