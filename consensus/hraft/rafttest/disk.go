package rafttest

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Disk is a log store and a stable store whose writes can take time, hang or fail.
type Disk struct {
	*raft.InmemStore
	mu sync.Mutex

	// The fields below change only in Change. Delay is how long each write takes. If Hold
	// is set, writes wait until it is closed. If Fail is set, writes fail with it.
	Delay time.Duration
	Hold  chan struct{}
	Fail  error
}

func NewDisk() *Disk { return &Disk{InmemStore: raft.NewInmemStore()} }

// Change runs change with the mutex held, so that it can set the fields safely.
func (d *Disk) Change(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

// WriteTime returns Delay.
func (d *Disk) WriteTime() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.Delay
}

func (d *Disk) write() error {
	d.mu.Lock()
	delay, hold, err := d.Delay, d.Hold, d.Fail
	d.mu.Unlock()
	if delay > 0 {
		time.Sleep(delay)
	}
	if hold != nil {
		<-hold
	}
	return err
}

func (d *Disk) StoreLogs(l []*raft.Log) error {
	return errors.Join(d.write(), d.InmemStore.StoreLogs(l))
}

func (d *Disk) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

func (d *Disk) SetUint64(k []byte, v uint64) error {
	if err := d.write(); err != nil {
		return err
	}
	return d.InmemStore.SetUint64(k, v)
}

// Get returns a copy, because raft.InmemStore returns its internal slice.
func (d *Disk) Get(k []byte) ([]byte, error) {
	v, err := d.InmemStore.Get(k)
	return slices.Clone(v), err
}
