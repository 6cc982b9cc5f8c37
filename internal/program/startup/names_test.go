package startup

import (
	"slices"
	"strings"
	"testing"
)

// apart says why settings whose names look alike are two: what is right for one program
// would be wrong for the other.
var apart = map[[2]string]string{
	{"comets", "oort"}:                "whom clients are brought to, by names and with weights; with whom a comet has links, by exact URLs",
	{"comets-file", "oort"}:           "likewise",
	{"drain-time", "drain-timeout"}:   "has to exceed the time for which polls are held; has to end before the process is killed",
	{"max-body", "max-message-size"}:  "a guard before any server; an option of CometD that other limits of a comet have to follow",
	{"queue-time", "max-queue"}:       "how long requests wait for a comet; how many messages wait for a client",
	{"queue-time", "max-queue-bytes"}: "likewise",
	{"stop-time", "shutdown-timeout"}: "over which WebSockets are closed one by one; within which sockets take what is queued",
}

// meaning normalizes a name: it drops the words for kind and unit, and maps synonyms to one word.
func meaning(name string) string {
	same := map[string]string{
		"certificate": "cert", "authority": "ca", "authorities": "ca", "comets": "comet", "oort": "comet", "peer": "comet",
		"stop": "shutdown", "body": "message", "messages": "message", "conns": "connections", "bind": "listen", "address": "listen",
	}
	var words []string
	for word := range strings.SplitSeq(name, "-") {
		if other, ok := same[word]; ok {
			word = other
		}
		switch word {
		case "file", "files", "max", "min", "time", "timeout", "interval", "period", "size", "bytes", "rate":
			continue
		}
		words = append(words, word)
	}
	slices.Sort(words)
	return strings.Join(slices.Compact(words), " ")
}

// One thing has one name in both programs.
func TestOneThingHasOneName(t *testing.T) {
	told := make(map[[2]string]bool)
	for _, b := range namesOnlyOf(Balancer, Comet) {
		for _, c := range namesOnlyOf(Comet, Balancer) {
			pair := [2]string{b, c}
			if about := meaning(b); about == "" || about != meaning(c) {
				continue
			}
			told[pair] = true
			if apart[pair] == "" {
				t.Errorf("a balancer has %s, a comet %s: if they are one thing, give them one name; else say in apart why they are two", b, c)
			}
		}
	}
	for pair := range apart {
		if !told[pair] {
			t.Errorf("%s and %s need not be told apart", pair[0], pair[1])
		}
	}
}

// namesOnlyOf returns the names of the settings and secrets that a program has, and the other one lacks.
func namesOnlyOf(program, other Program) (names []string) {
	own, theirs := program.Sister(), other.Sister()
	for _, variable := range slices.Concat(own.Variables, own.Secrets) {
		isShared := slices.Contains(theirs.Variables, variable) || slices.Contains(theirs.Secrets, variable)
		namesSecretsFile := slices.Contains(own.Secrets, variable) && strings.HasSuffix(variable, "_FILE")
		if !isShared && !namesSecretsFile {
			names = append(names, strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(variable, "HALLEY_")), "_", "-"))
		}
	}
	return names
}

// A balancer often shares a file of keys with the comets, and must not warn about those.
func TestSisterListsItsSecretsApart(t *testing.T) {
	sister := Comet.Sister()
	for _, name := range []string{"HALLEY_OORT_SECRET", "HALLEY_API_TOKEN_FILE"} {
		if isSecret, isSetting := slices.Contains(sister.Secrets, name), slices.Contains(sister.Variables, name); !isSecret || isSetting {
			t.Errorf("%s is among the secrets: %v, and among the settings: %v; want true and false", name, isSecret, isSetting)
		}
	}
}
