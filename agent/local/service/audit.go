package service

import (
	"context"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/translate"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// Audited returns the service for the application socket, wrapped to record refused requests in the
// audit log.
func (s *API) Audited() api.RaftLockServer {
	if s.cfg.Audit == nil {
		return s
	}
	return audited{s}
}

// audited records the refusals of every request that concerns locks. The events of locks
// themselves are recorded by packages plain and session.
type audited struct{ *API }

func (a audited) Acquire(ctx context.Context, q *api.AcquireRequest) (*api.AcquireResponse, error) {
	r, err := a.API.Acquire(ctx, q)
	return r, a.note(ctx, q.Lock, q.Owner, err)
}

func (a audited) Renew(ctx context.Context, q *api.RenewRequest) (*api.RenewResponse, error) {
	r, err := a.API.Renew(ctx, q)
	return r, a.note(ctx, q.Lock, q.Owner, err)
}

func (a audited) Release(ctx context.Context, q *api.ReleaseRequest) (*api.ReleaseResponse, error) {
	r, err := a.API.Release(ctx, q)
	return r, a.note(ctx, q.Lock, q.Owner, err)
}

func (a audited) Get(ctx context.Context, q *api.GetRequest) (*api.GetResponse, error) {
	r, err := a.API.Get(ctx, q)
	return r, a.note(ctx, q.Lock, "", err)
}

func (a audited) List(ctx context.Context, q *api.ListRequest) (*api.ListResponse, error) {
	r, err := a.API.List(ctx, q)
	return r, a.note(ctx, "", "", err)
}

func (a audited) ForceRelease(ctx context.Context, q *api.ForceReleaseRequest) (*api.ForceReleaseResponse, error) {
	r, err := a.API.ForceRelease(ctx, q)
	return r, a.note(ctx, q.Lock, "", err)
}

// note records err in the audit log if it is a refusal, and returns err.
func (a audited) note(ctx context.Context, lock, owner string, err error) error {
	st := status.Convert(err)
	for _, d := range st.Details() {
		info, ok := d.(*errdetails.ErrorInfo)
		if ok && translate.Outcome(api.Reason(api.Reason_value["REASON_"+info.Reason])) == measure.Refused {
			a.record(ctx, audit.Event{What: audit.Refused, Lock: lock, Owner: owner, Reason: info.Reason, Detail: st.Message()})
		}
	}
	return err
}

// record adds the request's caller and trace id to an event, and writes it to the audit log.
func (s *API) record(ctx context.Context, e audit.Event) {
	if s.cfg.Audit == nil {
		return
	}
	if s.cfg.Caller != nil {
		e.Caller = s.cfg.Caller(ctx)
	}
	e.TraceID = audit.TraceOf(ctx)
	s.cfg.Audit(e)
}
