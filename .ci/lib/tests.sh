# The stages that run tests.

# go_test ARGUMENT...: no result comes from a cache, which knows nothing of the programs that tests start.
# The stage vet has already analysed the code, and go test would do so again for each set of build flags.
go_test() { HALLEY_REQUIRE=$require go test -count=1 -vet=off "$@"; }

# thoroughly ARGUMENT...: tests also wait for real timeouts and play all their rounds, and the balancer's use real sockets.
thoroughly() { HALLEY_TEST_THOROUGH=on go_test "$@"; }

# race COMMAND ARGUMENT...: by default, each test binary would sleep for a second before it exits.
race() { GORACE=atexit_sleep_ms=0 "$1" -race -timeout 20m "${@:2}"; }

# largest_copies are the tests of backup that take longest under the race detector. The stage race-all has them.
largest_copies='^Test(LargestRecordsAreCopied|DamagedRecordFailsTheBackup|HolesInOtherNATS)'

# Before a landing, the race detector gets the libraries that have a lock or an atomic value.
# The balancer's tests use real sockets, so those that need virtual time are left out. They often wait, so they run beside the others.
race_libraries() {
	local packages balancer status=0
	packages=$(go list -f '{{range .Imports}}{{if eq . "sync" "sync/atomic"}}{{println $.ImportPath}}{{end}}{{end}}' \
		./balancer/internal/... ./bayeux/... ./cluster/... ./comet/... ./internal/{files,loglimit,net,program,store,web}/... | sort -u) || return 1
	race thoroughly -skip "$(tests_calling testenv.NeedVirtualTime)" ./balancer >"$logs/balancer-output" 2>&1 &
	balancer=$!
	race go_test -skip "$largest_copies" ./internal/store/backup $packages || status=1 # It mostly waits, so it begins first.
	wait $balancer || status=1
	cat "$logs/balancer-output"
	return $status
}

# simulations runs the tests that the other stages skip as long simulations.
simulations() { HALLEY_TEST_SIMULATIONS=on go_test -run "$(tests_calling testenv.LongSimulation)" $(simulated_packages); }

simulated_packages() { packages_with 'testenv\.LongSimulation\(' ''; }

# sockets is for the packages that have more to test in a thorough run, or with root or many files. A search plays the further
# rounds of simcloud, and the stages race and tls have the balancer.
sockets() {
	local packages
	packages=$(packages_with 'testenv\.((NeedRealTime|Rounds|Thorough|NeedFiles)\(|Need\(t, "root")' '' | grep -vE '/simcloud$|^./balancer$') ||
		return 1
	thoroughly $packages
}

# Without a list of packages, go test prints the counts of the sites also when all pass.
yardstick() { (cd balancer/internal/yardstick && go_test -timeout 20m -run Seeded -sites 800); }

portable() {
	local status=0
	.ci/portable || status=1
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
		./e2e/{pages,browser,answers,chaos,resume,moves,rooms,webapp,audit} ./e2e/... ./cmd/balancer/internal/demopage ./balancer/internal/headers ||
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

# benchmarks runs each measurement at a small size, so that it still works when somebody needs it.
benchmarks() {
	local status=0
	go_test -tags e2e,full -timeout 20m -run Small ./e2e/bench || status=1
	go_test -tags e2e,full -run 'EraseTimes/^100000$/./nodes=1' ./e2e/store -erase-rounds 1 || status=1
	go_test -tags e2e,full -run 'BackupTimes/^(fill|200000)$' ./e2e/store -backup-rounds 1 || status=1
	go_test -tags e2e,full -run ReturnsToAFullLog ./e2e/store -full-log "$logs/full-log" || status=1
	rm -rf "$logs/full-log"
	return $status
}

# slow_tests runs what has the tag full, and belongs neither to another stage nor to the search. It finds the tests by that tag, so
# that none is forgotten.
slow_tests() {
	local tests alone status=0
	tests=$(grep -rlE --include='*_test.go' '^//go:build.*\bfull\b' . | xargs grep -oE '^func Test\w+' |
		grep -vE 'TestMain$|Bound|^./e2e/bench/.*Small|TestRealPods$|^./e2e/combinations/|Test(Twenty|Plain)Seeds$') || return 1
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

# fuzz runs each fuzz target briefly. All begin with the seeds in their testdata.
fuzz() {
	local packages package target status=0
	packages=$(packages_with '^func Fuzz' '') || return 1
	for package in $packages; do
		build_fuzzer "$package" || {
			status=1
			continue
		}
		for target in $(fuzz_targets "$package"); do
			echo "$package $target"
			run_fuzzer briefly "$package" "$target" || status=1
		done
	done
	return $status
}

# fuzz_targets PACKAGE
fuzz_targets() { sed -nE 's/^func (Fuzz\w*)\(.*/\1/p' "$1"/*_test.go; }

# build_fuzzer PACKAGE
build_fuzzer() { go test -c -vet=off -fuzz . -o "$logs/fuzz.test" "$1"; }

# run_fuzzer FUNCTION PACKAGE TARGET: the function runs the command that it is given, and limits it.
run_fuzzer() {
	(cd "$2" && "$1" "$logs/fuzz.test" -test.run '^$' -test.fuzz "^$3\$" -test.fuzzminimizetime 10x -test.parallel "$(nproc)") && return
	printf 'FAIL\t%s\n' "$2"
	return 1
}

# A number of runs finds what a change breaks. A run of the durable schedules is a thousand times as long as others.
briefly() {
	local runs=5000
	case "$*" in *FuzzDurablePromise* | *FuzzDurableOverlap* | *FuzzMend*) runs=200 ;; esac
	"$@" -test.fuzzcachedir "$logs/corpus" -test.fuzztime ${runs}x
}
