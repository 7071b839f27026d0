package trust

import (
	"fmt"
	"os"
	"syscall"
)

// Exposed returns a warning if every user of this host, or the applications' group, can read the key
// file, and else "". An appGroup of 0, which is root's, is not checked.
func Exposed(keyFile string, appGroup int) string {
	const cure = "make the agent's user its owner, and then run chmod 600 on it"
	info, err := os.Stat(keyFile)
	switch {
	case err != nil:
		return ""
	case info.Mode().Perm()&0o004 != 0:
		return "every user of this host can read the key file, and with it act as an agent: " + cure
	case info.Mode().Perm()&0o040 != 0 && appGroup != 0 && int(info.Sys().(*syscall.Stat_t).Gid) == appGroup:
		return fmt.Sprintf("every application in the socket's group (%d) can read the key file, and with it act as an agent: %s",
			appGroup, cure)
	}
	return ""
}
