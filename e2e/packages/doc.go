// Package packages tests what deploy/release/build makes. With the tags e2e and full it builds a release into dist/, and
// opens each file. If HALLEY_REQUIRE lists "dpkg", it also installs the deb on this machine, and removes all of it again.
// The rpm is only inspected, and of the programs only this machine's are run.
// The tag e2e alone compares the systemd units with the manual, and checks the script's arguments.
package packages
