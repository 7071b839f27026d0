package uds

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

func TestAncestors(t *testing.T) {
	type row struct {
		parent int32
		ticks  uint64
	}
	type table map[int32]row
	for _, c := range []struct {
		name string
		proc table
		// later replaces proc after the first read.
		later table
		want  []Ancestor
	}{
		{name: "up to PID 1", proc: table{9: {5, 90}, 5: {1, 50}, 1: {0, 1}}, want: []Ancestor{{5, 50}, {1, 1}}},
		{name: "started in one tick", proc: table{9: {5, 90}, 5: {0, 90}}, want: []Ancestor{{5, 90}}},
		{name: "a parent in an outer namespace", proc: table{9: {0, 90}}},
		{name: "a hidden grandparent", proc: table{9: {5, 90}, 5: {1, 50}}, want: []Ancestor{{5, 50}}},
		{name: "the peer is gone", proc: table{5: {0, 50}}},
		{name: "the peer's PID is reused", proc: table{9: {5, 95}, 5: {0, 50}}},
		{name: "the parent exits", proc: table{9: {5, 90}}, later: table{9: {3, 90}, 3: {0, 30}}, want: []Ancestor{{3, 30}}},
		{
			name: "the parent's PID is reused", proc: table{9: {5, 90}},
			later: table{9: {3, 90}, 3: {0, 30}, 5: {4, 99}, 4: {0, 40}}, want: []Ancestor{{3, 30}},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			reads := 0
			k := &Kernel{stat: func(pid int32) ([]byte, error) {
				if reads++; reads == 2 && c.later != nil {
					c.proc = c.later
				}
				r, ok := c.proc[pid]
				if !ok {
					return nil, os.ErrNotExist
				}
				return fmt.Appendf(nil, "%d (a) S 7 (b) S %d 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 %d 5\n", pid, r.parent, r.ticks), nil
			}}
			got := (&Peer{PID: 9, StartTicks: 90, kernel: k}).Ancestors()
			if !slices.Equal(got, c.want) || reads > 10 {
				t.Errorf("got %v after %d reads, want %v", got, reads, c.want)
			}
		})
	}
	if got := (&Peer{PID: 9}).Ancestors(); got != nil {
		t.Errorf("a hidden process has the ancestors %v", got)
	}
}

func TestAncestorsOfARealChild(t *testing.T) {
	d := newDoor(t, NewKernel())
	self := d.dialSelf()
	startChild(t, "connect", d.path)
	child, _ := d.mustAccept()
	want := append([]Ancestor{{self.PID, self.StartTicks}}, self.Ancestors()...)
	if got := child.Ancestors(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
