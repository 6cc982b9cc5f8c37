package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/halleycomet/halley/internal/files"
)

// Ports are the addresses that a program is bound to. The port file has them as lines
//
//	listen=127.0.0.1:8080
//	tls-listen=127.0.0.1:8443
//	admin=127.0.0.1:9090
//	gossip=127.0.0.1:7946
//
// in this order, without those that are not in use.
type Ports struct {
	Listen, TLSListen, Admin, Gossip string
}

// WriteFile creates the file with a rename, so that readers never see a part of it.
func (p Ports) WriteFile(path string) error {
	if err := files.Replace(path, p.fileContent(), files.ReplaceOptions{Mode: 0o644, SkipsSync: true}); err != nil {
		return portFileError(path, err)
	}
	return nil
}

// CheckPortFile reports why a port file could not be written. It leaves an existing one alone.
func CheckPortFile(path string) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return portFileError(path, errIrregular)
	}
	if err := files.CheckReplaceable(path); err != nil {
		return portFileError(path, err)
	}
	return nil
}

var errIrregular = errors.New("not a regular file")

// portFileError names the requested file instead of the temporary one.
func portFileError(path string, err error) error {
	var at *fs.PathError
	var from *os.LinkError
	switch {
	case errors.As(err, &at):
		err = at.Err
	case errors.As(err, &from):
		err = from.Err
	}
	return fmt.Errorf("port file %s: %w", path, err)
}

// RemovePorts removes the port file of a previous process, so that nobody uses its addresses. A
// missing file is not an error.
func RemovePorts(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && !info.Mode().IsRegular():
		err = errIrregular
	case err == nil:
		err = os.Remove(path)
	}
	if err != nil {
		return portFileError(path, err)
	}
	return nil
}

func (p Ports) fileContent() []byte {
	var b bytes.Buffer
	for _, line := range []struct{ name, addr string }{{"listen", p.Listen}, {"tls-listen", p.TLSListen}, {"admin", p.Admin}, {"gossip", p.Gossip}} {
		if line.addr != "" {
			fmt.Fprintf(&b, "%s=%s\n", line.name, line.addr)
		}
	}
	return b.Bytes()
}

// ReadPorts reads a port file. If it does not exist, the error is fs.ErrNotExist.
func ReadPorts(path string) (Ports, error) {
	data, err := files.ReadBytes(path)
	if err != nil {
		return Ports{}, portFileError(path, err)
	}
	var p Ports
	for line := range strings.Lines(string(data)) {
		name, addr, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch name {
		case "listen":
			p.Listen = addr
		case "tls-listen":
			p.TLSListen = addr
		case "admin":
			p.Admin = addr
		case "gossip":
			p.Gossip = addr
		default:
			return Ports{}, fmt.Errorf("port file %s: unknown line %q", path, name)
		}
	}
	return p, nil
}
