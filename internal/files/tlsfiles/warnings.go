package tlsfiles

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/invalid"
)

// SetWarnings returns what [RunAll] would warn of in these certificates, as [invalid.Entry] errors. Files that cannot
// be used at all are left to [Check].
func SetWarnings(certFiles, keyFiles []string) error {
	var errs []error
	for i := range min(len(certFiles), len(keyFiles)) {
		if p, err := loadPair(certFiles[i], keyFiles[i]); err == nil {
			for _, w := range p.watchedFile().namedWarnings() {
				errs = append(errs, invalid.Entry(i+1, w))
			}
		}
	}
	return errors.Join(errs...)
}

// AuthoritiesWarnings returns what [RunAll] would warn of in a file of authorities, if the file can be used.
func AuthoritiesWarnings(file string) error {
	var errs []error
	if a, err := LoadAuthorities(file); err == nil {
		errs = a.File().namedWarnings()
	}
	return errors.Join(errs...)
}

func (f *File) namedWarnings() (all []error) {
	for _, w := range f.warnings(time.Now()) {
		all = append(all, fmt.Errorf("%s: %w", f.name, w))
	}
	return all
}

// logWarnings logs each warning once, until ctx ends. It looks again and again, because a certificate expires without
// any change to its file.
func (f *File) logWarnings(ctx context.Context, log *zap.Logger) {
	tick := time.NewTicker(Period)
	defer tick.Stop()
	var logged map[string]bool
	for {
		current := make(map[string]bool)
		for _, w := range f.namedWarnings() {
			current[w.Error()] = true
			if !logged[w.Error()] {
				log.Warn("certificate file loaded with warnings", zap.Error(w))
			}
		}
		logged = current
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
