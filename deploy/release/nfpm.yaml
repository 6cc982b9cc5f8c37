# The deb and the rpm. ./build prepares dist/work, and sets VERSION and ARCH. Paths are relative to the repository.
name: halley
version: ${VERSION}
arch: ${ARCH}
maintainer: Halley's maintainers
section: net
description: |-
  Sticky load balancer and clustered servers for Bayeux (CometD, Faye)
  The programs balancer and comet, with units for systemd.
recommends: [ca-certificates]
overrides:
  deb: {depends: [passwd, procps]}
  rpm: {depends: [/usr/sbin/useradd]}
contents:
  - {src: dist/work/bin/*, dst: /usr/bin/, file_info: {mode: 0755}}
  - {src: dist/work/units/*, dst: /usr/lib/systemd/system/, file_info: {mode: 0644}}
  - {dst: /etc/halley, type: dir, file_info: {mode: 0755}}
  - {src: deploy/release/etc/*, dst: /etc/halley/, type: config|noreplace, file_info: {mode: 0644}}
  - {src: dist/work/manual, dst: /usr/share/doc/halley, type: tree}
  - {src: dist/work/THIRD-PARTY-NOTICES.txt, dst: /usr/share/doc/halley/THIRD-PARTY-NOTICES.txt, packager: deb, file_info: {mode: 0644}}
  # As a licence, the file is installed even where documentation is left out.
  - {src: dist/work/THIRD-PARTY-NOTICES.txt, dst: /usr/share/doc/halley/THIRD-PARTY-NOTICES.txt, packager: rpm, type: license, file_info: {mode: 0644}}
scripts:
  postinstall: deploy/release/postinstall
  preremove: deploy/release/preremove
  postremove: deploy/release/postremove
