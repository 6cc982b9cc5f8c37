// Package invalid has the error for a setting with a bad value. It carries the setting, the
// entry of a list and the cause, so that a program can add where the value came from: a flag,
// a variable, or a line of a file.
//
// A Validate collects all its complaints in an [Errors]:
//
//	var errs invalid.Errors
//	if c.Fall <= 0 {
//		errs.Addf("fall", "%d is not positive", c.Fall)
//	}
//	return errs.Err()
//
// Callers find the parts with errors.As. Nothing here is shared between goroutines.
package invalid

import (
	"errors"
	"fmt"
)

// Error is one bad value.
type Error struct {
	Setting string // name of the setting; empty if only the caller knows it
	Entry   int    // which entry of a list, counted from 1; 0 for the whole setting
	Err     error  // the cause
}

func (e *Error) Error() string {
	if e.Setting == "" {
		return e.Err.Error()
	}
	return e.Setting + ": " + e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// Entry returns an error for entry i of a list, counted from 1. It returns nil if err is nil.
func Entry(i int, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Entry: i, Err: err}
}

// Errors collects bad values.
type Errors []error

// Of splits joined errors into one Error each for the setting. Errors made by [Entry] keep their entry
// number.
func Of(setting string, err error) []*Error {
	var all []*Error
	for _, one := range Split(err) {
		bad := &Error{Setting: setting, Err: one}
		if inner, ok := one.(*Error); ok { //nolint:errorlint // a wrapped Error is part of the cause
			bad.Entry, bad.Err = inner.Entry, inner.Err
		}
		all = append(all, bad)
	}
	return all
}

// Add adds what is wrong with a setting, as [Of] returns it. A nil err adds nothing.
func (e *Errors) Add(setting string, err error) {
	for _, bad := range Of(setting, err) {
		*e = append(*e, bad)
	}
}

// Addf is like Add with a formatted cause.
func (e *Errors) Addf(setting, format string, args ...any) {
	e.Add(setting, fmt.Errorf(format, args...))
}

// Each checks the entries of a list one by one.
func (e *Errors) Each(setting string, list []string, check func(entry string) error) {
	for i, entry := range list {
		e.Add(setting, Entry(i+1, check(entry)))
	}
}

// Join adds the errors of another Validate as they are.
func (e *Errors) Join(err error) { *e = append(*e, Split(err)...) }

// Err returns all errors joined, or nil if there are none.
func (e Errors) Err() error { return errors.Join(e...) }

// Split returns the errors that errors.Join has joined, however deep, or err alone.
func Split(err error) []error {
	if err == nil {
		return nil
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []error{err}
	}
	var all []error
	for _, one := range joined.Unwrap() {
		all = append(all, Split(one)...)
	}
	return all
}
