package access

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

// randomRule draws a valid rule from so few parts that rules often overlap.
func randomRule(rng *rand.Rand) Rule {
	parts := []string{"a", "a", "b", "{sub}", "{sub|hex}", "{rooms}", "{https://x/org}"}
	var r Rule
	for range rng.IntN(3) {
		r.Channel += "/" + pick(rng, parts...)
	}
	r.Channel += "/" + pick(rng, pick(rng, parts...), "*", "**") + pick(rng, "", "", "", "/")
	r.Claims = pick(rng, nil, nil, []Condition{{Name: "role", Equals: "editor"}})
	if len(r.Claims) == 0 && !strings.Contains(r.Channel, "{") {
		r.Who = pick(rng, Anyone, Authenticated, Anonymous)
	}
	ops := pick(rng, []Operation{Subscribe}, []Operation{Publish}, []Operation{Subscribe, Publish})
	if rng.IntN(4) == 0 {
		r.Ask = ops
	} else {
		r.Allow = append(ops, pick(rng, nil, nil, []Operation{Create})...)
	}
	if slices.Contains(ops, Publish) {
		r.Sender = r.Who != Anonymous && rng.IntN(2) == 0
		r.Limit = pick(rng, Limit{}, Limit{Messages: 1, Per: time.Second})
	}
	return r
}

func randomRequest(rng *rand.Rand) (op Operation, channel string, claims Claims) {
	for range 1 + rng.IntN(4) {
		channel += "/" + pick(rng, "a", "a", "a", "b", "61", "c", "*", "**", "")
	}
	claims = Claims{
		"sub": pick(rng, "a", "b", "x|y"), "rooms": pick[any](rng, nil, []any{"a", "c"}, []any{"b", "é"}),
		"role": pick(rng, "editor", "reader"), "https://x/org": pick[any](rng, nil, "a", 1.5),
	}
	return pick(rng, operations...), channel, pick(rng, claims, claims, nil)
}

// scan is what rules say about a request, found by trying each rule in turn.
type scan struct {
	reason            Reason
	covering          []int
	refusal, unusable string
}

func scanRules(r *Rules, op Operation, channel string, claims Claims) scan {
	found := scan{reason: NoRule}
	note := func(first *string, i int, why string) {
		if *first == "" && why != "" {
			*first = fmt.Sprintf("rule %d (%s): %s", i+1, r.rules[i].Channel, why)
		}
	}
	for i, rule := range r.rules {
		why := rule.decide(op, channel, claims)
		if slices.Index(reasons, why) > slices.Index(reasons, found.reason) {
			found.reason = why
		}
		if why != NoRule {
			found.covering = append(found.covering, i)
		}
		if why == NoClaim {
			note(&found.refusal, i, rule.explainRefusal(channel, claims))
		}
		for _, s := range rule.segments {
			if s.claim != "" && allConditionsHold(rule.Claims, claims) {
				note(&found.unusable, i, s.explainUnusableClaim(claims))
			}
		}
	}
	if op == Create && !r.creates {
		found.reason = Granted
	}
	return found
}

// scanPairs returns a part of each warning that a comparison of all pairs calls for, in their order.
func scanPairs(rules []Rule) []string {
	var encodings, limits []string
	for i, rule := range rules {
		if j := slices.IndexFunc(rules, func(other Rule) bool { return mixesClaimEncodings(rule.segments, other.segments) }); j >= 0 {
			encodings = append(encodings, fmt.Sprintf("rule %d: channel: %q has the same prefix as %q in rule %d,", i+1, rule.Channel, rules[j].Channel, j+1))
		}
		j := slices.IndexFunc(rules, func(other Rule) bool { return other.Limit == Limit{} && other.liftsLimitOf(&rule) })
		if rule.Limit != (Limit{}) && j >= 0 {
			limits = append(limits, fmt.Sprintf("rule %d: limit: never applies, because rule %d ", i+1, j+1))
		}
	}
	return append(encodings, limits...)
}

func TestIndexAgreesWithAScan(t *testing.T) {
	t.Parallel()
	seen := map[Reason]bool{}
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		list := make([]Rule, 1+rng.IntN(25))
		for i := range list {
			list[i] = randomRule(rng)
		}
		r, err := NewRules(list)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		begins := func(got error, want string) bool { return strings.HasPrefix(got.Error(), want) }
		if want := scanPairs(r.rules); !slices.EqualFunc(r.warnings, want, begins) {
			t.Fatalf("seed %d: got the warnings %q, want %q", seed, r.warnings, want)
		}
		for range 50 {
			op, channel, claims := randomRequest(rng)
			// Limits and senders depend on the covering rules and their order.
			isOther := func(i int) bool { return r.rules[i].decide(op, channel, claims) == NoRule }
			got := scan{
				reason: r.Decide(op, channel, claims), covering: slices.DeleteFunc(r.index.findInOrder(channel), isOther),
				refusal: r.explainRefusal(op, channel, claims), unusable: r.explainUnusableClaim(claims),
			}
			if want := scanRules(r, op, channel, claims); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("seed %d: %s %s with %v:\ngot  %+v\nwant %+v", seed, op, channel, claims, got, want)
			}
			seen[got.reason] = true
		}
	}
	if len(seen) != len(reasons) {
		t.Errorf("the requests met only the reasons %v, want all of %v", seen, reasons)
	}
}

// tenantRules returns a file whose rules all have the same first segment, a placeholder and a limit.
func tenantRules(n int) []byte {
	text := []byte("rules:\n")
	for i := range n {
		text = fmt.Appendf(text, "  - channel: /tenants/t%d/{sub}/**\n    allow: [subscribe, publish]\n"+
			"    claims: [{name: tenant, equals: t%[1]d}]\n    limit: {messages: 100, per: 1s}\n", i)
	}
	return text
}

func TestIndexLeavesOutOtherTenants(t *testing.T) {
	t.Parallel()
	r, err := ParseRules(tenantRules(50))
	if err != nil {
		t.Fatal(err)
	}
	if got := r.index.findInOrder("/tenants/t7/ann/inbox"); !slices.Equal(got, []int{7}) {
		t.Errorf("got the rules %v, want only 7", got)
	}
}

func TestRulesFileIsParsedOnceUntilItChanges(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig()
	cfg.RulesFile = filepath.Join(t.TempDir(), "rules.yaml")
	for n := 1; n <= 2; n++ {
		if err := os.WriteFile(cfg.RulesFile, tenantRules(n), 0o600); err != nil {
			t.Fatal(err)
		}
		checked, err := cfg.loadRules()
		if err != nil || len(checked.rules) != n {
			t.Fatalf("got %+v and %v, want %d rules", checked, err, n)
		}
		if p, err := New(cfg); err != nil || p.rules.Load() != checked {
			t.Fatalf("the policy does not have the rules that were checked; error: %v", err)
		}
	}
}

func BenchmarkManyRules(b *testing.B) {
	for _, n := range []int{100, 10_000} {
		text := tenantRules(n)
		r, err := ParseRules(text)
		if err != nil {
			b.Fatal(err)
		}
		claims, channel := Claims{"sub": "ann", "tenant": fmt.Sprint("t", n/2)}, fmt.Sprintf("/tenants/t%d/ann/inbox", n/2)
		run := func(name string, works func() bool) {
			b.Run(fmt.Sprintf("%s/%d", name, n), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if !works() {
						b.Fatal("got another result than the rules call for")
					}
				}
			})
		}
		run("parse", func() bool { _, err := ParseRules(text); return err == nil })
		run("login", func() bool { return r.explainUnusableClaim(claims) == "" })
		run("decide", func() bool { return r.Decide(Publish, channel, claims) == Granted })
	}
}
