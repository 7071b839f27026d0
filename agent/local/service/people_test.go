package service

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// A read tells what the leader knows of those who hold a lock and wait for it. It names no other
// lock that the caller may not read.
func TestPeopleOfALock(t *testing.T) {
	withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
		d.s.cfg.Policy = rulesOfTest{}
		l := lockOf(command.Mode_MODE_PERMIT, 5, 6, 7)
		a.lock, l.HeldBy[0].WaitsFor, l.HeldBy[0].WaitsForOwner = l, "other", "p"
		l.HeldBy[1].WaitsFor, l.HeldBy[1].WaitsForOwner = "secret", "p"
		l.HeldBy[1].Process, l.HeldBy[1].LeaseLeftNanos = uint32(api.Process_PROCESS_SILENT), proto.Uint64(7e9)
		l.HeldBy[1].HeldNanos = 8e9
		l.HeldBy[2].Holder.Session = nil
		l.Queue = []*linkpb.LockWaiter{{Waiter: &command.Holder{Owner: "q"}, ExpectedWaitNanos: 4e9}}
		r, err := d.s.Get(t.Context(), &api.GetRequest{Lock: "x", People: true})
		if err != nil {
			t.Fatal(err)
		}
		first, second, third := r.Lock.HeldBy[0], r.Lock.HeldBy[1], r.Lock.HeldBy[2]
		if first.WaitsFor != "other" || first.WaitsForOwner != "p" || second.WaitsFor != "" || second.WaitsForOwner != "" ||
			second.Process != api.Process_PROCESS_SILENT || third.Process != api.Process_PROCESS_GONE || second.GetLeaseLeftNanos() != 7e9 || second.HeldNanos != 8e9 || r.Lock.Queue[0].ExpectedWaitNanos != 4e9 {
			t.Errorf("read %v", r.Lock)
		}
	})
}

// The filters of a list concern every holder of a lock, and locks that are only kept.
func TestListFilters(t *testing.T) {
	several := lockOf(command.Mode_MODE_SHARED, 5, 5)
	several.LeaseLeftNanos, several.HeldBy[0].LeaseLeftNanos, several.HeldBy[1].LeaseLeftNanos = proto.Uint64(9e9), proto.Uint64(9e9), proto.Uint64(2e9)
	one := lockOf(0, 5)
	one.LeaseLeftNanos = proto.Uint64(9e9)
	kept := keptLock()
	kept.KeptNanos = 9e9
	for _, c := range []struct {
		name           string
		lock           *linkpb.LockInfo
		expiring, held bool
	}{
		{"a holder whose lease lasts", one, false, true},
		{"the lease of one holder ends soon", several, true, true},
		{"kept for long", kept, false, false},
		{"kept for a moment", keptLock(), true, false},
	} {
		withAdmin(t, func(t *testing.T, a *scripted, d *Admin) {
			a.lock = c.lock
			for _, q := range []struct {
				*api.ListRequest
				want bool
			}{{&api.ListRequest{ExpiringNanos: 5e9}, c.expiring}, {&api.ListRequest{Held: true}, c.held}, {&api.ListRequest{}, true}} {
				if r, err := d.s.List(t.Context(), q.ListRequest); err != nil || len(r.Locks) == 1 != q.want {
					t.Errorf("%s: %v: %v, %v", c.name, q.ListRequest, r, err)
				}
			}
		})
	}
}

// A watch tells all holders of a lock in messages that are not too large.
func TestWatchOfManyHolders(t *testing.T) {
	l := lockOf(command.Mode_MODE_SHARED, make([]uint64, command.HoldersMax)...)
	l.Lock = strings.Repeat("x", command.NameBytesMax)
	for _, h := range l.HeldBy {
		h.Holder.Owner = strings.Repeat("o", command.NameBytesMax)
	}
	changes := 0
	for _, r := range begins([]*linkpb.LockInfo{l}, false) {
		changes += len(r.Changes)
		if size := proto.Size(r); size > 1<<20 {
			t.Errorf("a message has %d bytes", size)
		}
	}
	if changes != command.HoldersMax {
		t.Errorf("told %d changes", changes)
	}
}
