# The checks are defined in .ci/run, so that a clone can run them too. This file only chooses stages and machines.
# e2e/docs checks that these stages exist, and that they include all that .ci/run runs without arguments.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * 1"
  workflow_dispatch:

permissions:
  contents: read

# A new commit cancels the checks of the same pull request. Other runs never cancel each other.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

env:
  # The latest patch of the version in go.mod, which has the fixes for the standard library.
  GO_VERSION: 1.26.x

jobs:
  check:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: static
            stages: gofmt vet cross-vet lint javascript java python workflow
          - name: vulnerabilities
            stages: vulnerabilities
          - name: test
            stages: test simulations
          - name: fuzz
            stages: fuzz
          # After the stage install, a test fails if its tool is missing, instead of being skipped.
          - name: race
            stages: install sockets tls race
            root: true
          - name: e2e
            stages: install docker e2e
            root: true
          - name: bounds
            stages: install docker bounds
            root: true
    env:
      STAGES: ${{ matrix.stages }}
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # compatibility is tested against the last release
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ env.GO_VERSION }}
          check-latest: true
          cache: ${{ !matrix.root }} # root has its own cache, which the action cannot save
      - name: Run the stages
        if: ${{ !matrix.root }}
        run: xargs .ci/run <<<"$STAGES"
      - name: Prepare the runner
        if: ${{ matrix.root }}
        run: .github/prepare-runner
      - name: Run the stages as root
        if: ${{ matrix.root }}
        run: xargs sudo --preserve-env --set-home env "PATH=$PATH" .ci/run <<<"$STAGES"

  full:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ env.GO_VERSION }}
          check-latest: true
          cache: false
      - name: Prepare the runner
        run: .github/prepare-runner
      - name: Run all checks for a release
        run: sudo --preserve-env --set-home env "PATH=$PATH" .ci/run full

  search:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ env.GO_VERSION }}
          check-latest: true
          cache: false
      # Where the last search stopped, and what its fuzzers have found. After a failure, the same steps run again.
      - uses: actions/cache@v5
        with:
          path: |
            ${{ runner.temp }}/cache/halley-ci/search-step
            ${{ runner.temp }}/cache/halley-ci/corpus
          key: search-${{ github.run_id }}
          restore-keys: search-
      - name: Prepare the runner
        run: .github/prepare-runner
      - name: Search for new faults
        run: sudo --preserve-env --set-home env "PATH=$PATH" "XDG_CACHE_HOME=$RUNNER_TEMP/cache" .ci/run install search 240

  # This publishes nothing. A maintainer downloads the files from the run, and attaches them to a release.
  release-files:
    if: github.event_name == 'push' && github.ref_type == 'tag'
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: ${{ env.GO_VERSION }}
          check-latest: true
          cache: false # a release is built from nothing that another run has written
      - name: Build the files, if the tag is the changelog's version
        run: deploy/release/build --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: halley-${{ github.ref_name }}
          path: dist/
          if-no-files-found: error
