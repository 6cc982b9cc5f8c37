package invalid

import "errors"

// Doubt marks err as a finding about a value that may be intended. It is only ever a warning, also for config --check,
// which fails on other warnings.
func Doubt(err error) error { return doubt{err} }

// IsDoubt reports whether err is or wraps the result of [Doubt].
func IsDoubt(err error) bool {
	_, is := errors.AsType[doubt](err)
	return is
}

type doubt struct{ error }

func (d doubt) Unwrap() error { return d.error }
