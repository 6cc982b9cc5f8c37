// Package perimeter tells who can reach an address, and reads the keys that keep strangers out of the gossip. It has no
// state.
package perimeter

import (
	"crypto/sha1" //nolint:gosec // CometD before 4.0.5 encodes its secret with it.
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
)

// LoopbackSecret is the default secret of comets and stores that only this machine can reach. They must agree on it,
// also across releases.
const LoopbackSecret = "loopback"

// IsLoopbackDigest reports whether the oortSecret of a link's handshake stands for [LoopbackSecret]. It must know every
// encoding that package oort accepts.
func IsLoopbackDigest(digest string) bool {
	current := sha512.Sum512([]byte(LoopbackSecret))
	old := sha1.Sum([]byte(LoopbackSecret)) //nolint:gosec // See the import.
	return digest == base64.StdEncoding.EncodeToString(current[:]) || digest == base64.StdEncoding.EncodeToString(old[:])
}

// IsLoopback reports whether an address, HOST:PORT or a URL, can only be reached from this machine.
// Of all names, only localhost counts.
func IsLoopback(addr string) bool {
	host := addr
	if strings.Contains(addr, "://") {
		u, err := url.Parse(addr)
		if err != nil {
			return false
		}
		host = u.Hostname()
	} else if h, _, err := net.SplitHostPort(addr); err == nil {
		host = h
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}

// Unspecified reports whether an address stands for all interfaces.
func Unspecified(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip, _ := netip.ParseAddr(host)
	return err == nil && (host == "" || ip.IsUnspecified())
}

// ParseKeys reads gossip keys of 16, 24 or 32 bytes in base64 (either alphabet, with or without
// padding), separated by commas. The first is used to encrypt. The error identifies bad keys by
// their position and never contains them.
func ParseKeys(text string) ([][]byte, error) {
	var keys [][]byte
	var errs []error
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		if item == "" {
			continue
		}
		key, ok := decodeKey(item)
		switch {
		case !ok:
			errs = append(errs, fmt.Errorf("key %d is not base64", len(keys)+1))
		case len(key) != 16 && len(key) != 24 && len(key) != 32:
			errs = append(errs, fmt.Errorf("key %d has %d bytes, not 16, 24 or 32", len(keys)+1, len(key)))
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		errs = append(errs, errors.New("contains no key"))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return keys, nil
}

// decodeKey drops the decoder's error, which reveals parts of the key.
func decodeKey(text string) ([]byte, bool) {
	plain := strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimRight(text, "="))
	key, err := base64.RawStdEncoding.DecodeString(plain)
	return key, err == nil
}
