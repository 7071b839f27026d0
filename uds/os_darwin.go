package uds

import "golang.org/x/sys/unix"

// No test runs this file, so it only wraps system calls. os_linux.go and os_portable_linux.go have
// the same functions.

// readCredentials must be called right after accept: LOCAL_PEERPID names the socket's last user.
func (p *Peer) readCredentials(socket int) error {
	cred, err := unix.GetsockoptXucred(socket, unix.SOL_LOCAL, unix.LOCAL_PEERCRED)
	if err != nil {
		return err
	}
	pid, _ := unix.GetsockoptInt(socket, unix.SOL_LOCAL, unix.LOCAL_PEERPID) // 0 after a hang-up
	p.UID, p.GID, p.PID = cred.Uid, cred.Groups[0], int32(pid)
	return nil
}

// BootID returns the id of this boot of the host.
func BootID() string {
	id, _ := unix.Sysctl("kern.bootsessionuuid")
	return id
}

func lookUp(pid int32) (process, error) {
	info, err := unix.SysctlKinfoProc("kern.proc.pid", int(pid))
	if err != nil {
		return process{}, err
	}
	const zombie = 5 // SZOMB
	return process{unix.ByteSliceToString(info.Proc.P_comm[:]), uint64(info.Proc.P_starttime.Nano()), info.Proc.P_stat == zombie}, nil
}
