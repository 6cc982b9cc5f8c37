package tlsfiles

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/files"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

func textOf(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.pem")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestChainIsServedWholeOrItsMistakeIsNamed(t *testing.T) {
	t.Parallel()
	authority, later := tlstest.New(t), time.Now().Add(time.Hour)
	leafFile, keyFile := authority.Pair(t, t.TempDir(), later)
	oldFile, oldKeyFile := authority.Pair(t, t.TempDir(), time.Now().Add(-time.Minute))
	leaf, key, root, old := textOf(t, leafFile), textOf(t, keyFile), textOf(t, authority.File), textOf(t, oldFile)
	otherFile, _ := authority.Pair(t, t.TempDir(), later)
	for _, c := range []struct {
		cert, key string
		length    int // 0: refused
		said      string
	}{
		{strings.TrimSpace(leaf) + root, key, 2, ""},
		{leaf + "\ufeff" + root + key, leaf + "\ufeff" + key, 2, ""},
		{old, textOf(t, oldKeyFile), 1, "line 1: the certificate expired on"},
		{leaf + textOf(t, otherFile) + root, key, 3, "wrong order"},
		{leaf + strings.ReplaceAll(root, "CERTIFICATE", "PKCS7"), key, 1, "PKCS7 is not supported"},
		{leaf + root[:200], key, 0, "cut short"},
		{root + leaf, key, 0, "wrong order"},
		{leaf, strings.ReplaceAll(key, "PRIVATE", "ENCRYPTED PRIVATE"), 0, "passphrase"},
		{leaf, strings.Replace(key, "\n", "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n", 1), 0, "passphrase"},
		{"\x30\x82\x00\x01\x02", key, 0, "convert it to PEM"},
	} {
		certs, keys := []string{fileWith(t, c.cert)}, []string{fileWith(t, c.key)}
		length := 0
		set, err := LoadSet(certs, keys)
		if err == nil {
			served, _ := set.Certificate(&tls.ClientHelloInfo{})
			length, err = len(served.Certificate), SetWarnings(certs, keys)
		}
		if length != c.length || (err == nil) != (c.said == "") || (err != nil && !strings.Contains(err.Error(), c.said)) {
			t.Errorf("%d certificates, %v; want %d, %q", length, err, c.length, c.said)
		}
	}
}

func TestAuthoritiesAreReadWhole(t *testing.T) {
	t.Parallel()
	a, b := textOf(t, tlstest.New(t).File), textOf(t, tlstest.New(t).File)
	const unreadable = "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n"
	want, err := LoadAuthorities(fileWith(t, a+b))
	if err != nil {
		t.Fatal(err)
	}
	path := fileWith(t, unreadable+strings.TrimSpace(a)+b)
	if got, err := LoadAuthorities(path); err != nil || !got.Pool().Equal(want.Pool()) {
		t.Errorf("not both are trusted: %v", err)
	}
	if err := AuthoritiesWarnings(path); err == nil || !strings.Contains(err.Error(), "line 1: the certificate cannot be read") {
		t.Errorf("warnings: %v", err)
	}
	if _, err := LoadAuthorities(fileWith(t, a+b[:200])); err == nil {
		t.Error("a file that is cut short is taken")
	}
}

func TestBestCertificateIsServed(t *testing.T) {
	t.Parallel()
	authority := tlstest.New(t)
	var certs, keys []string
	add := func(name string, lasts time.Duration, host string) {
		cert, key := authority.Named(t, t.TempDir(), name, pkix.Name{CommonName: name}, time.Now().Add(lasts), host)
		certs, keys = append(certs, cert), append(keys, key)
	}
	add("first", time.Hour, "first.test")
	add("old wildcard", -time.Minute, "*.example")
	add("wildcard", time.Hour, "*.example")
	add("old a", -time.Minute, "a.example")
	add("a", time.Hour, "A.example")
	add("another a", time.Hour, "a.example")
	add("old b", -time.Minute, "b.example")
	add("old c", -time.Minute, "c.test")
	set, err := LoadSet(certs, keys)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"a.example": "a", "b.example": "wildcard", "c.test": "old c", "d.test": "first", "": "first"} {
		cert, _ := set.Certificate(&tls.ClientHelloInfo{ServerName: name, SupportedVersions: []uint16{tls.VersionTLS13}})
		if got := cert.Leaf.Subject.CommonName; got != want {
			t.Errorf("%q gets %q, want %q", name, got, want)
		}
	}
}

func TestExpiryIsLoggedOnceAndNoRenewalBringsItAbout(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		authority, dir := tlstest.New(t), t.TempDir()
		set, err := Load(authority.Pair(t, dir, time.Now().Add(time.Minute)))
		if err != nil {
			t.Fatal(err)
		}
		first, _ := set.Certificate(nil)
		core, logged := observer.New(zap.WarnLevel)
		go RunAll(t.Context(), set.Files(), zap.New(core))
		time.Sleep(2 * time.Minute)
		if lines := logged.TakeAll(); len(lines) != 1 || !strings.Contains(lines[0].ContextMap()["error"].(string), "expired") {
			t.Errorf("logged %v", lines)
		}

		authority.Pair(t, dir, time.Now().Add(time.Hour))
		time.Sleep(3 * Period)
		second, _ := set.Certificate(nil)
		authority.Pair(t, dir, time.Now().Add(-time.Minute))
		time.Sleep(3 * Period)
		third, _ := set.Certificate(nil)
		if bytes.Equal(first.Certificate[0], second.Certificate[0]) || third != second {
			t.Error("the valid certificate is not the one in use")
		}
		if lines := logged.All(); len(lines) != 1 || !strings.Contains(lines[0].ContextMap()["error"].(string), "new certificate expired") {
			t.Errorf("logged %v", lines)
		}
	})
}

func TestCertificateThatIsNotValidYetIsWarnedAbout(t *testing.T) {
	t.Parallel()
	begins := time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)
	cert := &x509.Certificate{NotBefore: begins, NotAfter: begins.Add(time.Hour)}
	c := chain{bundle: &bundle{certs: []*x509.Certificate{cert}, blocks: make([]files.PEMBlock, 1)}}
	const want = "is not valid before 2030-01-01T00:00:00Z"
	if got := c.warnings(begins.Add(-time.Second)); len(got) != 1 || !strings.Contains(got[0].Error(), want) {
		t.Errorf("got the warnings %v, want one that says %q", got, want)
	}
}
