//go:build e2e

package headers

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/asn1"
	"math/big"
	"os/exec"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// One long subject has all those above, every attribute that has a name, and every character of Latin-1 in each
// position and encoding.
func TestFormatSubjectAgreesWithOpenSSL(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "openssl")
	var name []attributeSET
	for _, some := range subjects {
		name = append(name, some...)
	}
	for oid := range attributeNames {
		name = append(name, attributeSET{text(oid, "x")})
	}
	for c := range 256 {
		for _, form := range []string{"?", "?a", "a?a", "a?"} {
			latin := strings.ReplaceAll(form, "?", string([]byte{byte(c)}))
			var wide []byte
			for _, b := range []byte(latin) {
				wide = append(wide, 0, b)
			}
			name = append(name, attributeSET{
				text(cn, strings.ReplaceAll(form, "?", string(rune(c)))),
				typed(cn, asn1.TagT61String, latin), typed(ou, asn1.TagBMPString, string(wide)),
			})
		}
	}
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), RawSubject: encode(t, name)}
	der, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	openssl := exec.CommandContext(t.Context(), "openssl", "x509", "-inform", "DER", "-noout", "-subject", "-nameopt", "RFC2253")
	openssl.Stdin = bytes.NewReader(der)
	out, err := openssl.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	got, want := "subject="+FormatSubject(template.RawSubject)+"\n", string(out)
	if got != want {
		i := 0
		for i < min(len(got), len(want)) && got[i] == want[i] {
			i++
		}
		i = max(0, i-20)
		t.Errorf("got …%.60s, OpenSSL prints …%.60s", got[i:], want[i:])
	}
}
