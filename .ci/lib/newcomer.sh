# Runs the README's test command as a newcomer would: without root, behind a proxy, and with few open files.

# newcomer_home keeps the caches of the unprivileged user from one run to the next. That user may write only to its folder home.
newcomer_home=/var/cache/halley-ci

# readme_test is the command itself, in surroundings that tests must not depend on. Nothing listens at the proxy's address.
readme_test='
	[ "$(id -u)" -ne 0 ] &&
	ulimit -n 1024 &&
	export HTTP_PROXY=http://127.0.0.1:9 HTTPS_PROXY=http://127.0.0.1:9 NO_PROXY= no_proxy= &&
	go clean -testcache &&
	go test ./...'

test_as_newcomer() {
	go mod download || return 1
	if [ "$(id -u)" -ne 0 ]; then
		env -u HALLEY_REQUIRE sh -c "$readme_test"
		return
	fi
	(
		umask 022
		mkdir -p "$newcomer_home/home" && chown nobody "$newcomer_home/home" || exit
		exec 9>"$newcomer_home/lock" && flock 9 || exit # Other checkouts use the same copy.
		share_go && copy_checkout && as_newcomer "cd halley && $readme_test" </dev/null
	)
}

# share_go copies the toolchain and the modules, because root's may be closed to other users.
share_go() {
	local downloads
	downloads=$(go env GOMODCACHE)/cache/download
	if ! cmp -s "$(go env GOROOT)/bin/go" "$newcomer_home/go/bin/go"; then
		rm -rf "$newcomer_home/go" && cp -RL "$(go env GOROOT)" "$newcomer_home/go" && chmod -R a+rX "$newcomer_home/go" || return 1
	fi
	GOMODCACHE=$newcomer_home/modules GOPROXY=file://$downloads GOSUMDB=off "$newcomer_home/go/bin/go" mod download
}

# copy_checkout gives the user the files that Git would commit.
copy_checkout() {
	git ls-files -z --cached --others --exclude-standard | tar --create --null --files-from=- --ignore-failed-read |
		as_newcomer 'rm -rf halley && mkdir halley && tar --extract --directory=halley'
}

# as_newcomer SCRIPT: runs it as the user nobody, in that user's home, and with nothing of root's environment.
as_newcomer() {
	setpriv --reuid=nobody --regid="$(id -g nobody)" --clear-groups --no-new-privs \
		env --ignore-environment --chdir="$newcomer_home/home" HOME="$newcomer_home/home" GOMODCACHE="$newcomer_home/modules" \
		PATH="$newcomer_home/go/bin:/usr/bin:/bin" sh -c "$1"
}
