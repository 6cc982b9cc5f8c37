// Package dn prints the distinguished names of certificates as OpenSSL does with -nameopt RFC2253, which is what
// applications know from nginx. Package pkix does not: it sorts the attributes and keeps only the last common name,
// so that different subjects look the same.
//
// The package has no state and starts nothing.
package dn

import (
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is a relative distinguished name. Package asn1 recognizes a set by the end of the type's name.
type attributeSET []attribute

// Format prints a name given in DER, such as the RawSubject of a certificate. The result is printable ASCII. If der is
// not a name, the result is # and its bytes in hexadecimal, which no name can be mistaken for.
func Format(der []byte) string {
	var name []attributeSET
	if rest, err := asn1.Unmarshal(der, &name); err != nil || len(rest) > 0 {
		return fmt.Sprintf("#%X", der)
	}
	var parts []string
	for _, set := range slices.Backward(name) {
		var attributes []string
		for _, a := range slices.Backward(set) {
			attributes = append(attributes, a.String())
		}
		if len(attributes) > 0 {
			parts = append(parts, strings.Join(attributes, "+"))
		}
	}
	return strings.Join(parts, ",")
}

// String prints the value in hexadecimal if it is not text, or if the attribute has no short name.
func (a attribute) String() string {
	oid := a.Type.String()
	name, known := shortNames[oid]
	if !known {
		return fmt.Sprintf("%s=#%X", oid, a.Value.FullBytes)
	}
	text, ok := toUTF8(a.Value)
	if !ok {
		return fmt.Sprintf("%s=#%X", name, a.Value.FullBytes)
	}
	return name + "=" + escape(text)
}

// toUTF8 converts the types of strings that package x509 accepts in a name.
func toUTF8(v asn1.RawValue) (text []byte, ok bool) {
	if v.Class != asn1.ClassUniversal || v.IsCompound {
		return nil, false
	}
	switch v.Tag {
	case asn1.TagUTF8String:
		return v.Bytes, true
	case asn1.TagPrintableString, asn1.TagIA5String, asn1.TagNumericString, asn1.TagT61String:
		for _, b := range v.Bytes {
			text = utf8.AppendRune(text, rune(b)) // in practice, T.61 means Latin-1
		}
		return text, true
	case asn1.TagBMPString:
		for unit := range slices.Chunk(v.Bytes, 2) {
			if len(unit) < 2 {
				return nil, false
			}
			text = utf8.AppendRune(text, rune(unit[0])<<8|rune(unit[1]))
		}
		return text, true
	}
	return nil, false
}

func escape(text []byte) string {
	var s strings.Builder
	for i, b := range text {
		first, last := i == 0, i == len(text)-1
		switch {
		case b < ' ' || b > '~':
			fmt.Fprintf(&s, `\%02X`, b)
			continue
		case strings.IndexByte(`,+"\<>;`, b) >= 0,
			b == ' ' && (first || last),
			b == '#' && first && !last: // OpenSSL leaves a lone # as it is
			s.WriteByte('\\')
		}
		s.WriteByte(b)
	}
	return s.String()
}
