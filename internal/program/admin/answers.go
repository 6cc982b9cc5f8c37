package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/pprof"
	"net/url"
	"strconv"
	"strings"
	"time"
)

func writeJSON(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(value)
}

func serveQuery(w http.ResponseWriter, r *http.Request, query func(url.Values) (any, error)) {
	value, err := query(r.URL.Query())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	writeJSON(w, value)
}

// IntParam returns a parameter that must be an integer from 0 to most, or 0 if it is missing.
func IntParam(parameters url.Values, name string, most int) (int, error) {
	text := parameters.Get(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > most {
		return 0, fmt.Errorf("%s: %q is not an integer from 0 to %d", name, text, most)
	}
	return n, nil
}

// CheckParams returns an error for parameters with other names, which may be misspelt.
func CheckParams(parameters url.Values, names ...string) error {
	for name := range parameters {
		if !strings.Contains(" "+strings.Join(names, " ")+" ", " "+name+" ") {
			if len(names) == 0 {
				return fmt.Errorf("unknown parameter %q", name)
			}
			return fmt.Errorf("unknown parameter %q; use %s", name, strings.Join(names, " or "))
		}
	}
	return nil
}

const (
	profilePath = "/debug/pprof/"
	// maxProfile limits the duration of a profile, which is costly and keeps the caller waiting.
	maxProfile = 60 * time.Second
)

// addProfiles adds the profiles of net/http/pprof under their usual paths.
func (a *Admin) addProfiles() {
	a.addReadRoute(profilePath+"{$}", pprof.Index)
	a.addReadRoute(profilePath+"cmdline", pprof.Cmdline)
	a.addReadRoute(profilePath+"symbol", pprof.Symbol)
	a.addReadRoute(profilePath+"profile", withProfileDeadline(pprof.Profile))
	a.addReadRoute(profilePath+"trace", withProfileDeadline(pprof.Trace))
	for _, name := range []string{"allocs", "block", "goroutine", "heap", "mutex", "threadcreate"} {
		a.addReadRoute(profilePath+name, withProfileDeadline(pprof.Handler(name).ServeHTTP))
	}
}

// withProfileDeadline extends the deadline by the seconds that the request asks for, or by 30 s, the default of
// net/http/pprof.
func withProfileDeadline(profile http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		seconds, err := IntParam(r.URL.Query(), "seconds", int(maxProfile/time.Second))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if seconds == 0 {
			seconds = 30
		}
		setWriteTimeout(w, time.Duration(seconds)*time.Second+writeTimeout)
		profile(w, r)
	}
}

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
