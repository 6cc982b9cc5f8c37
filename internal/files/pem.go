package files

import (
	"encoding/asn1"
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
)

// PEMBlock is one block of a file.
type PEMBlock struct {
	Type      string // as in the BEGIN line: CERTIFICATE
	Bytes     []byte
	Line      int  // of BEGIN, counted from 1
	Encrypted bool // with a passphrase
}

// IsPrivateKey reports whether the block holds a private key in any form.
func (b PEMBlock) IsPrivateKey() bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") }

var (
	pemMarker = regexp.MustCompile(`-----(BEGIN|END) ([A-Z0-9][A-Z0-9 #.]{0,63})-----`)
	// brokenBlock matches what is left of a block whose markers are damaged or gone. In base64, certificates begin with MI.
	brokenBlock   = regexp.MustCompile(`---(BEGIN|END)|\p{Pd} ?(BEGIN|END) [A-Z ]*(CERTIFICATE|KEY)|^MI[A-Za-z0-9+/]{58}`)
	pemNormalizer = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n")
)

// ParsePEM returns the blocks in data. A text without any is not an error.
func ParsePEM(data []byte) ([]PEMBlock, error) {
	text := strings.TrimSuffix(pemNormalizer.Replace(string(data)), "\x00") // some programs write the end of a C string
	var p pemParser
	for line := range strings.Lines(text) {
		p.line++
		if err := p.readLine(line); err != nil {
			return nil, err
		}
	}
	if p.open != nil {
		return nil, p.blockError("is cut short: its END line is missing")
	}
	if last := text[strings.LastIndexByte(text, '\n')+1:]; last != "" && strings.HasPrefix("-----BEGIN", last) {
		return nil, fmt.Errorf("line %d: the file is cut short at the beginning of a PEM block", p.line)
	}
	return p.blocks, nil
}

type pemParser struct {
	line   int
	blocks []PEMBlock
	open   *PEMBlock       // between BEGIN and END
	body   strings.Builder // of open, in base64
}

func (p *pemParser) readLine(line string) error {
	for {
		line = strings.TrimSpace(line)
		if p.open == nil && strings.HasPrefix(line, "#") {
			return nil
		}
		at := pemMarker.FindStringSubmatchIndex(line)
		if at == nil {
			return p.readText(line)
		}
		if err := p.readText(line[:at[0]]); err != nil {
			return err
		}
		begins, kind := line[at[2]:at[3]] == "BEGIN", line[at[4]:at[5]]
		switch {
		case p.open != nil && (begins || kind != p.open.Type):
			return p.blockError("is cut short: its END line is missing")
		case begins && at[0] > 0:
			return fmt.Errorf("line %d: there is other text in front of BEGIN %s", p.line, kind)
		case begins:
			p.open = &PEMBlock{Type: kind, Line: p.line, Encrypted: strings.HasPrefix(kind, "ENCRYPTED ")}
		case p.open == nil:
			return fmt.Errorf("line %d: END %s has no BEGIN line", p.line, kind)
		default:
			if err := p.finishBlock(); err != nil {
				return err
			}
		}
		line = line[at[1]:]
	}
}

// readText reads a part of a line that has no marker.
func (p *pemParser) readText(text string) error {
	switch {
	case p.open == nil && strings.ContainsRune(text, 0):
		return fmt.Errorf("line %d: contains binary data, such as DER, PKCS #12 (PFX) or UTF-16; convert it to PEM, and save it as UTF-8", p.line)
	case p.open == nil && brokenBlock.MatchString(text):
		return fmt.Errorf("line %d: the BEGIN or END line of a PEM block is damaged or missing", p.line)
	case p.open == nil:
	case p.body.Len() == 0 && strings.Contains(text, ":"): // a header
		p.open.Encrypted = p.open.Encrypted || (strings.HasPrefix(text, "Proc-Type:") && strings.Contains(text, "ENCRYPTED"))
	default:
		for word := range strings.FieldsSeq(text) {
			p.body.WriteString(word)
		}
	}
	return nil
}

// finishBlock decodes the open block.
func (p *pemParser) finishBlock() (err error) {
	p.open.Bytes, err = base64.StdEncoding.DecodeString(p.body.String())
	if err != nil {
		return p.blockError("is damaged: it is not valid base64")
	}
	if p.open.Type == "CERTIFICATE" {
		// Without one of its lines a block is still valid base64, but shorter than its content says.
		if rest, err := asn1.Unmarshal(p.open.Bytes, new(asn1.RawValue)); err != nil || len(rest) > 0 {
			return p.blockError("is damaged: lines are missing or repeated")
		}
	}
	p.blocks, p.open = append(p.blocks, *p.open), nil
	p.body.Reset()
	return nil
}

func (p *pemParser) blockError(how string) error {
	return fmt.Errorf("line %d: the PEM block %s %s", p.open.Line, p.open.Type, how)
}
