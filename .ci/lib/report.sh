# Runs a stage, and reports times and failures at the end.

failed=()
times=()

# run_stage NAME COMMAND: runs the command, a line of shell, under a header. It remembers the time and any failure.
run_stage() {
	local name=$1 start=$SECONDS status=0 result=passed
	printf '\n=== %s (at %ds)\n' "$name" "$start"
	eval "$2" || status=$?
	if [ $status -ne 0 ]; then
		failed+=("$name")
		result="FAILED, status $status"
	fi
	times+=("$(printf '%5ds  %s' $((SECONDS - start)) "$name")")
	printf -- '--- %s: %s after %ds\n' "$name" "$result" $((SECONDS - start))
}

# logged COMMAND...: keeps the output of the current stage's tests for the summary.
logged() { "$@" 2>&1 | tee -a "$(log_of "$name")"; }

# log_of STAGE: the name of a search's step may have slashes.
log_of() { echo "$logs/${1//\//_}"; }

# summary FILE: the failed tests in the output of go test, each with the first lines that it printed, and their packages.
# The same for a panic, a data race, and a package that does not compile. What is left out are the logs of processes,
# which begin with "--- name ---" (e2e/internal/proc).
summary() {
	awk '
		/^ *--- FAIL: |^panic: |^fatal error: |^WARNING: DATA RACE|^# / { left = 25 }
		/^FAIL\t/ { left = 1 }
		/^(ok  |\?   )\t|^(FAIL|PASS)$|\.go:[0-9]+: --- .* ---$/ { left = 0 }
		left > 0 { print substr($0, 1, 300); left-- }
	' "$1"
}

# report prints the time of each stage and the first lines of each failure. It fails if a stage did.
report() {
	local name
	printf '\n=== %ds in all\n' $SECONDS
	printf '%s\n' "${times[@]}"
	if [ ${#failed[@]} -eq 0 ]; then
		echo 'all stages passed'
		return
	fi
	printf 'FAILED: %s\n' "${failed[@]}"
	for name in "${failed[@]}"; do
		if [ -e "$(log_of "$name")" ]; then
			printf '\n%s:\n' "$name"
			summary "$(log_of "$name")"
		fi
	done | head -n 100
	return 1
}
