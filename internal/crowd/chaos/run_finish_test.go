package chaos

import "testing"

func TestReportHidesTheCredentialsOfItsURL(t *testing.T) {
	t.Parallel()
	r := newLoneClient(t, Kind{}, nil).run
	r.cfg.URL = "http://kim:sesame@a/cometd?access_token=sesame&v=1"
	if got := r.newReport().URL; got != "http://kim:xxxxx@a/cometd?access_token=xxxxx&v=xxxxx" {
		t.Error(got)
	}
}

func TestBottleneck(t *testing.T) {
	for name, c := range map[string]struct {
		tool Tool
		want string
	}{
		"well":              {Tool{CPUShare: 0.5, Lag: Times{P99: 5, Max: 300}}, ""},
		"all processors":    {Tool{CPUShare: 0.93}, "this tool alone used 93% of this machine's CPU time in its busiest second"},
		"behind its clock":  {Tool{Lag: Times{P99: 80, Max: 300}}, "this tool itself was often late, by up to 300 ms"},
		"nothing was known": {Tool{}, ""},
	} {
		c.tool.detectBottleneck()
		if c.tool.Bottleneck != c.want {
			t.Errorf("%s: %q", name, c.tool.Bottleneck)
		}
	}
}
