//go:build darwin || (linux && portable)

package uds

import "golang.org/x/sys/unix"

// This file does without what only Linux offers (os_native.go).

const portable = true

const clockID = unix.CLOCK_MONOTONIC_RAW

// pathBytesMax leaves room for ".new" and a zero in the 104 bytes of macOS.
const pathBytesMax = 99

// restrict does nothing, because macOS refuses fchmod on a socket.
func restrict(int) error { return nil }

func bindable(path string) (name string, done func(), err error) { return path, func() {}, nil }

func groupsOf(_ int, primary uint32) ([]uint32, error) { return []uint32{primary}, nil }

func mirrorsCredentials() bool { return false }

// There are no pidfds.

func pidfdOpen(int) (int, error)        { return -1, unix.ENOSYS }
func peerPidfd(int) (int, error)        { return -1, unix.ENOSYS }
func hasPeerPidfd() bool                { return false }
func onPidfs(int) bool                  { return false }
func (*exits) watch(int) (*exit, error) { return nil, unix.ENOSYS }
func (*conn) watchSentPidfd(*exits)     {}
