# The stages that run tests.

# go_test ARGUMENT...: no result comes from a cache, which knows nothing of the programs that tests start.
# The stage vet has already analysed the code, and go test would do so again for each set of build flags.
go_test() { HALLEY_REQUIRE=$require go test -count=1 -vet=off "$@"; }

# thoroughly ARGUMENT...: tests also wait for real timeouts and play all their rounds, and the balancer's use real sockets.
thoroughly() { HALLEY_TEST_THOROUGH=on go_test "$@"; }

# race COMMAND ARGUMENT...: by default, each test binary would sleep for a second before it exits.
race() { GORACE=atexit_sleep_ms=0 "$1" -race -timeout 20m "${@:2}"; }

# Before a landing, the race detector gets the libraries that have a lock or an atomic value.
# The balancer's tests use real sockets, so those that need virtual time are left out.
race_libraries() {
	local packages status=0
	packages=$(go list -f '{{range .Imports}}{{if eq . "sync" "sync/atomic"}}{{println $.ImportPath}}{{end}}{{end}}' \
		./balancer/internal/... ./bayeux/... ./cluster/... ./comet/... ./internal/{files,loglimit,net,program,web}/... | sort -u) || return 1
	race go_test $packages || status=1
	race thoroughly -skip "$(tests_calling testenv.NeedVirtualTime)" ./balancer || status=1
	return $status
}

race_all() {
	local status=0
	race thoroughly ./... || status=1
	simulations -race -timeout 30m || status=1
	return $status
}

# simulations ARGUMENT...: runs the tests that the other stages before a landing skip as long simulations. The stage random plays
# more rounds of them.
simulations() {
	HALLEY_TEST_SIMULATIONS=on go_test "$@" -run "$(tests_calling testenv.LongSimulation)" $(packages_with 'testenv\.LongSimulation\(' '')
}

# Virtual time bypasses the fast path, so the balancer's tests run again on real sockets: over TLS here, and plain in the stage
# race. The other packages that have more to test in a thorough run go with them, except for the simulations. So do those with
# tests that need root or many files.
sockets() {
	local packages
	packages=$(packages_with 'testenv\.((NeedRealTime|Rounds|Thorough|NeedFiles)\(|Need\(t, "root")' '' | grep -v /simcloud) || return 1
	HALLEY_TEST_TLS=on thoroughly $packages
}

# Without a list of packages, go test prints the counts of the sites also when all pass.
yardstick() { (cd balancer/internal/yardstick && go_test -timeout 20m -run Seeded -sites 800); }

portable() {
	local status=0
	HALLEY_TEST_SIMULATIONS=on .ci/portable || status=1
	HALLEY_TEST_THOROUGH=on .ci/portable ./balancer ./comet || status=1
	return $status
}

# Much of these tests' time is waiting, and slots limit the browsers, JVMs and Node processes (e2e/internal/proc), so three
# packages run at a time. Docker goes first, beside packages without a browser, because browsers have to wait for it.
# Outside e2e, the demo's page is tested with Node, and the subjects of certificates with OpenSSL.
#
# The tests that need the machine to themselves come last, so that they do not wait for whole packages to end.
e2e() {
	local alone status=0
	alone=$(tests_calling proc.NeedMachine)
	go_test -p 3 -timeout 20m -skip "$alone" "$@" ./e2e/{docker,netns,foreign,java} ./e2e ./e2e/{node,released,conversations,docs} \
		./e2e/{pages,browser,answers,chaos,resume,moves,rooms,webapp,audit} ./e2e/... ./cmd/balancer/internal/demopage ./balancer/internal/dn ||
		status=1
	go_test -p 1 -timeout 20m -run "$alone" "$@" $(packages_with "^func ${alone//[$^]/}\(" e2e) || status=1
	return $status
}

# tests_calling FUNCTION: a pattern for go test that matches the tests whose own function calls that one.
tests_calling() {
	local names
	names=$(grep -rlF --include='*_test.go' --exclude-dir=node_modules "$1(" . |
		xargs awk -v call="$1(" '/^func / { name = $2; sub(/\(.*/, "", name) } name ~ /^Test/ && index($0, call) { print name }')
	echo "^($(sort -u <<<"$names" | paste -sd '|'))\$"
}

# packages_with PATTERN TAGS: the directories whose tests have such a line. It spares linking the tests of all others.
packages_with() {
	local files='{{$d := .Dir}}{{range .TestGoFiles}}{{$d}}/{{.}} {{end}}{{range .XTestGoFiles}}{{$d}}/{{.}} {{end}}'
	grep -lE "$1" $(go list -tags "$2" -f "$files" ./... | sed "s|$PWD/|./|g") </dev/null | xargs -n 1 dirname | sort -u
}

# bounds TAGS: one package after the other, without the race detector. Limits are asserted as they are written.
bounds() {
	local packages
	packages=$(packages_with '^//go:build.*\bbounds\b' "$1") || return 1
	HALLEY_STRICT=1 go_test -tags "$1" -p 1 -timeout 15m -run Bound $packages
}

# slow_tests runs what has the tag full and no stage of its own. It finds the tests by that tag, so that none is forgotten.
slow_tests() {
	local tests alone status=0
	tests=$(grep -rlE --include='*_test.go' '^//go:build.*\bfull\b' . | xargs grep -oE '^func Test\w+' |
		grep -vE 'TestMain$|Bound|^./e2e/bench/.*Small|TestRealPods$|^./e2e/combinations/') || return 1
	alone=":func $(tests_calling proc.NeedMachine | tr -d ^)"
	run_listed "$(grep -vE "$alone" <<<"$tests")" || status=1
	run_listed "$(grep -E "$alone" <<<"$tests")" -p 1 || status=1
	return $status
}

# run_listed LINES ARGUMENT...: runs the tests that are given as lines of "FILE:func NAME".
run_listed() {
	thoroughly -tags e2e,full -timeout 60m "${@:2}" -run "^($(sed 's/.*func //' <<<"$1" | paste -sd '|'))\$" \
		$(cut -d: -f1 <<<"$1" | xargs -n 1 dirname | sort -u)
}

random_seeds() {
	local status=0
	go_test -tags e2e -run AnyMoment ./e2e/moves -seed 0 || status=1
	go_test -tags e2e -run RandomPoints ./e2e/resume -seed 0 || status=1
	local -x HALLEY_TEST_SIMULATIONS=on
	go_test -timeout 40m ./balancer -run SeededSchedules -schedules 40 || status=1
	HALLEY_SEED=random thoroughly -count=10 -timeout 40m ./internal/test/simcloud || status=1
	return $status
}

shuffled() {
	local status=0
	for _ in 1 2 3 4 5; do
		HALLEY_TEST_SIMULATIONS=on go_test -shuffle=on ./... || status=1
	done
	return $status
}

# fuzz FUNCTION: builds the tests of each package with fuzz targets once, and has the function run each target. All begin
# with the seeds in their testdata.
fuzz() {
	local packages package target binary=$logs/fuzz.test status=0
	packages=$(packages_with '^func Fuzz' '') || return 1
	for package in $packages; do
		go test -c -vet=off -fuzz . -o "$binary" "$package" || {
			status=1
			continue
		}
		for target in $(cd "$package" && "$binary" -test.list '^Fuzz'); do
			echo "$package $target"
			(cd "$package" && "$1" "$binary" -test.run '^$' -test.fuzz "^$target\$" -test.fuzzminimizetime 10x \
				-test.parallel "$(nproc)") || {
				printf 'FAIL\t%s\n' "$package"
				status=1
			}
		done
	done
	return $status
}

# A number of runs finds what a change breaks. A run of the durable schedules is a thousand times as long as others.
briefly() {
	local runs=5000
	case "$*" in *FuzzDurablePromise* | *FuzzDurableOverlap* | *FuzzMend*) runs=200 ;; esac
	"$@" -test.fuzzcachedir "$logs/corpus" -test.fuzztime ${runs}x
}

# An interrupt ends it after FUZZTIME seconds: at a time limit of its own, Go now and then fails with "context deadline
# exceeded". What was found is kept for the next run.
at_length() { timeout --foreground --preserve-status -s INT "${FUZZTIME:-60}" "$@" -test.fuzzcachedir "$tools/corpus"; }
