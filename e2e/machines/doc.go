// Package machines follows docs/machines.md on empty Debian machines, which systemd-nspawn boots in network namespaces.
//
// The machines run the real package, systemd, keepalived and Prometheus, and have no route to anywhere else. A power cut
// unplugs a machine and kills all its processes. The kernel is shared, so writes that were not synced survive it.
//
// The test needs root, and the first run downloads a minimal Debian into the user's cache directory:
//
//	go test -tags e2e,full -timeout 20m ./e2e/machines
package machines
