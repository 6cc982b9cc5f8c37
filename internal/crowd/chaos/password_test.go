package chaos

import "testing"

func TestReportHidesThePassword(t *testing.T) {
	t.Parallel()
	r := newLoneClient(t, Kind{}, nil).run
	r.cfg.URL = "http://kim:sesame@a/cometd"
	if got := r.newReport().URL; got != "http://kim:xxxxx@a/cometd" {
		t.Error(got)
	}
}
