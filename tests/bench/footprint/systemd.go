package main

import (
	"net"
	"os"
	"path/filepath"
)

// actAsSystemd gives the agents that start from now on a notification socket, so that they lock their program in
// memory. It discards what they send, until stop is called.
func (b *bench) actAsSystemd() (stop func(), err error) {
	path := filepath.Join(b.dir, "notify")
	socket, err := net.ListenPacket("unixgram", path)
	if err != nil {
		return nil, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for err := error(nil); err == nil; {
			_, _, err = socket.ReadFrom(make([]byte, 1))
		}
	}()
	return func() {
		_ = socket.Close()
		<-done
		_ = os.Remove(path)
	}, os.Setenv("NOTIFY_SOCKET", path)
}
