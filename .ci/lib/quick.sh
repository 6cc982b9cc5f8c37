# Formats, lints and tests what a change touches. It needs no root, and installs only into the user's cache.

# quick_base prints the commit with which the change began: where the branch left its upstream, or else HEAD. If nothing
# differs from that commit, the change is the last commit.
quick_base() {
	local base
	base=$(git merge-base HEAD '@{upstream}' 2>/dev/null || git merge-base HEAD origin/HEAD 2>/dev/null || echo HEAD)
	if [ -z "$(changed_files "$base")" ]; then
		base=$(git rev-parse --verify --quiet HEAD^ || echo HEAD)
	fi
	echo "$base"
}

# changed_files COMMIT: the files that differ from it, whether or not they are committed, new or deleted.
changed_files() {
	{
		git -c core.quotePath=false diff --name-only --no-renames "$1" --
		git -c core.quotePath=false ls-files --others --exclude-standard
	} | sort -u
}

# touches PATTERN: whether the path of a changed file matches.
touches() { grep -qE "$1" <<<"$changed"; }

# packages_of: reads paths, and prints the package of each. A file that is not Go, such as an embedded page or test data,
# belongs to the nearest package above it.
packages_of() {
	local path
	while read -r path; do
		while path=$(dirname "$path") && [ "$path" != . ]; do
			if [[ /$path/ != */testdata/* ]] && compgen -G "$path/*.go" >/dev/null; then
				echo "./$path"
				break
			fi
		done
	done | sort -u
}

# importers_of PACKAGE...: the packages whose code or tests import one of these directly.
importers_of() {
	local module
	module=$(go list -m)
	go list -e -f '{{.ImportPath}}{{range .Imports}} {{.}}{{end}}{{range .TestImports}} {{.}}{{end}}{{range .XTestImports}} {{.}}{{end}}' ./... |
		sed "s|$module/|./|g" |
		awk -v wanted=" $* " '{ for (i = 2; i <= NF; i++) if (index(wanted, " " $i " ")) { print $1; next } }'
}

# untagged PACKAGE...: those that have files without a build tag, which is what go test needs.
untagged() {
	local module
	module=$(go list -m)
	go list -e -f '{{if or .GoFiles .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "$@" | sed "s|$module/|./|" | sort -u
}

format_changed() {
	local file status=0
	while read -r file; do
		if [[ $file == *.go && -f $file ]]; then
			gofmt -l -w "$file" || status=1
		fi
	done <<<"$changed"
	return $status
}

# quick [COMMIT]
quick() {
	local base changed touched tested
	base=$(git rev-parse --verify --quiet "${1:-$(quick_base)}^{commit}") || usage "quick needs a Git clone, and a commit in it"
	changed=$(changed_files "$base")
	echo "files changed since ${base:0:8}: $(grep -c . <<<"$changed")"

	touched=$(grep -v '^comet/java/' <<<"$changed" | packages_of)
	if touches '^go\.(mod|sum)$'; then
		touched=./...
	fi
	# A change to a test cannot break the packages that import its package.
	tested="$touched $(importers_of $(grep -vE '_test\.go$|^comet/java/' <<<"$changed" | packages_of))"
	if touches '\.md$'; then
		tested+=' ./e2e/docs ./cmd/balancer ./cmd/comet' # links, commands and generated tables
	fi
	if touches '^\.github/|^\.ci/run$|^deploy/release/'; then
		tested+=' ./e2e/docs' # the workflow's stages, and the packaged manual
	fi
	if touches '\.go$|^ARCHITECTURE\.md$'; then
		tested+=' ./internal/test/arch'
	fi

	run_stage gofmt format_changed
	if [ -n "$touched" ]; then
		run_stage vet 'vet $touched'
	fi
	if touches '^\.golangci\.yml$'; then
		run_stage lint 'lint ./...'
	elif [ -n "$touched" ]; then
		run_stage lint 'lint $touched'
	fi
	if touches '\.(m?js|m?ts|tsx)$|^\.ci/js/'; then
		run_stage javascript javascript
	fi
	if touches '^comet/java/'; then
		run_stage java check_java
	fi
	if touches '\.py$|^\.ci/python/'; then
		run_stage python "${stages[python]}"
	fi
	if touches '^\.github/workflows/'; then
		run_stage workflow lint_workflow
	fi
	if [ -n "${tested// /}" ]; then
		tested=$(untagged $tested)
	fi
	if [ -n "${tested// /}" ]; then
		run_stage thorough 'logged thoroughly $tested'
	fi
	if grep -qx ./balancer <<<"$tested"; then
		run_stage test 'logged go_test ./balancer' # in virtual time, which the thorough run has replaced with real sockets
	fi
	if grep -qx ./internal/test/simcloud <<<"$touched" || grep -qsF 'testenv.LongSimulation(' $(grep '_test\.go$' <<<"$changed") </dev/null; then
		run_stage simulations "${stages[simulations]}"
	fi
	if grep -vE '_test\.go$|^(e2e|examples)/' <<<"$changed" | grep -E '\.go$|^testdata/released/|^CHANGELOG\.md$' >/dev/null; then
		run_stage released "${stages[released]} -skip RollingUpgrade" # that test needs the machine to itself
	fi
}
