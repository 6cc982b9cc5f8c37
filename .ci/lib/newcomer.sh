# Runs the README's test command as a newcomer would: without root, behind a proxy, and with few open files.

# readme_test is the command itself, in surroundings that tests must not depend on. Nothing listens at the proxy's address.
# The stage vet has analysed the code already. Some packages mostly wait, so one more runs at a time than there are processors.
readme_test='
	[ "$(id -u)" -ne 0 ] &&
	ulimit -n 1024 &&
	export HTTP_PROXY=http://127.0.0.1:9 HTTPS_PROXY=http://127.0.0.1:9 NO_PROXY= no_proxy= &&
	export GOFLAGS="$GOFLAGS -count=1 -vet=off -p=$(($(getconf _NPROCESSORS_ONLN) + 1))" &&
	go test ./...'

test_as_newcomer() {
	go mod download || return 1
	if [ "$(id -u)" -ne 0 ]; then
		env -u HALLEY_REQUIRE sh -c "$readme_test"
	else
		as_newcomer "$readme_test" </dev/null
	fi
}

# as_newcomer SCRIPT: runs it as the user nobody of a user namespace, who has none of root's privileges and little of its
# environment. A real second user would compile everything again, in a cache of its own. This one owns root's files instead, so
# the root file system is read-only for it, except for the clone, Go's cache and /tmp.
as_newcomer() {
	local cache home=$logs/home
	cache=$(go env GOCACHE) && mkdir -p "$cache" "$home" || return 1
	unshare --mount bash -ec '
		for folder in /tmp "$1" "$2" "$PWD"; do mount --rbind "$folder" "$folder"; done
		mount -o remount,bind,ro /
		cd "$PWD"
		exec "${@:3}"' bash "$cache" "$home" \
		unshare --map-user="$(id -u nobody)" --map-group="$(id -g nobody)" \
		env --ignore-environment HOME="$home" GOCACHE="$cache" GOMODCACHE="$(go env GOMODCACHE)" GOFLAGS="$(go env GOFLAGS)" \
		PATH="$(go env GOROOT)/bin:/usr/bin:/bin" sh -c "$1"
}
