package cli

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// readAutoSecretFile reads a secret from the file that a variable such as HALLEY_OORT_SECRET_AUTO_FILE names, if it is set.
// A missing file is created first.
func readAutoSecretFile(variable string, lookup func(string) (string, bool)) (rawValue, error) {
	path, _ := lookup(variable)
	path = strings.TrimRight(path, "\r\n")
	if path == "" {
		return rawValue{}, nil
	}
	secret, err := readSecretFile(variable, path)
	if !errors.Is(err, fs.ErrNotExist) {
		return secret, err
	}
	if err := createSecretFile(path); err != nil {
		return rawValue{}, fmt.Errorf("%s: cannot create %s: %w", variable, path, err)
	}
	return readSecretFile(variable, path)
}

// createSecretFile writes a random secret that only this user can read, unless the file exists. Programs that start
// together get the same secret: the file is complete before it has its name, and a link never replaces a file.
func createSecretFile(path string) error {
	draft, err := os.CreateTemp(filepath.Dir(path), ".new-*")
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name())
	secret := make([]byte, 32) // in base64, this is also a valid key for gossip
	rand.Read(secret)
	_, err = fmt.Fprintln(draft, base64.StdEncoding.EncodeToString(secret))
	err = errors.Join(err, draft.Sync(), draft.Close())
	if err != nil {
		return err
	}
	err = os.Link(draft.Name(), path)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}
