//go:build unix

package main

import (
	"cmp"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// checkDirOwner keeps root from running another user's store, which could not read the files that root writes.
// If root has unpacked the backup, only the directory still shows that user.
func checkDirOwner(dir string) error {
	uid := cmp.Or(ownerOf(filepath.Join(dir, "halley-node")), ownerOf(dir))
	if os.Geteuid() != 0 || uid == 0 {
		return nil
	}
	const refusal = "%s belongs to the user %s, who could not read the files that root writes; nothing was changed. "
	id := strconv.FormatUint(uint64(uid), 10)
	owner, err := user.LookupId(id)
	if err != nil { // runuser needs a name
		return fmt.Errorf(refusal+"Give all files to the store's user with chown -R, and run this command as that user", dir, id)
	}
	return fmt.Errorf(refusal+"Begin this command with \"runuser -u %[2]s --\". If root has unpacked files there, first run: chown -R %[2]s %[1]s", dir, owner.Username)
}

// ownerOf returns the user ID of a file's owner, or that of root if it is unknown.
func ownerOf(path string) uint32 {
	var stat syscall.Stat_t
	if syscall.Stat(path, &stat) != nil {
		return 0
	}
	return stat.Uid
}
