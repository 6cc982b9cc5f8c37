package admin

import (
	"errors"
	"net/http"
)

// Action handles a request. Its result is returned as JSON, its error with the status of a [Failure], or 500.
type Action func(r *http.Request) (any, error)

// Failure is an error with an HTTP status.
type Failure struct {
	Status int
	Err    error
}

func (f *Failure) Error() string { return f.Err.Error() }
func (f *Failure) Unwrap() error { return f.Err }

func (a Action) serve(w http.ResponseWriter, r *http.Request) {
	value, err := a(r)
	if err == nil {
		writeJSON(w, value)
		return
	}
	status := http.StatusInternalServerError
	var failure *Failure
	if errors.As(err, &failure) {
		status = failure.Status
	}
	http.Error(w, err.Error(), status)
}
