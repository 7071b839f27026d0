package admin

import (
	"errors"
	"log/slog"

	"google.golang.org/grpc"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/agent/local/service"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// RestoreSnapshot makes a new cluster from a backup, or, in a dry run, reports what would be lost.
func (d *Server) RestoreSnapshot(st grpc.ClientStreamingServer[api.RestoreSnapshotRequest, api.RecoverResponse]) error {
	first, err := st.Recv()
	if err != nil {
		return err
	}
	if err := checkAbove(first.Above); err != nil {
		return err
	}
	o := recovery.Options{Now: first.Now, Above: first.Above}
	if first.Look {
		ctx, cancel := service.Bounded(st.Context())
		defer cancel()
		answer, err := d.looked(d.Recovery.LookToRestore(ctx, o))
		if err != nil {
			return err
		}
		return st.SendAndClose(answer)
	}
	d.LogChange(st.Context(), slog.LevelWarn, "the administrator asks for a restore", "now", o.Now, "above", o.Above)
	result, err := d.Recovery.Restore(st.Context(), &upload{stream: st, part: first.Part}, o)
	switch {
	case errors.Is(err, recovery.ErrBackup):
		return invalid(err.Error())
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
