package processes

import (
	"bytes"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// A capture reads all packets that an agent sends and receives, as somebody on its network
// could. It looks for some names in them.
type capture struct {
	names []string

	mu      sync.Mutex // guards the next two
	found   map[string]bool
	packets int

	stop atomic.Bool
	done chan struct{}
}

// capture begins a capture, which goes on until its method end is called.
func (a *agent) capture(names ...string) *capture {
	t := a.c.t
	t.Helper()
	const every = unix.ETH_P_ALL&0xff<<8 | unix.ETH_P_ALL>>8 // all protocols, in the network's order of bytes
	fd, err := a.on.socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, every)
	must(t, err)
	must(t, unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 20_000}))
	c := &capture{names: names, found: map[string]bool{}, done: make(chan struct{})}
	go c.read(fd)
	t.Cleanup(c.end)
	return c
}

func (c *capture) read(fd int) {
	defer close(c.done)
	defer func() { _ = unix.Close(fd) }()
	packet := make([]byte, 1<<17)
	for !c.stop.Load() {
		n, _, err := unix.Recvfrom(fd, packet, 0)
		if err != nil {
			continue // nothing came for a moment
		}
		c.mu.Lock()
		c.packets++
		for _, name := range c.names {
			if bytes.Contains(packet[:n], []byte(name)) {
				c.found[name] = true
			}
		}
		c.mu.Unlock()
	}
}

func (c *capture) end() {
	c.stop.Store(true)
	<-c.done
}

// result returns the names that were found so far, and the number of packets.
func (c *capture) result() (found []string, packets int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.found)), c.packets
}
