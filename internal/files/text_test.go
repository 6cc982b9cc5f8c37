package files

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

// utf16Text is text as it stands in a file in UTF-16, without a mark.
func utf16Text(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

// utf32Text likewise.
func utf32Text(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, r := range text {
		b = order.AppendUint32(b, uint32(r))
	}
	return string(b)
}

const written = "# für Zürich – 東京 🚀\r\nname: a\r\nlisten: 127.0.0.1:0\r\n"

func TestTextsAsTheyAreSaved(t *testing.T) {
	const mark = "\ufeff"
	for name, data := range map[string]string{
		"UTF-8":                            written,
		"UTF-8, marked":                    mark + written,
		"UTF-16, little end first, marked": utf16Text(binary.LittleEndian, mark+written),
		"UTF-16, big end first, marked":    utf16Text(binary.BigEndian, mark+written),
	} {
		if got, err := Text([]byte(data)); err != nil || string(got) != written {
			t.Errorf("%s: Text is %q, %v", name, got, err)
		}
		if got := Decode([]byte(data)); string(got) != written {
			t.Errorf("%s: Decode is %q", name, got)
		}
	}
	for _, empty := range []string{"", mark, utf16Text(binary.LittleEndian, mark)} {
		if got, err := Text([]byte(empty)); err != nil || len(got) > 0 {
			t.Errorf("%q: %q, %v", empty, got, err)
		}
	}
}

func TestTextsThatAreRefused(t *testing.T) {
	for _, c := range []struct{ name, data, says string }{
		{"Windows-1252", "listen: :0\nname: Z\xfcrich\n", "line 2: is not UTF-8, but perhaps Windows-1252"},
		{"the same, marked as UTF-8", "\xef\xbb\xbfname: Z\xfcrich\n", "line 1: is not UTF-8"},
		{"within quotes a # begins no comment", "name: 'a #\xfc'\n", "line 1: is not UTF-8"},
		{"a line that a shell added", utf16Text(binary.LittleEndian, "\ufeffname: a\r\n") + "listen: :0\n", "line 2: is not valid UTF-16"},
		{"UTF-16 without a mark", utf16Text(binary.LittleEndian, written), "line 1: contains a zero byte"},
		{"UTF-32, little end first", utf32Text(binary.LittleEndian, "\ufeff"+written), "line 1: contains a zero byte"},
		{"UTF-32, big end first", utf32Text(binary.BigEndian, "\ufeff"+written), "line 1: contains a zero byte"},
		{"a zero byte", "name: a\nlisten: \x00\n", "line 2: contains a zero byte"},
	} {
		if got, err := Text([]byte(c.data)); err == nil || !strings.Contains(err.Error(), c.says) || !strings.HasSuffix(err.Error(), "save it as UTF-8") {
			t.Errorf("%s: %q, %v", c.name, got, err)
		}
	}
}

// Comments may be in any encoding, since only people read them.
func TestCommentsMayBeInAnyEncoding(t *testing.T) {
	const text = "# Z\xfcrich\nname: 'a' # \xfc\n"
	if got, err := Text([]byte(text)); err != nil || string(got) != text {
		t.Errorf("%q, %v", got, err)
	}
}

// A secret of random bytes is not converted, even if it begins with a byte order mark.
func TestBytesStayAsTheyAre(t *testing.T) {
	for _, begins := range []string{"", "\xff\xfe", "\xfe\xff", "\xef\xbb\xbf", "k\x00", "\x00k"} {
		changed := 0
		for i := range 10000 {
			random := sha256.Sum256([]byte{byte(i), byte(i >> 8)})
			secret := append([]byte(begins), random[:]...)
			if !bytes.Equal(Decode(secret), secret) || CheckSecret(secret) != nil {
				changed++
			}
		}
		if changed > 0 {
			t.Errorf("%d of 10000 that begin with %q were taken for texts", changed, begins)
		}
	}
}

func TestSecretWithManyZeroBytesIsRefused(t *testing.T) {
	t.Parallel()
	for secret, wantRefusal := range map[string]bool{
		utf16Text(binary.LittleEndian, "12345678"):          true,
		utf16Text(binary.BigEndian, "12345678"):             true,
		utf32Text(binary.LittleEndian, "\ufeff12345678"):    true,
		utf32Text(binary.BigEndian, "\ufeff12345678"):       true,
		strings.Repeat("ab\x00", 6):                         true,
		strings.Repeat("ab\x00", 6) + "c":                   false,
		strings.Repeat("\x00", 15):                          false,
		utf16Text(binary.LittleEndian, "\ufeff12345678abc"): false,
	} {
		if err := CheckSecret(Decode([]byte(secret))); (err != nil) != wantRefusal {
			t.Errorf("%q: got %v, want a refusal: %t", secret, err, wantRefusal)
		}
	}
}

// Only a secret has to be mostly ASCII to be converted.
func TestTextNeedNotBeASCII(t *testing.T) {
	t.Parallel()
	const text = "東京と京都"
	saved := []byte(utf16Text(binary.LittleEndian, "\ufeff"+text))
	if got, err := Text(saved); err != nil || string(got) != text {
		t.Errorf("Text is %q, %v; want %q", got, err, text)
	}
	if got := Decode(saved); !bytes.Equal(got, saved) {
		t.Errorf("Decode is %q, want %q", got, saved)
	}
}
