package cli

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestDeclaredDefaultsAndRules(t *testing.T) {
	t.Parallel()
	var s Settings
	var wait time.Duration
	var rise, bits, rate int
	var mode string
	s.Duration(&wait, "wait", "Text.").Default(time.Second).Check(Between(0, time.Minute))
	s.Int(&rise, "rise", "CHECKS", "Text.").Default(1).Check(Positive)
	s.Int(&bits, "bits", "BITS", "Text.").Default(32).Check(Between(1, 32))
	s.Int(&rate, "rate", "PER SECOND", "Text.").Check(NotNegative)
	Enum(&s, &mode, "mode", []string{"on", "off"}, "Text.").Default("off")
	if err := s.Validate(); err != nil || wait != time.Second {
		t.Errorf("with the defaults, wait is %v and the error %v; want 1s and none", wait, err)
	}
	if got, want := s.mustFind("wait").helpText(), "Text. Default: 1s."; got != want {
		t.Errorf("the help is %q, want %q", got, want)
	}

	wait, rise, bits, rate, mode = time.Hour, 0, 0, -1, "maybe"
	want := []string{
		"wait: 1h0m0s is not between 0 and 1m0s", "rise: 0 is not positive", "bits: 0 is not between 1 and 32",
		"rate: -1 is negative", `mode: "maybe" is not one of on, off`,
	}
	if got := Mistakes(s.Validate()); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
