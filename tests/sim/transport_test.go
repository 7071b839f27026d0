package sim

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// The real transport waits for 10 s. So a vote must arrive whenever its write ends, also just before the simulated
// transport looks whether the voter is still writing.
func TestSlowVoteArrives(t *testing.T) {
	for sync := 100 * time.Millisecond; sync < 1500*time.Millisecond; sync += 10 * time.Millisecond {
		inWorld(t, func(t *testing.T, w *World, a, b *Host) {
			w.Net.SetDelay(30*time.Millisecond, 30*time.Millisecond)
			b.Disk.SetDelay(sync)
			requests := b.Transport().Consumer()
			go func() {
				request := <-requests
				request.Respond(&raft.RequestVoteResponse{}, b.Disk.Stable().SetUint64([]byte("term"), 1))
			}()
			err := a.Transport().RequestVote("", raft.ServerAddress(b.Addr()), &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
			if err != nil {
				t.Fatalf("with syncs of %v: %v", sync, err)
			}
		})
	}
}
