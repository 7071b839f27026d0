//go:build darwin || (linux && portable)

package uds

import "golang.org/x/sys/unix"

// hangUps is like the type in hangups.go, but polls every connection.
type hangUps struct{}

func newHangUps() (*hangUps, error) { return &hangUps{}, nil }
func (*hangUps) add(int32) error    { return nil }
func (*hangUps) remove(int32)       {}
func (*hangUps) close()             {}

func (*hangUps) among(added map[int32]*conn) (gone []*conn, err error) {
	fds := make([]unix.PollFd, 0, len(added))
	for fd := range added {
		fds = append(fds, unix.PollFd{Fd: fd, Events: unix.POLLOUT})
	}
	if err := poll(fds); err != nil {
		return nil, err
	}
	for _, fd := range fds {
		if fd.Revents&(unix.POLLHUP|unix.POLLNVAL) != 0 {
			gone = append(gone, added[fd.Fd])
		}
	}
	return gone, nil
}
