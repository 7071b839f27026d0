package service

import (
	"errors"

	"google.golang.org/grpc"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/link/linkpb"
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

// RestoreSnapshot makes a new cluster from a backup, or, in a dry run, reports what would be lost.
func (d *Admin) RestoreSnapshot(st grpc.ClientStreamingServer[api.RestoreSnapshotRequest, api.RecoverResponse]) error {
	first, err := st.Recv()
	if err != nil {
		return err
	}
	if err := checkAbove(first.Above); err != nil {
		return err
	}
	o := recovery.Options{Now: first.Now, Above: first.Above}
	if first.Look {
		ctx, cancel := bounded(st.Context())
		defer cancel()
		answer, err := d.looked(d.s.cfg.Recovery.LookToRestore(ctx, o))
		if err != nil {
			return err
		}
		return st.SendAndClose(answer)
	}
	result, err := d.s.cfg.Recovery.Restore(st.Context(), &upload{stream: st, part: first.Part}, o)
	switch {
	case errors.Is(err, recovery.ErrBackup):
		return refused(api.Reason_REASON_INVALID, err.Error())
	case err != nil:
		return d.unrecovered(err)
	}
	return st.SendAndClose(recovered(result))
}

// upload reads the file that a client sends in parts.
type upload struct {
	stream grpc.ClientStreamingServer[api.RestoreSnapshotRequest, api.RecoverResponse]
	part   []byte
}

func (u *upload) Read(b []byte) (int, error) {
	for len(u.part) == 0 {
		r, err := u.stream.Recv()
		if err != nil {
			return 0, err // io.EOF after the last part
		}
		u.part = r.Part
	}
	n := copy(b, u.part)
	u.part = u.part[n:]
	return n, nil
}
