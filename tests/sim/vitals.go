package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/vitals"
	"github.com/raftlock/raftlock/consensus/hraft"
)

// SetFree sets the free space that the disk reports, in bytes. Writes do not change it. 0 means that
// it reports none.
func (d *Disk) SetFree(bytes int64) {
	d.change(fmt.Sprintf("reports %d free bytes", bytes), func() { d.free = bytes })
}

// vitals returns the measurements of the host's current incarnation.
func (h *Host) vitals() vitals.Host {
	d, v := h.Disk, h.Disk.current()
	return vitals.Host{
		CPUDelay: func(context.Context) time.Duration { return h.CPUDelay() },
		Write: func() error {
			v.sync(1)
			return nil
		},
		Space: func() (hraft.Space, bool) {
			h.w.mu.Lock()
			defer h.w.mu.Unlock()
			return hraft.Space{Free: d.free}, d.free != 0
		},
	}
}
