# Installs the tools of the other stages, and starts Docker. Only install_linter works without root.

golangci=v2.15.0

# lacks COMMAND...: whether one of them is not there.
lacks() {
	local c
	for c in "$@"; do
		command -v "$c" >/dev/null || return 0
	done
	return 1
}

# install gets everything that the tests need, and from then on requires it, so that no test is skipped for want of a tool.
# The linter is compiled while apt waits for its downloads.
install() {
	local status=0
	require=root,files,node,java,docker,browser,netns,haproxy,nginx,openssl,curl,slowhttptest,strace,prometheus,systemd,python,zsh
	if $full; then
		require+=,rpm,dpkg,redis,kubernetes,pods,history,machines
	fi
	(go version && go mod download && install_linter) &
	local linter=$!
	install_packages || status=1
	.ci/deploy-tools "$tools" "$($full && echo full)" || status=1
	if $full || ! lacks helm; then
		require+=,helm
	else
		echo "no Helm: the tests of the chart are skipped; .ci/run full compiles it"
	fi
	wait $linter || status=1
	return $status
}

install_packages() {
	local packages=()
	lacks chromium && lacks chromium-browser && lacks google-chrome && packages+=(chromium)
	lacks java javac && packages+=(default-jdk-headless)
	lacks mvn && packages+=(maven)
	lacks node && packages+=(nodejs)
	lacks npm && packages+=(npm)
	lacks dockerd docker && packages+=(docker.io)
	lacks docker-compose && ! docker compose version >/dev/null 2>&1 && packages+=(docker-compose)
	lacks iptables && packages+=(iptables)
	lacks ip && packages+=(iproute2)
	lacks haproxy && ! [ -x /usr/sbin/haproxy ] && packages+=(haproxy)
	lacks nginx && ! [ -x /usr/sbin/nginx ] && packages+=(nginx)
	lacks slowhttptest && packages+=(slowhttptest)
	lacks strace && packages+=(strace)
	lacks zsh pkill && packages+=(zsh procps)
	$full && lacks rpm && packages+=(rpm)
	$full && lacks containerd runc conntrack /usr/lib/cni/bridge && packages+=(containerd runc conntrack containernetworking-plugins)
	$full && lacks mmdebstrap systemd-nspawn && packages+=(mmdebstrap systemd-container debian-archive-keyring)
	$full && lacks redis-server && packages+=(redis-server)
	lacks systemd-analyze && packages+=(systemd)
	lacks openssl && packages+=(openssl)
	python3 -c 'import ensurepip' 2>/dev/null || packages+=(python3 python3-venv)
	lacks curl && packages+=(curl)
	lacks gcc && packages+=(gcc libc6-dev) # the race detector is linked by it
	[ -e /etc/ssl/certs/ca-certificates.crt ] || packages+=(ca-certificates)
	if [ ${#packages[@]} -gt 0 ]; then
		echo "apt: ${packages[*]}"
		apt-get update -qq &&
			DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${packages[@]}"
	fi
}

install_linter() {
	if ! "$tools/golangci-lint" version 2>/dev/null | grep -q "${golangci#v}"; then
		GOBIN=$tools GOFLAGS= go install "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$golangci"
	fi
}

# start_docker makes Docker answer. The daemon that it starts, and no other, is
# ended with this script.
dockerd_pid=
start_docker() {
	if docker info >/dev/null 2>&1; then
		echo "dockerd is running"
		return
	fi
	local log driver
	log=$(mktemp)
	# vfs copies each layer whole, which takes minutes, but it also works in a file system that is an overlay itself.
	for driver in overlay2 vfs; do
		start_dockerd "$driver" "$log" && return
	done
	echo "dockerd did not start; its last lines:"
	tail -n 20 "$log"
	require=${require/,docker/}
	echo "docker is no longer required: only a thorough run still has the compose scenario, in network namespaces (e2e/netns)"
}

# start_dockerd DRIVER LOG: starts the daemon with this storage driver, and waits until it answers.
start_dockerd() {
	dockerd --storage-driver="$1" >"$2" 2>&1 &
	dockerd_pid=$!
	for _ in $(seq 60); do
		if docker info >/dev/null 2>&1; then
			echo "started dockerd with $1, process $dockerd_pid"
			return
		fi
		kill -0 "$dockerd_pid" 2>/dev/null || break
		sleep 1
	done
	stop_docker
	return 1
}

stop_docker() {
	if [ -n "$dockerd_pid" ]; then
		kill "$dockerd_pid" 2>/dev/null
		wait "$dockerd_pid" 2>/dev/null
		dockerd_pid=
	fi
}
