package tlsfiles

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// Each certificate and CA file is reloaded on its own. If one is broken, its previous contents stay in use.
func TestFilesAreReadAgain(t *testing.T) {
	authority, other, dir := tlstest.New(t), tlstest.New(t), t.TempDir()
	expires := time.Now().Add(time.Hour).Truncate(time.Second)
	certA, keyA := authority.Named(t, dir, "a", pkix.Name{CommonName: "a"}, expires, "a.example")
	certB, keyB := authority.Named(t, dir, "b", pkix.Name{CommonName: "b"}, expires, "b.example")
	set, err := LoadSet([]string{certA, certB}, []string{keyA, keyB})
	if err != nil {
		t.Fatal(err)
	}
	authorities, err := LoadAuthorities(authority.File)
	if err != nil {
		t.Fatal(err)
	}
	before := authorities.Pool()
	files := append(set.Files(), authorities.File())
	testenv.Run(t, func(t *testing.T) {
		go RunAll(t.Context(), files, zap.NewNop())
		authority.Named(t, dir, "a", pkix.Name{CommonName: "a"}, expires.Add(time.Hour), "a.example")
		newer, err := os.ReadFile(other.File)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(authority.File, newer, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(keyB, []byte("broken"), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2*Period + time.Second)
		synctest.Wait()
	})
	if got := set.pairs[0].expiresAt(); !got.Equal(expires.Add(time.Hour)) {
		t.Errorf("the first expires %v", got)
	}
	if got := set.pairs[1].expiresAt(); !got.Equal(expires) {
		t.Errorf("the broken one expires %v", got)
	}
	if authorities.Pool().Equal(before) {
		t.Error("the authorities are those of before")
	}
	want := strings.NewReplacer("FIRST", certA, "SECOND", certB, "THIRD", authority.File).Replace(`
		# HELP halley_tls_reloads_total Reloads of changed certificate and CA files, by result (ok, failed).
		# TYPE halley_tls_reloads_total counter
		halley_tls_reloads_total{file="FIRST",result="failed"} 0
		halley_tls_reloads_total{file="FIRST",result="ok"} 1
		halley_tls_reloads_total{file="SECOND",result="failed"} 1
		halley_tls_reloads_total{file="SECOND",result="ok"} 0
		halley_tls_reloads_total{file="THIRD",result="failed"} 0
		halley_tls_reloads_total{file="THIRD",result="ok"} 1
	`)
	if err := testutil.CollectAndCompare(FilesCollector(files), strings.NewReader(want), "halley_tls_reloads_total"); err != nil {
		t.Error(err)
	}
	if got := testutil.CollectAndCount(FilesCollector(append(files, files[0])), "halley_tls_certificate_expiry_timestamp_seconds"); got != 2 {
		t.Errorf("%d metrics of the expiry", got)
	}
}

func TestServerNegotiatesHTTP1(t *testing.T) {
	t.Parallel()
	authority := tlstest.New(t)
	set, err := Load(authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	for offer, want := range map[string]string{"http/1.0": "http/1.0", "h2 http/1.0 http/1.1": "http/1.1"} {
		cfg, err := Client(authority.File)
		if err != nil {
			t.Fatal(err)
		}
		cfg.ServerName, cfg.NextProtos = "localhost", strings.Fields(offer)
		near, far := net.Pipe()
		go tls.Server(far, set.Server()).Handshake()
		conn := tls.Client(near, cfg)
		if err := conn.Handshake(); err != nil || conn.ConnectionState().NegotiatedProtocol != want {
			t.Errorf("offered %s: %q, %v", offer, conn.ConnectionState().NegotiatedProtocol, err)
		}
		near.Close()
	}
}
