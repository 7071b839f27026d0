package relay

import (
	"encoding/binary"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// diagRequest is a netlink message with an inet_diag_req_v2. See sock_diag(7).
type diagRequest struct {
	Header                unix.NlMsghdr
	Family, Protocol      uint8
	_                     [6]byte // extensions and states
	LocalPort, RemotePort [2]byte
	LocalIP, RemoteIP     [16]byte
	_                     uint32 // interface
	Cookie                int64  // -1: any
}

// inodeOffset is the place of idiag_inode in the answer, after the netlink header.
const inodeOffset = 68

// inodeOf returns the inode of the TCP socket with these IPv4 addresses. /proc/net/tcp has it too, but
// takes 10 ms of CPU time to read, which is too much for each new connection on a busy host.
func inodeOf(local, remote net.Addr) (uint32, error) {
	q := diagRequest{Family: unix.AF_INET, Protocol: unix.IPPROTO_TCP, Cookie: -1}
	q.Header = unix.NlMsghdr{Len: uint32(binary.Size(q)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	q.LocalIP, q.LocalPort = diagAddress(local.(*net.TCPAddr))
	q.RemoteIP, q.RemotePort = diagAddress(remote.(*net.TCPAddr))
	request, err := binary.Append(nil, binary.NativeEndian, q)
	if err != nil {
		return 0, err
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	if _, err := unix.Write(fd, request); err != nil {
		return 0, err
	}
	answer := make([]byte, 1<<10)
	if _, err := unix.Read(fd, answer); err != nil { // it does not wait: the kernel has answered during the write
		return 0, err
	}
	kind, body := binary.NativeEndian.Uint16(answer[4:]), answer[unix.SizeofNlMsghdr:]
	if kind == unix.NLMSG_ERROR {
		return 0, syscall.Errno(-int32(binary.NativeEndian.Uint32(body)))
	}
	return binary.NativeEndian.Uint32(body[inodeOffset:]), nil
}

func diagAddress(a *net.TCPAddr) (ip [16]byte, port [2]byte) {
	copy(ip[:], a.IP.To4())
	binary.BigEndian.PutUint16(port[:], uint16(a.Port))
	return ip, port
}
