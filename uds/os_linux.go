package uds

import (
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// readCredentials sets the user, group and PID of the process at the other end of socket.
func (p *Peer) readCredentials(socket int) error {
	cred, err := unix.GetsockoptUcred(socket, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err == nil {
		p.UID, p.GID, p.PID = cred.Uid, cred.Gid, cred.Pid
	}
	return err
}

// BootID returns the id of this boot of the host. All containers on the host see the
// same id. It is empty if the kernel does not provide it.
func BootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}
