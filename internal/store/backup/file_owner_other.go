//go:build !unix

package backup

import "os"

func chownLike(*os.File, string) {}
