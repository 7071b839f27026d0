package service

import (
	"google.golang.org/grpc"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// SaveSnapshot streams a backup. Unless q.Stale is set, the backup includes every change
// acknowledged before the call: a linearizable read first determines the log index to cover.
func (d *Admin) SaveSnapshot(q *api.SaveSnapshotRequest, st grpc.ServerStreamingServer[api.SaveSnapshotResponse]) error {
	var index uint64
	if !q.Stale {
		r, err := d.s.query(st.Context(), &linkpb.Query{Query: &linkpb.Query_Get{Get: &linkpb.GetLock{}}})
		if err != nil {
			return err
		}
		index = r.Index
	}
	err := d.s.a.SendSnapshot(st.Context(), index, func(p *linkpb.SnapshotPart) error {
		return st.Send(&api.SaveSnapshotResponse{Size: p.Size, Part: p.Part})
	})
	if err != nil {
		return d.s.refusal(err, reads)
	}
	return nil
}
