# The checks that run no test: formatting, types and lint.

actionlint=v1.7.12
govulncheck=v1.8.0

formatted() {
	local files
	files=$(gofmt -l .) || return 1
	[ -z "$files" ] || { printf 'not as gofmt writes it:\n%s\n' "$files"; return 1; }
}

vet() { go vet -tags e2e,bounds,full "$@"; }

# Code for Linux has a counterpart for other systems, and nothing relies on 64 bits.
cross_vet() {
	local status=0
	GOOS=darwin vet ./... || status=1
	GOARCH=386 vet ./... || status=1
	return $status
}

lint() { install_linter && "$tools/golangci-lint" run "$@"; }

lint_workflow() { GOFLAGS= go run "github.com/rhysd/actionlint/cmd/actionlint@$actionlint" -shellcheck= -pyflakes=; }

vulnerabilities() { GOFLAGS= go run "golang.org/x/vuln/cmd/govulncheck@$govulncheck" ./...; }

# The types of halley.js are checked against those of two versions of CometD, and its tests against those of jsforce.
javascript() {
	local folder status=0
	for folder in .ci/js testdata/clients/{node5,node9,resume,browser,react}; do
		cmp -s "$folder/package-lock.json" "$folder/node_modules/.installed" && continue # the stamp of e2e/internal/peer
		npm ci --prefix "$folder" --no-audit --no-fund --loglevel=error || return 1
		cp "$folder/package-lock.json" "$folder/node_modules/.installed"
	done
	.ci/js/node_modules/.bin/tsc -p .ci/js || status=1
	.ci/js/node_modules/.bin/tsc -p .ci/js/tsconfig.pages.json || status=1
	.ci/js/node_modules/.bin/tsc --allowJs --noEmit --strict --target es2020 --lib es2020,dom cmd/balancer/internal/demopage/page/resume.js || status=1
	.ci/js/node_modules/.bin/tsc --allowJs --checkJs --noEmit --strict --target es2022 --lib es2022,dom cmd/balancer/page/summary.js || status=1
	.ci/js/node_modules/.bin/biome lint --error-on-warnings --config-path .ci/js cmd/balancer/page/*.js || status=1
	.ci/js/node_modules/.bin/biome check --error-on-warnings --config-path .ci/js comet/js/{src,build.mjs,halley.d.ts,halley.d.mts} testdata/clients/resume \
		testdata/clients/browser/{rooms,page.mjs,read.mjs,webapp.mjs} testdata/clients/{combinations,faye-redis}/*.js testdata/webapp/www/chat.js \
		examples/rooms/public/{app,outbox}.js testdata/clients/{audit,relay/server.mjs} testdata/clients/react/app/{main.tsx,vite.config.js} || status=1
	return $status
}

# The extension for Java: its format, the compiler's warnings, Android's API signatures, and its unit tests. Maven compiles only
# what has changed, so it starts without classes.
check_java() {
	rm -rf comet/java/target/{classes,test-classes}
	mvn --batch-mode --quiet --file comet/java --activate-profiles lint test
}
