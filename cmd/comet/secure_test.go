package main

import (
	"slices"
	"testing"
)

func TestEachSecretIsAlsoTakenWithTheVariablesLineBreak(t *testing.T) {
	t.Parallel()
	for variable, want := range map[string][]string{
		"\ufeffa\r\n":   {"\ufeffa\r\n", "\ufeffa"},
		"old\n":         {"old\n"},
		"new,old\n":     {"new\n", "old\n", "new,old\n"},
		" new, old\r\n": {" new\r\n", " old\r\n", " new, old\r\n"},
	} {
		if got := untrimmedSecrets(variable); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", variable, got, want)
		}
	}
}
