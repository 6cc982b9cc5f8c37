# Used by ./build, which sets VERSION and prepares dist/work. Paths are relative to the repository.
version: 2
project_name: halley
dist: dist/work/out
snapshot:
  version_template: "{{ .Env.VERSION }}"
release:
  disable: true

builds:
  - &program
    id: balancer
    binary: balancer
    main: ./cmd/balancer
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    env: [CGO_ENABLED=0]
    flags: [-trimpath]
    ldflags: ["-s -w -X=github.com/halleycomet/halley/internal/program/cli.version=v{{ .Version }}"]
  - <<: *program
    id: comet
    binary: comet
    main: ./cmd/comet

archives:
  - wrap_in_directory: true
    builds_info: {owner: root, group: root, mode: 0755}
    files: [README.md, CHANGELOG.md, docs, deploy/systemd, deploy/prometheus, deploy/grafana]

nfpms:
  - formats: [deb, rpm]
    file_name_template: "{{ .ConventionalFileName }}"
    maintainer: Halley's maintainers
    section: net
    description: |-
      Sticky load balancer and clustered servers for Bayeux (CometD, Faye)
      The programs balancer and comet, with units for systemd.
    recommends: [ca-certificates]
    overrides:
      deb: {dependencies: [passwd]}
      rpm: {dependencies: [/usr/sbin/useradd]}
    contents:
      - {src: dist/work/units/*, dst: /usr/lib/systemd/system/, file_info: &readable {mode: 0644}}
      - {dst: /etc/halley, type: dir, file_info: {mode: 0755}}
      - {src: deploy/release/etc/*, dst: /etc/halley/, type: config|noreplace, file_info: *readable}
      - {src: README.md, dst: /usr/share/doc/halley/README.md, file_info: *readable}
      - {src: CHANGELOG.md, dst: /usr/share/doc/halley/CHANGELOG.md, file_info: *readable}
      - {src: docs/*, dst: /usr/share/doc/halley/docs/, file_info: *readable}
      - {src: deploy/prometheus/*, dst: /usr/share/doc/halley/deploy/prometheus/, file_info: *readable}
      - {src: deploy/grafana/*, dst: /usr/share/doc/halley/deploy/grafana/, file_info: *readable}
    scripts:
      postinstall: deploy/release/postinstall
      preremove: deploy/release/preremove
      postremove: deploy/release/postremove

checksum:
  name_template: checksums.txt
  extra_files: [{glob: dist/work/*.tgz}]
