# The open-ended searches for new faults. They are cut into steps of some minutes at most, which take turns.

# search MINUTES: begins steps until the time is over. The next search goes on with the step after the last one.
search() {
	local deadline=$((SECONDS + 60 * $1)) bookmark=$tools/search-step steps listed next
	listed=$(search_steps) && mkdir -p "$tools" || exit 2
	mapfile -t steps <<<"$listed"
	next=$(grep -sxE '0|[1-9][0-9]{0,5}' "$bookmark") || next=0
	while next=$((next % ${#steps[@]})) && ((SECONDS < deadline)); do
		run_stage "${steps[next]}" "logged search_${steps[next]}"
		next=$((next + 1))
		echo $next >"$bookmark"
	done
	printf '\nthe next search begins with step %d of %d: %s\n' $((next + 1)) ${#steps[@]} "${steps[next]}"
}

# search_steps prints a line for each step: the name of a function below without "search_", and its arguments. The steps of
# each kind are spread over the whole list, so that a short search has some of several kinds.
search_steps() {
	local fuzzed raced simulated package
	fuzzed=$(packages_with '^func Fuzz' '') && simulated=$(simulated_packages) || return 1
	raced=$(packages_with '^//go:build e2e\b' e2e | grep -v '^./e2e/docker$') || return 1 # The detector sees nothing in containers.
	{
		for package in $fuzzed; do
			fuzz_targets "$package" | sed "s|^|fuzz $package |"
		done | spread
		printf 'race_e2e %s\n' $raced | spread
		printf 'race_simulations %s\n' $simulated | spread
		printf 'faults %s\n' {1..10} | spread
		printf 'shuffled %s\n' {1..5} | spread
		printf 'audit TwentySeeds %s\n' {1..20} | spread
		printf 'audit PlainSeeds %s\n' {1..6} | spread
		printf '%s\n' kills cuts schedules | spread
	} | sort -sn -k 1,1 | cut -d ' ' -f 2-
}

# spread puts a place before each line, at even distances between 0 and 10,000.
spread() { awk '{ line[NR] = $0 } END { for (i = 1; i <= NR; i++) print int(10000 * (i - 0.5) / NR), line[i] }'; }

# search_fuzz PACKAGE TARGET
search_fuzz() { build_fuzzer "$1" && run_fuzzer at_length "$1" "$2"; }

# An interrupt ends the fuzzer after a minute, or with the search: at a time limit of its own, Go now and then fails with
# "context deadline exceeded". What was found is kept for the next run.
at_length() {
	local left=$((deadline - SECONDS))
	timeout --foreground --preserve-status -s INT $((left > 60 ? 60 : left < 10 ? 10 : left)) "$@" -test.fuzzcachedir "$tools/corpus"
}

search_race_e2e() { race thoroughly -tags e2e "$1"; }

search_race_simulations() { HALLEY_TEST_SIMULATIONS=on race go_test -run "$(tests_calling testenv.LongSimulation)" "$1"; }

search_faults() { HALLEY_TEST_SIMULATIONS=on HALLEY_SEED=random thoroughly -timeout 20m ./internal/test/simcloud; }

search_shuffled() { HALLEY_TEST_SIMULATIONS=on go_test -shuffle=on ./...; }

# search_audit TEST SEED
search_audit() { thoroughly -tags e2e,full -timeout 20m -run "^Test$1\$/^$2\$" ./e2e/audit; }

search_kills() { thoroughly -tags e2e -run AnyMoment ./e2e/moves -seed 0; }

search_cuts() { go_test -tags e2e -run RandomPoints ./e2e/resume -seed 0; }

search_schedules() { HALLEY_TEST_SIMULATIONS=on go_test -timeout 40m ./balancer -run SeededSchedules -schedules 40; }
