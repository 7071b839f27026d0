package main

import (
	"bufio"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/raftlock/raftlock/internal/child"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// floodWarmUp lets a flood use up its tenant's bursts.
const floodWarmUp = 1500 * time.Millisecond

// flood measures a quiet tenant's acquires without and with each flood. What a flood has put into the
// state stays there.
func (b *bench) flood(ctx context.Context, s system) error {
	c, err := newCluster(s, b.dir, b.keyFile)
	if err != nil {
		return err
	}
	defer c.kill()
	if err := c.add(ctx, voters+1); err != nil {
		return err
	}
	var names []string
	for i := range 100 {
		names = append(names, fmt.Sprint(i))
	}
	var quiet holders
	defer quiet.close(ctx)
	if err := quiet.add(ctx, c.socket(voters), b.ttl, names...); err != nil {
		return err
	}
	memory, disk := 0.0, 0.0
	for _, f := range floods {
		if !b.floods.MatchString(f.name) {
			continue
		}
		without, err := medianAcquire(ctx, quiet.sessions[0], b.duration)
		if err != nil {
			return err
		}
		stop, err := startFlood(ctx, f.name, c.address(c.leader()), b.pin)
		if err != nil {
			return err
		}
		with, err := medianAcquire(ctx, quiet.sessions[0], b.duration)
		stop()
		if err != nil {
			return fmt.Errorf("beside the flood %s: %w", f.name, err)
		}
		b.table.add("median acquire without a flood, ms", c.name, without)
		b.table.add("times as long beside "+f.name, c.name, with/without)
		used, err := c.usage()
		if err != nil {
			return err
		}
		for i := range voters {
			memory, disk = max(memory, float64(used[i].memory)), max(disk, diskUse(c.dataDir(i)))
		}
	}
	b.table.add("locks lost", c.name, float64(quiet.lost()))
	b.table.add("private memory of the largest voter, MB", c.name, memory/1e6)
	b.table.add("largest data directory, MB", c.name, disk/1e6)
	return nil
}

// startFlood starts this program again as a flood, at the lowest priority, and waits until it is under way.
func startFlood(ctx context.Context, name, leader, pin string) (stop func(), err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "nice", "-n", "39", self, floodCommand, name, leader, pin)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := child.Start(cmd); err != nil {
		return nil, err
	}
	stop = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it reports the signal
		_ = sleep(ctx, time.Second)
	}
	if !bufio.NewScanner(out).Scan() {
		stop()
		return nil, fmt.Errorf("the flood %s has not begun", name)
	}
	return stop, sleep(ctx, floodWarmUp)
}

// medianAcquire returns the median time of an acquire, in milliseconds. Pauses keep the acquires
// within the tenant's quota.
func medianAcquire(ctx context.Context, s *raftlock.Session, d time.Duration) (float64, error) {
	var all []float64
	for end := time.Now().Add(d); time.Now().Before(end); _ = sleep(ctx, 3*time.Millisecond) {
		took, err := timedAcquire(ctx, s)
		if err != nil {
			return 0, err
		}
		all = append(all, took.Seconds()*1000)
	}
	return median(all), nil
}

func diskUse(dir string) (bytes float64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil // a snapshot may have been deleted
		}
		if info, err := entry.Info(); err == nil {
			bytes += float64(info.Size())
		}
		return nil
	})
	return bytes
}
