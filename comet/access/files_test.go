package access

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestSecondDocumentOfRulesGrantsNothingAndIsReported(t *testing.T) {
	t.Parallel()
	core, logged := observer.New(zap.WarnLevel)
	cfg := DefaultConfig()
	cfg.Log = zap.New(core)
	cfg.RulesFile = file(t, "rules.yaml", []byte(
		"rules: [{channel: /a, allow: [publish], who: anyone}]\n---\nrules: [{channel: /b, allow: [publish], who: anyone}]\n"))
	policy, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if rules := policy.rules.Load(); rules.Decide(Publish, "/a", nil) != Granted || rules.Decide(Publish, "/b", nil) != NoRule {
		t.Error("not exactly the first document is in force")
	}
	if err := cfg.Warnings(); err == nil || !strings.Contains(err.Error(), "rules.yaml: line 3: only one YAML document") || logged.Len() != 1 {
		t.Errorf("warnings: %v; logged: %v", err, logged.All())
	}
}

func TestKeyFileIsReadWholeOrRefused(t *testing.T) {
	t.Parallel()
	keys, err := readPEM(slices.Concat(bytes.TrimSpace(edPublic), ecPublic, []byte("\ufeff"), rsaPublic))
	if len(keys) != 3 {
		t.Errorf("joined files: %d keys, %v", len(keys), err)
	}
	if _, err := readPEM(slices.Concat(edPublic, rsaPublic[:100])); err == nil || !strings.Contains(err.Error(), "cut short") {
		t.Errorf("a key that is cut short: %v", err)
	}
}
