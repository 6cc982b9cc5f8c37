package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// moduleWith returns a module with these files, of which the package in linked/inner is linked.
func moduleWith(t *testing.T, files map[string]string) *component {
	t.Helper()
	root := t.TempDir()
	files["linked/inner/code.go"] = ""
	for name, content := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return &component{name: "example.com/m/v2", version: "v2.1.0", root: root, packageDirs: []string{filepath.Join(root, "linked/inner")}}
}

func TestNoticesHaveTheTextsOfWhatIsLinked(t *testing.T) {
	t.Parallel()
	got, err := notices([]*component{moduleWith(t, map[string]string{
		"LICENSE.txt": "root terms", "NOTICE": "root notice", "linked/LICENSE_list": "nested terms", "unused/LICENSE": "unused terms", "license.go": "source text",
	})})
	if err != nil {
		t.Fatal(err)
	}
	for text, isWanted := range map[string]bool{
		"\nexample.com/m/v2 v2.1.0\n": true, "root terms": true, "root notice": true, "nested terms": true,
		"unused terms": false, "source text": false, "source code is available": false,
	} {
		if strings.Contains(got, text) != isWanted {
			t.Errorf("got\n%s\nwant %q in it: %v", got, text, isWanted)
		}
	}
}

func TestNoticesSayWhereTheSourceUnderTheMPLIs(t *testing.T) {
	t.Parallel()
	got, err := notices([]*component{moduleWith(t, map[string]string{"LICENSE": "Mozilla Public License, version 2.0"})})
	for _, want := range []string{"https://example.com/m,", "go mod download example.com/m/v2@v2.1.0"} {
		if !strings.Contains(got, want) || err != nil {
			t.Errorf("got %v and\n%s\nwant %q in it", err, got, want)
		}
	}
}

func TestModuleWithoutALicenceFails(t *testing.T) {
	t.Parallel()
	_, err := notices([]*component{moduleWith(t, map[string]string{"NOTICE": "root notice", "linked/LICENSE": "nested terms"})})
	if want := "example.com/m/v2 v2.1.0 has no licence file"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}
