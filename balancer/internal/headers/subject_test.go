package headers

import (
	"encoding/asn1"
	"strconv"
	"strings"
	"testing"
)

const (
	cn = "2.5.4.3"
	ou = "2.5.4.11"
	dc = "0.9.2342.19200300.100.1.25"
)

func typed(oid string, tag int, value string) attribute {
	a := attribute{Value: asn1.RawValue{Tag: tag, Bytes: []byte(value)}}
	for arc := range strings.SplitSeq(oid, ".") {
		n, _ := strconv.Atoi(arc)
		a.Type = append(a.Type, n)
	}
	return a
}

func text(oid, value string) attribute { return typed(oid, asn1.TagUTF8String, value) }

func encode(t *testing.T, name []attributeSET) []byte {
	t.Helper()
	der, err := asn1.Marshal(name)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

var subjects = map[string][]attributeSET{
	``:                              {},
	`CN=kim,CN=Users,DC=corp`:       {{text(dc, "corp")}, {text(cn, "Users")}, {text(cn, "kim")}},
	`CN=kim,CN=Guests,DC=corp`:      {{text(dc, "corp")}, {text(cn, "Guests")}, {text(cn, "kim")}},
	`OU=b,CN=kim,OU=a`:              {{text(ou, "a")}, {text(cn, "kim")}, {text(ou, "b")}},
	`OU=b+CN=a,DC=corp`:             {{text(dc, "corp")}, {text(cn, "a"), text(ou, "b")}},
	`CN=a,OU=b`:                     {{text(ou, "b")}, {}, {text(cn, "a")}},
	`CN=kim\,OU=a\+b\"\\\<\>\;=/#`:  {{text(cn, `kim,OU=a+b"\<>;=/#`)}},
	`CN=\  a \ ,CN=\#a,CN=#,CN=`:    {{text(cn, "")}, {text(cn, "#")}, {text(cn, "#a")}, {text(cn, "  a  ")}},
	`CN=a\0D\0Ab\00\7F`:             {{text(cn, "a\r\nb\x00\x7f")}},
	`CN=J\C3\BCrgen\F0\9F\98\80`:    {{text(cn, "Jürgen😀")}},
	`CN=J\C3\BC`:                    {{typed(cn, asn1.TagT61String, "J\xfc")}},
	`CN=\ \E6\97\A5\,\00`:           {{typed(cn, asn1.TagBMPString, "\x00 \x65\xe5\x00,\x00\x00")}},
	`1.3.6.1.4.1.99999.1=#0C02C3BC`: {{text("1.3.6.1.4.1.99999.1", "ü")}},
	`serialNumber=1 2,emailAddress=a@b,C=DE`: {
		{typed("2.5.4.6", asn1.TagPrintableString, "DE")},
		{typed("1.2.840.113549.1.9.1", asn1.TagIA5String, "a@b")},
		{typed("2.5.4.5", asn1.TagNumericString, "1 2")},
	},
}

func TestFormatSubject(t *testing.T) {
	t.Parallel()
	for want, name := range subjects {
		if got := FormatSubject(encode(t, name)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if got := FormatSubject([]byte("\x30\x05CN")); got != "#3005434E" {
		t.Errorf("not a name: %s", got)
	}
}
