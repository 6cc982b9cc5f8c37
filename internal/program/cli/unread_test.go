package cli

import (
	"context"
	"strings"
	"testing"
)

func TestMisspeltVariables(t *testing.T) {
	for _, c := range []struct {
		environ string
		args    string
		want    string // stderr
	}{
		{"HALLEY_LISTEN=a HALLEY_OORT_SECRET_FILE= HALLEY_CONFIG= PATH=/bin HALLEY_WHATEVER=1 HALLEY_LISTN=", "", ""},
		{"HALLEY_PORT=8080 HALLEY_ADMIN_PORT=9090 HALLEY_IMAGE=x HALLEY_VERSION=1", "", ""}, // the compose file's own
		{"HALLEY_LISTN=hunter2", "", "balancer serve: warning: unknown variable HALLEY_LISTN; did you mean HALLEY_LISTEN?\n"},
		{"HALLEY_LISTN=hunter2", "demo", "balancer demo: warning: unknown variable HALLEY_LISTN; did you mean HALLEY_LISTEN?\n"},
		{"HALLEY_OORT_SECRETS=hunter2", "", "balancer serve: warning: unknown variable HALLEY_OORT_SECRETS; did you mean HALLEY_OORT_SECRET?\n"},
		{"HALLEY_CONFG=x", "--help", ""},
		{"LISTN=x", "", ""},
	} {
		var f fixture
		var out, errs strings.Builder
		status := f.program().Run(context.Background(), Call{
			Args: strings.Fields(c.args), Environ: strings.Fields(c.environ),
			LookupEnv: func(string) (string, bool) { return "", false },
			Stdout:    &out, Stderr: &errs,
		})
		if status != ExitDone || errs.String() != c.want {
			t.Errorf("%s: status %d, said %q, want %q", c.environ, status, &errs, c.want)
		}
	}
}

// The sister's variables get one warning from the default command and from config --check, and none from the others.
func TestVariablesOfTheSister(t *testing.T) {
	const all = "HALLEY_TOKENS=hunter2 HALLEY_LISTEN=a HALLEY_MOSS=1 HALLEY_WHATEVER=1 HALLEY_SPEED= HALLEY_LISTN=x"
	const misspelt = "warning: unknown variable HALLEY_LISTN; did you mean HALLEY_LISTEN?\n"
	for args, want := range map[string]string{
		"":                 "balancer serve: " + misspelt + "balancer serve: warning: balancer ignores these settings of comet: HALLEY_MOSS, HALLEY_TOKENS\n",
		"demo":             "balancer demo: " + misspelt,
		"config --example": "balancer config: " + misspelt + "balancer config: warning: balancer ignores these settings of comet: HALLEY_MOSS, HALLEY_TOKENS\n",
	} {
		var f fixture
		p := f.program()
		// MOSS is nearly MOST, which the program reads.
		p.Sister = Sister{Name: "comet", Variables: []string{"HALLEY_MOSS", "HALLEY_SPEED", "HALLEY_TOKENS", "HALLEY_LISTEN"}}
		var out, errs strings.Builder
		status := p.Run(context.Background(), Call{
			Args: strings.Fields(args), Environ: strings.Fields(all), LookupEnv: func(string) (string, bool) { return "", false },
			Stdout: &out, Stderr: &errs,
		})
		if status != ExitDone || errs.String() != want {
			t.Errorf("%s: status %d, said %q, want %q", args, status, &errs, want)
		}
	}
}
