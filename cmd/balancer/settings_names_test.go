package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/program/startup"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// Every setting is in package startup's lists, which keep the names of both programs consistent.
func TestNamesStandBesideThoseOfTheOtherProgram(t *testing.T) {
	read, listed := program().Variables(), startup.Balancer.Variables()
	for _, name := range read {
		if !slices.Contains(listed, name) {
			t.Errorf("%s is new: see what the comet calls the same thing, and list it in internal/program/startup/names.go", name)
		}
	}
	for _, name := range listed {
		if !slices.Contains(read, name) {
			t.Errorf("internal/program/startup/names.go lists %s, which is not read", name)
		}
	}
}

// A reload recognizes aliases: the same value under another name is no change, and a change is logged under the main name.
func TestReloadByOtherNames(t *testing.T) {
	t.Parallel()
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
			if status, _, said := runProgram(c.env, "config", "--check", file); (status != 0) != c.wrong || !strings.Contains(said, c.says) {
				t.Errorf("status %d, said %s", status, said)
			}
		})
	}
}
