package discovery

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// A file with something that is not understood is used, with a warning, and fails the check.
func TestNothingInTheFileIsSkippedSilently(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, comets, warning string }{
		{"---\n- {url: http://a, weight: 0x10, name: 1.10}\n---\n", "a:80 16 1.10;", ""},
		{"- {url: http://a, weight: 2.0, name: 007}\n", "a:80 2 007;", ""},
		{"- &a {url: http://a, weight: &w 3}\n- {url: http://b, weight: *w}\n", "a:80 3 ;b:80 3 ;", ""},
		{"- &a {weight: 3, url: http://a}\n- {<<: *a, url: http://b}\n", "a:80 3 ;b:80 3 ;", ""},
		{"- !!map {url: !!str http://a}\n", "a:80 1 ;", ""},
		{"- url: http://a\n  weight: 010\n", "a:80 10 ;", "line 2: the weight 010"},
		{"- http://a\n---\n- http://b\n", "a:80 1 ;", "line 3: only one YAML document"},
		{"http://a # first\rhttp://b\r", "a:80 1 ;", "line 1: a carriage return"},
	} {
		path := filepath.Join(t.TempDir(), "comets")
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		core, logged := observer.New(zap.WarnLevel)
		finder, err := New(Config{File: path, Entries: func() []Entry { return nil }, Changed: func() {}, Log: zap.New(core)})
		if err != nil {
			t.Errorf("%q: %v", c.text, err)
			continue
		}
		var comets, warnings string
		list, _ := finder.List()
		for _, comet := range list {
			comets += fmt.Sprintf("%s %d %s;", comet.Addr, comet.Weight, comet.Name)
		}
		for _, line := range logged.All() {
			warnings += fmt.Sprint(line.ContextMap()["error"])
		}
		if comets != c.comets || !strings.HasPrefix(warnings, c.warning) || (c.warning == "" && warnings != "") {
			t.Errorf("%q: comets %q, warnings %q", c.text, comets, warnings)
		}
		if err := CheckFile(path); (err != nil) != (c.warning != "") {
			t.Errorf("%q: the check says %v", c.text, err)
		}
	}
}
