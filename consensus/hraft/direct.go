//go:build linux && !portable

package hraft

import "golang.org/x/sys/unix"

const direct = unix.O_DIRECT
