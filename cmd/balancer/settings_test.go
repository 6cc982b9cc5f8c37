package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// Every mistake in a file is reported with its line: invalid values, unknown keys, contradictions and missing files. A list
// entry is reported at its own line.
func TestCheckTellsAllWithLines(t *testing.T) {
	file := filepath.Join(t.TempDir(), "halley.yaml")
	text := `comets:
- http://10.0.0.1:8080
- 10.0.0.2
- http://10.0.0.1:8080
trusted-proxies: [10.0.0.0/8, 10.0.0.0/99,
  here]
origins:
- https://a.example
- nonsense
check-timeout: soon
max-body: 3 apples
max-bdoy: 5
place: ip
keys: [cookie, nose]
retry-max: 1s
fall: 0
handshake-rate: -1
max-conns: 5
max-conns-per-ip: 6
tls-listen: 127.0.0.1:0
tls-cert:
- /nowhere/cert.pem
tls-key: /nowhere/key.pem
admin: 127.0.0.1
browser-cookie-partitioned: true
ip-prefix4: 33
fall: 3
admin-token: x
join: [127.0.0.1:1]
rise: [1]
access-log: /nowhere/access.log
handover-socket: /nowhere/socket
port-file: /nowhere/ports
`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	status, _, said := runProgram(t, nil, "config", "--check", file)
	if status != cli.ExitFailed {
		t.Errorf("status %d", status)
	}
	want := []string{
		"3: comets: ", "4: comets: ", "5: trusted-proxies: ", "6: trusted-proxies: ", "9: origins: ", "10: check-timeout: ",
		"11: max-body: ", "12: max-bdoy: unknown setting; did you mean max-body?", "13: place: ", "14: keys: ", "15: retry-max: ",
		"16: fall: ", "17: handshake-rate: ", "19: max-conns-per-ip: ", "22: tls-cert: ", "23: tls-key: ", "24: admin: ",
		"25: browser-cookie-partitioned: ", "26: ip-prefix4: ", "27: fall: was already set in line 16", "28: admin-token: secrets cannot",
		"29: join: ", "30: rise: ", "31: access-log: stat /nowhere", "32: handover-socket: ", "33: port-file: ",
	}
	var told []string
	for line := range strings.Lines(said) {
		line = strings.TrimSpace(line)
		if rest, ok := strings.CutPrefix(line, file+":"); ok {
			told = append(told, rest)
		} else if strings.HasPrefix(line, "--") {
			t.Errorf("without a line: %s", line)
		}
	}
	for _, w := range want {
		i := slices.IndexFunc(told, func(line string) bool { return strings.HasPrefix(line, w) })
		if i < 0 {
			t.Errorf("nothing is said of line %s", w)
			continue
		}
		told = slices.Delete(told, i, i+1)
	}
	if len(told) > 0 || t.Failed() {
		t.Errorf("left over %q of\n%s", told, said)
	}
}

// FuzzConfig reads any file as a configuration. Whatever is in it, the check ends with
// status 0 or 1, and each mistake stands on one line, which begins with a line of the
// file, or names a setting that is missing from it.
func FuzzConfig(f *testing.F) {
	_, example, _ := runProgram(f, nil, "config", "--example")
	for _, seed := range []string{
		"", example, "comets: [http://a:1]\n", "comets:\n- http://a:1 weight=3\n- b\n- srv://_x._tcp.y\n", "max-body: 2MiB\nkeys: cookie\n",
		"a: b: c", "- 1\n- 2\n", "{listen: ':1', fall: -1}", "x: &a [*a]\n", "path: |\n  /x\n  y\n", "\"a\\nb\": 1\n", "--- 1\n---\n2\n", "? [a]\n: b\n", "!!binary x: 1\n",
		"timeout: !!int 3\n", "<<: {a: 1}\n", "name: Z\xfcrich\n", "\xff\xfea\x00", "check-timeout: .inf\nretry-max: 1s\n", "tls-cert: [a\\u0000b]\n", "comets: ['', ',', ' ']\n",
	} {
		f.Add([]byte(seed))
	}
	f.Add([]byte("x: 1\nretry-max: 1\n"))
	f.Add([]byte("comets: [http://a:1]\nhsts: 31536000\n"))
	file := filepath.Join(f.TempDir(), "halley.yaml")
	warning := regexp.MustCompile(`(?m)^balancer config: warning: .*\n`)
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(file, data, 0o600); err != nil {
			t.Fatal(err)
		}
		status, out, said := runProgram(t, nil, "config", "--check", file)
		said = warning.ReplaceAllString(said, "")
		if status == cli.ExitDone {
			if said != "" || out == "" {
				t.Errorf("no mistakes, and said %q", said)
			}
			return
		}
		if status != cli.ExitFailed {
			t.Fatalf("status %d: %s", status, said)
		}
		lines := 1 + strings.Count(string(data), "\n") + strings.Count(string(data), "\r")
		body := strings.TrimSuffix(said, "\n")
		if first, rest, many := strings.Cut(body, "\n"); many {
			if !strings.HasSuffix(first, "mistakes:") {
				t.Errorf("begins with %q:\n%s", first, said)
			}
			body = rest
		} else {
			body = strings.TrimPrefix(strings.TrimPrefix(body, "balancer: "), file+": ")
		}
		for _, line := range strings.Split(body, "\n") {
			line = strings.TrimSpace(line)
			rest, inFile := strings.CutPrefix(line, file+":")
			if !inFile {
				if name, _, _ := strings.Cut(line, ": "); !slices.Contains([]string{
					"comets", "place", "keys", "proxy-protocol", "tls-cert", "tls-key", "tls-listen", "HALLEY_ADMIN_TOKEN", "HALLEY_CLUSTER_KEY",
				}, strings.TrimSuffix(strings.TrimPrefix(name, "--"), " is required")) {
					t.Errorf("without a line: %q of\n%s", line, said)
				}
				continue
			}
			number, _, _ := strings.Cut(rest, ":")
			if n, err := strconv.Atoi(number); err != nil || n < 1 || n > lines {
				t.Errorf("line %q of %d: %q", number, lines, line)
			}
		}
	})
}

// All mistakes are reported at once, each with the name and source of its setting.
func TestMistakes(t *testing.T) {
	c := start(t, map[string]string{"HALLEY_KEYS": "cookie,nose", "HALLEY_CLUSTER_KEY": "c2hvcnQ="},
		"--listen", "nowhere", "--place", "moon", "--gossip", "10.0.0.1:7946", "--join", "x", "--admin", "0.0.0.0:9", "--nonsense", "--fall", "0", "--browser-cookie-same-site", "None")
	if got := c.wait(t); got != cli.ExitUsage {
		t.Errorf("status %d", got)
	}
	for _, want := range []string{"--listen", "--place", "--nonsense", "HALLEY_KEYS", "HALLEY_CLUSTER_KEY"} {
		if !strings.Contains(c.stderr.String(), want) {
			t.Errorf("nothing is said of %s:\n%s", want, c.stderr.String())
		}
	}
	c = start(t, nil, "--gossip", "10.0.0.1:7946", "--join", "x", "--admin", "0.0.0.0:9", "--fall", "0", "--browser-cookie-same-site", "None")
	if got := c.wait(t); got != cli.ExitUsage {
		t.Errorf("status %d", got)
	}
	for _, want := range []string{"--join", "--fall", "--browser-cookie-same-site", "HALLEY_CLUSTER_KEY", "HALLEY_ADMIN_TOKEN"} {
		if !strings.Contains(c.stderr.String(), want) {
			t.Errorf("nothing is said of %s:\n%s", want, c.stderr.String())
		}
	}
	c = start(t, nil, "--listen", "127.0.0.1:0", "--join", "127.0.0.1:1")
	if got := c.wait(t); got != cli.ExitUsage || (!strings.Contains(c.stderr.String(), "--comets") && !strings.Contains(c.stderr.String(), "comets:")) ||
		!strings.Contains(c.stderr.String(), "no effect without --gossip") {
		t.Errorf("no comets: status %d\n%s", got, c.stderr.String())
	}
}

func TestCheckLooksIntoTheOtherFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert, key := tlstest.New(t).Pair(t, dir, time.Now().Add(-time.Minute))
	list, settings := filepath.Join(dir, "comets.yaml"), filepath.Join(dir, "halley.yaml")
	for path, text := range map[string]string{
		list:     "- http://127.0.0.1:1\n---\n- http://127.0.0.1:2\n",
		settings: fmt.Sprintf("comets-file: %q\ntls-cert: %q\ntls-key: %q\nhsts: 31536000\n", list, cert, key),
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	status, _, said := runProgram(t, nil, "config", "--check", settings)
	for _, want := range []string{"2 mistakes", "comets.yaml: line 3: only one YAML document", "certificate expired", "write 365d"} {
		if status != cli.ExitFailed || !strings.Contains(said, want) {
			t.Errorf("status %d, no %q in: %s", status, want, said)
		}
	}
}

// A mistake in an entry of a list is reported at the line of that entry, whatever its message
// says and however often the same text is in the list.
func TestLinesOfListEntries(t *testing.T) {
	authority, dir := tlstest.New(t), t.TempDir()
	cert, key := authority.Pair(t, dir, time.Now().Add(time.Hour))
	broken := filepath.Join(dir, "broken.pem")
	if err := os.WriteFile(broken, []byte("nothing"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, file, want string }{
		{"a cause that ends in twice", "comets:\n- http://a:1 backup backup\n- http://b:1\n- http://a:1 backup backup\n", "2 comets, 4 comets"},
		{"listed three times", "comets:\n- http://a:1\n- http://a:1\n- http://b:1\n- http://a:1\n", "3 comets, 5 comets"},
		{"a bad entry after the same text in another list", "comets: [http://a:1]\norigins:\n- nonsense\n- https://a.example\n- nonsense\n", "3 origins, 5 origins"},
		{"a file that is missing twice", "comets: [http://a:1]\ntls-cert:\n- /nowhere\n- " + cert + "\n- /nowhere\ntls-key: [" + key + ", " + key + ", " + key + "]\n", "3 tls-cert, 5 tls-cert"},
		{"a certificate that cannot be used", "comets: [http://a:1]\ntls-cert:\n- " + cert + "\n- " + broken + "\ntls-key: [" + key + ", " + key + "]\n", "4 tls-cert"},
		{"a word that is no key", "comets: [http://a:1]\nkeys:\n- nose\n- ip\n- nose\n", "3 keys, 5 keys"},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "halley.yaml")
			if err := os.WriteFile(file, []byte(c.file), 0o600); err != nil {
				t.Fatal(err)
			}
			_, _, said := runProgram(t, nil, "config", "--check", file)
			var got []string
			for _, part := range strings.Split(said, file+":")[1:] {
				if line, rest, ok := strings.Cut(part, ": "); ok && !strings.HasPrefix(part, " ") {
					setting, _, _ := strings.Cut(rest, ":")
					got = append(got, line+" "+setting)
				}
			}
			if strings.Join(got, ", ") != c.want {
				t.Errorf("mistakes at %q, want %s:\n%s", got, c.want, said)
			}
		})
	}
}

// The example file is valid, both as it is and with every key uncommented.
func TestExampleIsRight(t *testing.T) {
	_, example, _ := runProgram(t, nil, "config", "--example")
	for _, text := range []string{example, regexp.MustCompile(`(?m)^#([a-z])`).ReplaceAllString(example, "$1")} {
		path := filepath.Join(t.TempDir(), "halley.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if status, _, said := runProgram(t, nil, "config", "--check", path); status != 0 {
			t.Errorf("status %d: %s\n%s", status, said, text)
		}
	}
	if got, want := regexp.MustCompile(`(?m)^#?name:.*`).FindString(example), "#name: node-1"; got != want {
		t.Errorf("got %q, want %q instead of this machine's name", got, want)
	}
}

// A balancer starts with the example file on any machine.
func TestExampleStarts(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		_, example, _ := runProgram(t, nil, "config", "--example")
		dir := t.TempDir()
		path, list, ports := filepath.Join(dir, "halley.yaml"), filepath.Join(dir, "comets"), filepath.Join(dir, "ports")
		for file, text := range map[string]string{path: example, list: fakeComet(t) + "\n"} {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c := start(t, nil, "--config", path, "--listen", "127.0.0.1:0", "--comets-file", list, "--port-file", ports)
		got := awaitPorts(t, c, ports)
		await(t, "it answers", func() bool { return status(t, "http://"+got.Listen+"/page") == http.StatusOK })
		if status := c.end(t); status != cli.ExitDone {
			t.Errorf("status %d", status)
		}
		if said := c.stderr.String(); !strings.Contains(said, `"comets_file":"`+list+`"`) {
			t.Errorf("listening does not tell of the file: %s", said)
		}
	})
}

// A reload recognizes aliases: the same value under another name is no change, and a change is logged under the main name.
func TestReloadByOtherNames(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		authority, comets := tlstest.New(t), "comets: ["+fakeComet(t)+"]\n"
		cert, key := authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
		s := serve(t, comets+"tls-cert-file: "+cert+"\ntlsKeyFile: "+key+"\n")
		s.write(comets + "tls-cert: " + cert + "\ntls-key-file: [" + key + "]\n")
		s.reloads("unchanged", "1")
		s.write(comets + "tls-cert-file: " + cert + "\ntls-key: " + key + "\noort-ca-file: " + authority.File + "\n")
		s.reloads("applied", "1")
		if said := s.stderr.String(); !strings.Contains(said, `"need_restart":["comet-ca"]`) {
			t.Errorf("said %s", said)
		}
		s.write(comets + "tls-cert-file: " + cert + "\ntls-key: " + key + "\ntls-key-file: " + cert + "\n")
		s.reloads("failed", "1")
		if said := s.stderr.String(); !strings.Contains(said, ":3: tls-key, "+s.file+":4: tls-key-file: are the same setting") {
			t.Errorf("said %s", said)
		}
	})
}

// The comets' variables in a shared environment do not affect a balancer, even if they name missing files.
func TestVariablesOfComets(t *testing.T) {
	authority := tlstest.New(t)
	cert, key := authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	const cas = "HALLEY_OORT_CA_FILE: ignored, since the CAs seem to be the comets'"
	for _, c := range []struct {
		name, file string
		env        map[string]string
		wrong      bool
		says       string
	}{
		{"a plain balancer", "", map[string]string{"HALLEY_TLS_CERT_FILE": "/nowhere", "HALLEY_TLS_KEY_FILE": "/nowhere"}, false, "HALLEY_TLS_CERT_FILE, HALLEY_TLS_KEY_FILE: ignored, since the certificate seems to be the comets'"},
		{"an edge", "tls-listen: :8443", map[string]string{"HALLEY_TLS_CERT_FILE": "/nowhere", "HALLEY_TLS_KEY_FILE": key}, true, "HALLEY_TLS_CERT_FILE: stat /nowhere"},
		{"an edge with its own", "tls-listen: :8443\ntls-cert: " + cert + "\ntls-key: " + key, map[string]string{"HALLEY_TLS_CERT_FILE": "/nowhere", "HALLEY_TLS_KEY_FILE": "/nowhere"}, false, "tls-cert\n"},
		{"its own name", "", map[string]string{"HALLEY_TLS_CERT": "/nowhere", "HALLEY_TLS_KEY": key}, true, "HALLEY_TLS_CERT: stat /nowhere"},
		{"authorities", "", map[string]string{"HALLEY_OORT_CA_FILE": "/nowhere"}, false, cas},
		{"authorities where none are asked", "comet-insecure: true", map[string]string{"HALLEY_OORT_CA_FILE": authority.File}, false, cas},
		{"authorities beside the certificate", "tls-listen: :8443", map[string]string{"HALLEY_TLS_CERT_FILE": cert, "HALLEY_TLS_KEY_FILE": key, "HALLEY_OORT_CA_FILE": "/nowhere"}, true, "HALLEY_OORT_CA_FILE: stat /nowhere"},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "halley.yaml")
			if err := os.WriteFile(file, []byte("comets: [http://127.0.0.1:1]\n"+c.file+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			if status, _, said := runProgram(t, c.env, "config", "--check", file); (status != 0) != c.wrong || !strings.Contains(said, c.says) {
				t.Errorf("status %d, said %s", status, said)
			}
		})
	}
}

// The unit for systemd restarts the balancer after any failure but a usage error.
func TestMissingCometsFileIsNoUsageError(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		list, settings := filepath.Join(dir, "comets.txt"), filepath.Join(dir, "halley.yaml")
		if err := os.WriteFile(settings, fmt.Appendf(nil, "listen: 127.0.0.1:0\ncomets-file: %q\n", list), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"--config", settings}, {"config", "--check", settings}} {
			c := start(t, nil, args...)
			if got := c.wait(t); got != cli.ExitFailed || !strings.Contains(c.stderr.String(), list) {
				t.Errorf("%q: got the status %d and %q, want %d and the file's name", args, got, c.stderr.String(), cli.ExitFailed)
			}
		}
	})
}

func TestCheckExplainsHowToWriteAServer(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const form = `not a mapping; write a server as "http://host:8080 name=a weight=2"; only comets-file takes mappings`
	for settings, want := range map[string]string{
		"comets:\n  - url: http://a:8080\n    weight: 2\n":                    form,
		"comets: [http://a:8080]\nrebalance-after: 300\n":                     "write 5m for 5 minutes",
		"comets-file: " + write("bad.yaml", "-\u00a0http://a:8080\n") + "\n":  "2 mistakes",
		"comets: {url: http://a:8080}\n":                                      form,
		"comets: [http://host:8080 name=a weight=2]\n":                        "no mistakes",
		"comets-file: " + write("list.yaml", "-\u00a0http://a:8080\n") + "\n": "line 1: contains a no-break space",
	} {
		if _, out, said := runProgram(t, nil, "config", "--check", write("halley.yaml", settings)); !strings.Contains(out+said, want) {
			t.Errorf("%q: got %q, want %q", settings, out+said, want)
		}
	}
}

func TestCommandsWarnBeforeAProxySeesTheAdminToken(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		proxy := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })).URL
		for token, want := range map[string]int{"secret": 1, "": 0} {
			_, _, said := runProgram(t, map[string]string{"HTTP_PROXY": proxy, "HALLEY_ADMIN_TOKEN": token}, "status", "--admin", "balancer.example:9090")
			if strings.Count(said, "add balancer.example to NO_PROXY") != want || !strings.Contains(said, "418") {
				t.Errorf("with the token %q: got %q, want %d warnings and the proxy's response", token, said, want)
			}
		}
	})
}

func TestCheckWarnsOfAPlainPortBesideClientCertificates(t *testing.T) {
	t.Parallel()
	authority := tlstest.New(t)
	cert, key := authority.Pair(t, t.TempDir(), time.Now().AddDate(1, 0, 0))
	const twoPorts = "tls-listen: 127.0.0.1:8443\n"
	clientCA := fmt.Sprintf("tls-client-ca: %q\n", authority.File)
	for more, isRefused := range map[string]bool{
		clientCA + twoPorts:                                true,
		clientCA + twoPorts + "redirect-https: 443\n":      false,
		clientCA + twoPorts + "tls-client-cert: request\n": false,
		clientCA + twoPorts + "listen: ''\n":               false,
		clientCA:                                           false,
		twoPorts:                                           false,
	} {
		settings := filepath.Join(t.TempDir(), "halley.yaml")
		text := fmt.Sprintf("comets: [http://127.0.0.1:1]\ntls-cert: %q\ntls-key: %q\n%s", cert, key, more)
		if err := os.WriteFile(settings, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		status, _, said := runProgram(t, nil, "config", "--check", settings)
		if (status != 0) != isRefused || strings.Contains(said, "does not protect the plain port") != isRefused {
			t.Errorf("%q: status %d and %q, want a refusal: %v", more, status, said, isRefused)
		}
	}
}
