// Package vitals measures whether a Raft member's host is fit for its work: how long its disk takes
// for a write, how long its process waits for a CPU, and how large a state its disk has room for.
// Raft's heartbeats show none of that. Members report it to the leader in their heartbeats.
//
// The measurements are the same on a leader and a follower, busy or idle, so they can be compared.
//
// Meter.Run starts a goroutine for each test write. It does not wait for it, because a hung disk must
// not block a shutdown.
package vitals

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/internal/chore"
)

const (
	// interval is the time between two measurements.
	interval = 2 * time.Second
	// filesInterval is the time between two calls of Host.TryFiles that succeed. Each changes several blocks
	// of the file system's metadata.
	filesInterval = time.Minute
	// hangsAfter is how long a test write may take before the disk counts as hanging.
	hangsAfter = 2 * time.Second
	// samples is how many measurements make a delay. Their median ignores a single pause.
	samples = 5
)

// Host has the measurements of a real or simulated host. Each function may be nil.
type Host struct {
	// Write makes a small durable write to the data directory.
	Write func() error
	// Space measures the disk of Raft's stores, without writing to it.
	Space func() (s hraft.Space, ok bool)
	// TryFiles returns why that disk refuses new files.
	TryFiles func() error
	// CPUDelay returns how long this process has to wait for a CPU. It may take up to 2 s for that.
	CPUDelay func(context.Context) time.Duration
}

// Meter takes the measurements. Its methods are safe for concurrent use.
type Meter struct {
	host Host
	log  *slog.Logger

	mu        sync.Mutex    // guards the rest
	writing   time.Time     // when the write in progress began, or zero
	written   chan struct{} // closed when the latest write has ended; nil before the first
	lastWrite time.Duration // how long the last finished write took
	disk, cpu delays
	stateMax  *uint64   // nil: unknown
	writeErr  error     // of the last test write
	filesErr  error     // of the last Host.TryFiles
	filesAt   time.Time // when that began
	fault     string    // why the disk refuses writes, or empty
	full      bool      // the fault is only that no byte is free, which stateMax says too
}

// New makes a Meter. It starts nothing.
func New(host Host, log *slog.Logger) *Meter { return &Meter{host: host, log: log} }

// delays has the latest measurements, the oldest first.
type delays [samples]time.Duration

func (d *delays) add(delay time.Duration) {
	copy(d[:], d[1:])
	d[samples-1] = delay
}

func (d delays) median() uint64 {
	slices.Sort(d[:])
	return uint64(d[samples/2])
}

// Run measures while member returns true, until ctx ends. Forwarders do not need their disk.
func (m *Meter) Run(ctx context.Context, member func() bool) error {
	for hung, next := false, chore.After(interval); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-next:
			next = chore.After(interval)
		}
		switch hangs := m.DiskHangs(); {
		case hangs && !hung:
			hung = true
			m.log.Warn("the disk hangs: a write to the data directory does not finish")
		case !hangs && hung:
			hung = false
			m.log.Info("the disk works again")
		}
		if member() {
			m.beginWrite()
			m.measureCPU(ctx)
		}
	}
}

func (m *Meter) measureCPU(ctx context.Context) {
	if m.host.CPUDelay == nil {
		return
	}
	delay := m.host.CPUDelay(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cpu.add(delay)
}

// beginWrite starts a test write. If the last one is unfinished, its time so far counts instead.
func (m *Meter) beginWrite() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.writing.IsZero() {
		m.disk.add(time.Since(m.writing))
		return
	}
	began := time.Now()
	m.writing, m.written = began, make(chan struct{})
	go func() {
		m.write()
		took := time.Since(began)
		if m.filesDue() {
			m.tryFiles()
		}
		m.measureSpace()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.disk.add(took)
		m.writing, m.lastWrite = time.Time{}, took
		close(m.written)
	}()
}

// AwaitWrite returns when the test write that is in progress has ended. It blocks while the disk hangs.
func (m *Meter) AwaitWrite() {
	m.mu.Lock()
	written := m.written
	m.mu.Unlock()
	if written != nil {
		<-written
	}
}

func (m *Meter) write() {
	if m.host.Write == nil {
		return
	}
	err := m.host.Write()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writeErr = err
}

// filesDue reports whether to try new files again. A disk that refuses them is tried each time, so that
// service returns soon after its repair.
func (m *Meter) filesDue() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.filesErr != nil || time.Since(m.filesAt) >= filesInterval
}

func (m *Meter) tryFiles() {
	if m.host.TryFiles == nil {
		return
	}
	began := time.Now()
	err := m.host.TryFiles()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.filesErr, m.filesAt = err, began
}

// MeasureSpace measures the disk's space, and tries new files, however recently Run has done so. A snapshot
// relies on that. It blocks while the disk hangs.
func (m *Meter) MeasureSpace() (s hraft.Space, ok bool) {
	m.tryFiles()
	return m.measureSpace()
}

func (m *Meter) measureSpace() (s hraft.Space, ok bool) {
	if m.host.Space != nil {
		s, ok = m.host.Space()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	full := ok && s.StateMax() == 0
	s.Fault = cmp.Or(m.filesErr, m.writeErr)
	ok = ok || s.Fault != nil
	m.noteFault(s.Fault)
	m.stateMax, m.full = nil, full && errors.Is(s.Fault, syscall.ENOSPC)
	if ok {
		m.stateMax = new(uint64(s.StateMax()))
	}
	return s, ok
}

// noteFault keeps the disk's fault for the reports, and logs when it begins and ends. The caller holds mu.
func (m *Meter) noteFault(fault error) {
	switch {
	case fault != nil:
		if m.fault == "" {
			m.log.Warn("the disk refuses writes: it takes no new locks, and snapshots are postponed", "error", fault)
		}
		m.fault = strings.ToValidUTF8(fault.Error(), "?") // it may have a path, and a link carries only UTF-8
	case m.fault != "":
		m.log.Info("the disk takes writes again")
		m.fault = ""
	}
}

// DiskHangs reports whether a test write has been under way for 2 s.
func (m *Meter) DiskHangs() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.writing.IsZero() && time.Since(m.writing) >= hangsAfter
}

// DiskDelay returns how long the latest test write took, or how long the current one has taken if that is more.
// Unlike the median in Report, it follows a change at once.
func (m *Meter) DiskDelay() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writing.IsZero() {
		return m.lastWrite
	}
	return max(m.lastWrite, time.Since(m.writing))
}

// Report returns the latest measurements.
func (m *Meter) Report() *linkpb.Vitals {
	m.mu.Lock()
	defer m.mu.Unlock()
	v := &linkpb.Vitals{DiskDelayNanos: m.disk.median(), CpuDelayNanos: m.cpu.median(), StateMaxBytes: m.stateMax}
	if !m.full {
		v.DiskFault = m.fault
	}
	return v
}
