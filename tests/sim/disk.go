package sim

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

// The errors of a disk.
var (
	// ErrNoSpace means that the disk is full. Nothing was written.
	ErrNoSpace = errors.New("no space left on device")
	// ErrIO is an injected failure. The data may or may not have reached the disk.
	ErrIO = errors.New("input/output error")
)

// The minimum and maximum time that one sync takes.
const (
	writeMin = 500 * time.Microsecond
	writeMax = 4 * time.Millisecond
)

// How many syncs the real stores make. A write to the journal makes one.
const (
	syncsOfTransaction = 2 // in raft.db: the pages, and then the page that points to them
	syncsOfFile        = 2 // a new or renamed file, and its directory
	syncsOfSnapshot    = 4 // its metadata twice, its state, and the directory
	syncsOfOpen        = syncsOfTransaction + 1
)

// Disk is a host's disk. The stores that it returns (Logs, Stable, Snapshots, KV) belong
// to the host's current incarnation. After a crash of that incarnation, writes through
// them fail with ErrDead and do nothing (Stable is an exception, see there), and reads
// return what was there at the crash.
//
// A write returns when it is durable, after some virtual time. It is written as a whole
// or not at all. There is one exception: a crash or a failure can keep the first entries
// of one StoreLogs, or the first blocks of a write to the journal. Reads of logs and stable values take no time, and a pause does not
// stop them, because every real store has these in memory.
//
// If a write of raft's stable store fails, hashicorp/raft panics, in a goroutine where no
// test can recover. Agents catch the error before raft sees it. Tests with bare raft
// nodes should switch on StableCrashes.
type Disk struct {
	h   *Host
	rng *rand.Rand

	// Guarded by World.mu.
	next        *volume // the content that survived the last crash
	failing     float64
	full        bool
	slower      int  // how many times as long as usual a sync takes; 0 means 1
	snapCrash   bool // see CrashInSnapshot
	stableCrash bool
	delay       time.Duration // see SetDelay
	free        int64         // see SetFree
	stallUntil  time.Duration
	lastDue     time.Duration // when the writes that have begun will end
	restalled   chan struct{} // closed when stallUntil changes
}

func newDisk(h *Host) *Disk {
	return &Disk{h: h, rng: h.w.Rand("disk/" + h.Name), restalled: make(chan struct{})}
}

func (d *Disk) change(note string, f func()) {
	d.h.w.mu.Lock()
	defer d.h.w.mu.Unlock()
	d.h.w.logLocked(fmt.Sprintf("%s: disk %s", d.h.Name, note))
	f()
}

// FailWrites makes each write fail with probability p. Half of the failing writes reach
// the disk in spite of the error, at least in part.
func (d *Disk) FailWrites(p float64) {
	d.change(fmt.Sprintf("fails writes with %v", p), func() { d.failing = p })
}

// Full makes the disk full, or (with false) ends that.
func (d *Disk) Full(full bool) {
	d.change(fmt.Sprintf("full: %v", full), func() { d.full = full })
}

// Slow makes each sync take the given number of times as long as usual.
func (d *Disk) Slow(times int) {
	d.change(fmt.Sprintf("slower %d times", times), func() { d.slower = times })
}

// CrashInSnapshot makes the host crash while it writes its next snapshot. Afterwards the
// snapshot may or may not be there. The host restarts after World.RestartDelay.
func (d *Disk) CrashInSnapshot() {
	d.change("crashes in the next snapshot", func() { d.snapCrash = true })
}

// Stall stops all writes for the given time, also those that have begun. 0 ends a stall.
func (d *Disk) Stall(stall time.Duration) {
	d.change(fmt.Sprintf("stalls for %v", stall), func() {
		d.stallUntil = d.h.w.Now() + stall
		close(d.restalled)
		d.restalled = make(chan struct{})
	})
}

// StableCrashes makes the host crash when a write of raft's stable store fails. This is
// for bare raft nodes, whose process would panic then. The host restarts after
// World.RestartDelay.
func (d *Disk) StableCrashes(on bool) {
	d.change(fmt.Sprintf("stable crashes: %v", on), func() { d.stableCrash = on })
}

// Wipe empties the disk, so that the next incarnation finds nothing. If the host is up,
// it crashes.
func (d *Disk) Wipe() {
	d.h.Crash()
	d.change("wiped", func() { d.next = newVolume(d) })
}

// Backup returns a copy of the disk's current content.
func (d *Disk) Backup() *Backup {
	d.h.w.mu.Lock()
	defer d.h.w.mu.Unlock()
	d.h.w.logLocked(d.h.Name + ": disk backed up")
	return &Backup{d.h.inc.volume.clone()}
}

// Backup is what a disk contained at some time.
type Backup struct{ v *volume }

// Restore replaces the disk's content by a backup of this disk, or of another one. If the
// host is up, it crashes.
func (d *Disk) Restore(b *Backup) {
	d.h.Crash()
	d.change("restored from a backup", func() {
		d.next = b.v.clone()
		d.next.d = d
	})
}

func (d *Disk) current() *volume {
	d.h.w.mu.Lock()
	defer d.h.w.mu.Unlock()
	return d.h.inc.volume
}

// crashed decides what is on the disk after a crash: everything that was acknowledged,
// and of each write in flight nothing, a part or all. A full disk keeps nothing of those.
// The caller holds mu.
func (d *Disk) crashed(inc *incarnation) {
	next := inc.volume.clone()
	for _, w := range inc.volume.inFlight {
		if n := d.rng.IntN(w.parts + 1); n > 0 && !d.full {
			w.apply(next, n)
		}
	}
	d.next = next
}

// surviving returns the volume for the next incarnation. The caller holds mu.
func (d *Disk) surviving() *volume { return d.next }

// volume is a disk's content as one incarnation sees it. A crash makes a copy for the
// next incarnation. So goroutines of the dead one that still run have a consistent view,
// which they share with nobody. World.mu guards it.
type volume struct {
	d   *Disk
	inc *incarnation
	raftFiles
	files    map[string][]byte
	folders  map[string]*volume // see dataDir
	inFlight []*write
	// transactionsEnd is when raft.db has finished the transactions so far. It runs one at a time.
	transactionsEnd time.Duration
}

// raftFiles is what a Raft server keeps.
type raftFiles struct {
	logs     logs
	stable   map[string][]byte
	numbers  map[string]uint64
	journal  []byte // nil: there is none
	snapshot *snapshot
}

// write is one durable change. apply makes the first n of its parts durable.
type write struct {
	parts int
	apply func(v *volume, n int)
	syncs int
	// transaction is true for a write to raft.db.
	transaction bool
}

// transaction returns a write to raft.db.
func transaction(parts int, apply func(v *volume, n int)) *write {
	return &write{parts: parts, apply: apply, syncs: syncsOfTransaction, transaction: true}
}

// syncTime returns how long a sync takes. fraction is between 0, for writeMin, and 1. The caller holds World.mu.
func (d *Disk) syncTime(fraction float64) time.Duration {
	return time.Duration(max(1, d.slower))*(writeMin+time.Duration(fraction*float64(writeMax-writeMin))) + d.delay
}

// sync waits for syncs that change nothing, and cannot fail.
func (v *volume) sync(times int) {
	h := v.d.h
	h.w.mu.Lock()
	due := h.w.Now() + time.Duration(times)*v.d.syncTime(0.5) + h.cpuDelay
	v.d.lastDue = max(v.d.lastDue, due)
	h.w.mu.Unlock()
	v.settle(due)
}

// slowFor returns how long the writes that have begun will still take, even if the disk is fast again.
func (d *Disk) slowFor() time.Duration {
	d.h.w.mu.Lock()
	defer d.h.w.mu.Unlock()
	return max(d.lastDue-d.h.w.Now(), 0)
}

func newVolume(d *Disk) *volume {
	return &volume{d: d, raftFiles: noRaftFiles(), files: map[string][]byte{}, folders: map[string]*volume{}}
}

func noRaftFiles() raftFiles {
	return raftFiles{logs: newLogs(), stable: map[string][]byte{}, numbers: map[string]uint64{}}
}

func (v *volume) clone() *volume {
	next := newVolume(v.d)
	next.logs = v.logs.clone()
	copyInto(next.stable, v.stable)
	copyInto(next.numbers, v.numbers)
	copyInto(next.files, v.files)
	next.journal = bytes.Clone(v.journal)
	next.snapshot = v.snapshot
	for name, f := range v.folders {
		next.folders[name] = f.clone()
	}
	return next
}

func copyInto[V any](to, from map[string]V) {
	for k, v := range from {
		to[k] = v
	}
}

// write makes one change durable. It waits in virtual time. It takes mu, so the caller
// must not hold it.
func (v *volume) write(w *write) error {
	world, d := v.d.h.w, v.d
	world.mu.Lock()
	if v.inc.down {
		world.mu.Unlock()
		return ErrDead
	}
	fraction, chance, lies := d.rng.Float64(), d.rng.Float64(), d.rng.Float64() < 0.5
	failing := chance < d.failing
	took := time.Duration(w.syncs)*d.syncTime(fraction) + d.h.cpuDelay
	due := world.Now() + took
	if w.transaction {
		due = max(due, v.transactionsEnd+took)
		v.transactionsEnd = due
	}
	d.lastDue = max(d.lastDue, due)
	v.inFlight = append(v.inFlight, w)
	world.mu.Unlock()

	v.settle(due)

	world.mu.Lock()
	defer world.mu.Unlock()
	if v.inc.down {
		return ErrDead // the crash has already decided how much of this write is kept
	}
	v.land(w)
	world.trail.step(world.Now(), "written", d.h.Name)
	switch {
	case d.full:
		return ErrNoSpace
	case failing:
		if lies {
			w.apply(v, 1+d.rng.IntN(w.parts))
		}
		return ErrIO
	}
	w.apply(v, w.parts)
	return nil
}

func (v *volume) land(w *write) {
	for i, other := range v.inFlight {
		if other == w {
			v.inFlight = append(v.inFlight[:i], v.inFlight[i+1:]...)
			return
		}
	}
}

// settle waits until due has come, the disk is not stalled and the host is not paused. It
// returns early if the incarnation is dead.
func (v *volume) settle(due time.Duration) {
	w, h := v.d.h.w, v.d.h
	for {
		w.mu.Lock()
		gate, wait, down, restalled := h.gate, max(due, v.d.stallUntil)-w.Now(), v.inc.down, v.d.restalled
		w.mu.Unlock()
		switch {
		case down:
			return
		case wait > 0:
			timer := time.NewTimer(wait)
			select {
			case <-timer.C:
			case <-restalled:
			case <-v.inc.ctx.Done():
			}
			timer.Stop()
		case gate != nil:
			select {
			case <-gate:
			case <-v.inc.ctx.Done():
			}
		default:
			return
		}
		if v.inc.ctx.Err() != nil {
			return
		}
	}
}
