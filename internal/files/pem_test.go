package files

import (
	"bytes"
	"encoding/asn1"
	"encoding/pem"
	"strings"
	"testing"
)

var (
	content, _ = asn1.Marshal([][]byte{bytes.Repeat([]byte("halley"), 50)})
	block      = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: content})) // 9 lines
)

func prefixed(prefix string) string {
	return prefix + strings.ReplaceAll(strings.TrimSpace(block), "\n", "\n"+prefix) + "\n"
}

func TestAllBlocksAreRead(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"plain":           block + block,
		"glued":           strings.TrimSpace(block) + strings.TrimSpace(block),
		"marks":           "\ufeff" + strings.TrimSpace(block) + "\ufeff" + block,
		"CRLF and CR":     strings.ReplaceAll(block, "\n", "\r\n") + strings.ReplaceAll(block, "\n", "\r"),
		"indented":        block + prefixed("  "),
		"in one line":     strings.ReplaceAll(block+block, "\n", " "),
		"text in between": "Bag Attributes\n  subject=CN = Z\xfcrich\n" + block + "---\n=====\n" + block + "---\n",
		"commented out":   block + prefixed("# ") + block,
		"a C string":      block + block + "\x00",
	} {
		blocks, err := ParsePEM([]byte(text))
		if err != nil || len(blocks) != 2 || !bytes.Equal(blocks[0].Bytes, content) || !bytes.Equal(blocks[1].Bytes, content) {
			t.Errorf("%s: %d blocks, %v", name, len(blocks), err)
		}
	}
}

func TestDamageIsNamed(t *testing.T) {
	t.Parallel()
	lines := strings.SplitAfter(block, "\n")
	for _, c := range []struct{ second, want string }{
		{block[:200], "line 10: the PEM block CERTIFICATE is cut short"},
		{block[:200] + block, "line 10: the PEM block CERTIFICATE is cut short"},
		{strings.Replace(block, "END CERTIFICATE", "END PUBLIC KEY", 1), "line 10: the PEM block CERTIFICATE is cut short"},
		{block[200:], "END CERTIFICATE has no BEGIN line"},
		{"#" + block, "line 11: the BEGIN or END line"},
		{"off " + block, "line 10: there is other text in front of BEGIN"},
		{strings.ReplaceAll(block, "-----", "—–"), "line 10: the BEGIN or END line"},
		{strings.Join(lines[1:8], ""), "line 10: the BEGIN or END line"},
		{strings.Replace(block, lines[3], "", 1), "lines are missing"},
		{strings.ReplaceAll(block, "\n", `\n`), "not valid base64"},
		{strings.Join(strings.Split(block, ""), "\x00"), "UTF-16"},
	} {
		if _, err := ParsePEM([]byte(block + c.second)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v, want %q", c.second, err, c.want)
		}
	}
}

func TestEveryCutIsNoticed(t *testing.T) {
	t.Parallel()
	for n := 1; n < len(block)-1; n++ {
		if _, err := ParsePEM([]byte(block + block[:n])); err == nil {
			t.Errorf("no error after %d bytes", n)
		}
	}
}

// Whatever package pem finds in a file is found here too, unless the file is refused.
func FuzzParsePEM(f *testing.F) {
	f.Add([]byte(block + "text\n" + block))
	f.Add([]byte("-----BEGIN EC PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nAAAA\n-----END EC PRIVATE KEY-----"))
	f.Fuzz(func(t *testing.T, data []byte) {
		blocks, err := ParsePEM(data)
		if first, _ := pem.Decode(data); err == nil && first != nil && len(blocks) == 0 {
			t.Errorf("the block %q is skipped", first.Type)
		}
	})
}
