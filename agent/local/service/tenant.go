package service

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/local/lines"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Tenant is what the services need from *tenant.Sidecar.
type Tenant interface {
	Local
	// Known returns a channel that is closed once the leader has told the sidecar its name and prefix.
	Known() <-chan struct{}
	Prefix() Prefix
	// Describe adds the tenant and the leader to a status.
	Describe(context.Context, *api.StatusResponse)
}

// NewTenant makes the service of a tenant's sidecar. Config's Seen and Security are not used.
func NewTenant(t Tenant, cfg Config) *API {
	s := New(unpeered{Local: t}, cfg)
	s.tenant = t
	return s
}

func (s *API) prefix() Prefix {
	if s.tenant == nil {
		return ""
	}
	return s.tenant.Prefix()
}

// host returns what serves the streams of sessions.
func (s *API) host() lines.Host {
	if s.tenant == nil {
		return s.a.Sessions()
	}
	return tenantHost{s.a.Sessions(), s.tenant}
}

// Server returns the service for the application socket.
func (s *API) Server() api.RaftLockServer {
	if s.tenant == nil {
		return s.Audited()
	}
	return tenantAPI{RaftLockServer: s.Audited(), s: s}
}

// tenantAPI translates the lock names of a tenant's applications. Policy, audit log and traces have
// the cluster's names.
type tenantAPI struct {
	api.RaftLockServer // for Session and Status
	s                  *API
}

func (t tenantAPI) Get(ctx context.Context, q *api.GetRequest) (*api.GetResponse, error) {
	return prefixed(ctx, t.s, q, t.RaftLockServer.Get)
}

func (t tenantAPI) GetSeveral(ctx context.Context, q *api.GetSeveralRequest) (*api.GetSeveralResponse, error) {
	return prefixed(ctx, t.s, q, t.RaftLockServer.GetSeveral)
}

func (t tenantAPI) List(ctx context.Context, q *api.ListRequest) (*api.ListResponse, error) {
	return prefixed(ctx, t.s, q, t.RaftLockServer.List)
}

func (t tenantAPI) CheckToken(ctx context.Context, q *api.CheckTokenRequest) (*api.CheckTokenResponse, error) {
	return prefixed(ctx, t.s, q, t.RaftLockServer.CheckToken)
}

func (t tenantAPI) Acquire(ctx context.Context, q *api.AcquireRequest) (*api.AcquireResponse, error) {
	return prefixed(ctx, t.s, q, t.RaftLockServer.Acquire)
}

func (t tenantAPI) Take(ctx context.Context, q *api.TakeRequest) (*api.AcquireResponse, error) {
	return prefixed(ctx, t.s, q, t.RaftLockServer.Take)
}

func (t tenantAPI) Renew(ctx context.Context, q *api.RenewRequest) (*api.RenewResponse, error) {
	return prefixed(ctx, t.s, q, t.RaftLockServer.Renew)
}

func (t tenantAPI) Release(ctx context.Context, q *api.ReleaseRequest) (*api.ReleaseResponse, error) {
	return prefixed(ctx, t.s, q, t.RaftLockServer.Release)
}

func (t tenantAPI) ForceRelease(ctx context.Context, q *api.ForceReleaseRequest) (*api.ForceReleaseResponse, error) {
	return prefixed(ctx, t.s, q, t.RaftLockServer.ForceRelease)
}

func (t tenantAPI) AskRelease(ctx context.Context, q *api.AskReleaseRequest) (*api.AskReleaseResponse, error) {
	return prefixed(ctx, t.s, q, t.RaftLockServer.AskRelease)
}

func (t tenantAPI) Watch(q *api.WatchRequest, to grpc.ServerStreamingServer[api.WatchResponse]) error {
	_, err := prefixed(to.Context(), t.s, q, func(_ context.Context, q *api.WatchRequest) (*api.WatchResponse, error) {
		return nil, t.RaftLockServer.Watch(q, tenantWatch{to, t.s.tenant.Prefix()})
	})
	return err
}

type tenantWatch struct {
	grpc.ServerStreamingServer[api.WatchResponse]
	prefix Prefix
}

func (w tenantWatch) Send(r *api.WatchResponse) error {
	w.prefix.strip(r)
	return w.ServerStreamingServer.Send(r)
}

// prefixed serves a request with the cluster's lock names.
func prefixed[Q, R proto.Message](ctx context.Context, s *API, q Q, serve func(context.Context, Q) (R, error)) (r R, err error) {
	if err := s.awaitTenant(ctx); err != nil {
		return r, err
	}
	prefix, complaint := s.tenant.Prefix(), ""
	q = proto.CloneOf(q)
	eachName(q, func(name *string) { complaint = cmp.Or(complaint, prefix.Check(*name)) })
	if _, several := any(q).(*api.GetSeveralRequest); complaint != "" && !several { // its other reads go on
		return r, refused(api.Reason_REASON_INVALID, complaint)
	}
	prefix.add(q)
	r, err = serve(ctx, q)
	prefix.strip(r)
	return r, err
}

// awaitTenant waits until the sidecar knows its tenant. It fails while the cluster refuses the sidecar.
func (s *API) awaitTenant(ctx context.Context) error {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	for {
		changed := s.a.Sessions().ReachChanged()
		if why, detail := s.a.Sessions().Refusal(); why != api.Reason_REASON_OK {
			return refused(why, detail)
		}
		select {
		case <-s.tenant.Known():
			return nil
		case <-changed:
		case <-ctx.Done():
			return s.refusal(errors.Join(plain.ErrNotSent, plain.Unreached(s.a.Reach())), reads)
		}
	}
}

// tenantHost translates the lock names on the streams of sessions.
type tenantHost struct {
	*session.Host
	tenant Tenant
}

func (h tenantHost) Serve(ctx context.Context, st session.Stream, peer session.Peer) error {
	open, closed := context.WithCancel(ctx)
	defer closed()
	return h.Host.Serve(ctx, tenantStream{st.(session.CountedStream), h.tenant, open.Done(), closed}, peer)
}

type tenantStream struct {
	session.CountedStream
	tenant Tenant
	closed <-chan struct{}
	close  func()
}

// Recv holds a request with a name back until the prefix is known. No session is attached before that.
func (s tenantStream) Recv() (*api.SessionRequest, error) {
	q, err := s.CountedStream.Recv()
	if err != nil || q.GetAcquire() == nil && q.GetTake() == nil && q.GetReconcile() == nil {
		return q, err
	}
	select {
	case <-s.tenant.Known():
		s.tenant.Prefix().add(q)
		return q, nil
	case <-s.closed:
		return nil, context.Canceled
	}
}

func (s tenantStream) Send(r *api.SessionResponse) error {
	s.tenant.Prefix().strip(r)
	return s.CountedStream.Send(r)
}

func (s tenantStream) Close() {
	s.close()
	s.CountedStream.Close()
}

// tenantMethods are the administrator's requests that concern only the tenant's locks.
var tenantMethods = []string{"ForceRelease", "FindHolds", "ForceReleaseHolds", "May"}

// RegisterTenantAdmin registers the services for the administrator's socket of a tenant's sidecar. It
// denies all requests but tenantMethods.
func (s *API) RegisterTenantAdmin(to grpc.ServiceRegistrar) {
	denied := refused(api.Reason_REASON_DENIED, "a tenant's sidecar cannot administer the cluster; ask its operator, who can do this on a server")
	to.RegisterService(denying(api.Admin_ServiceDesc, denied), tenantAdmin{NewAdmin(s)})
	to.RegisterService(denying(api.Founding_ServiceDesc, denied), api.UnimplementedFoundingServer{})
}

// denying returns a copy of a service, in which all requests but tenantMethods fail with denied.
func denying(service grpc.ServiceDesc, denied error) *grpc.ServiceDesc {
	service.Methods, service.Streams = slices.Clone(service.Methods), slices.Clone(service.Streams)
	for i, m := range service.Methods {
		if !slices.Contains(tenantMethods, m.MethodName) {
			service.Methods[i].Handler = func(any, context.Context, func(any) error, grpc.UnaryServerInterceptor) (any, error) {
				return nil, denied
			}
		}
	}
	for i := range service.Streams {
		service.Streams[i].Handler = func(any, grpc.ServerStream) error { return denied }
	}
	return &service
}

type tenantAdmin struct{ *Admin }

func (t tenantAdmin) ForceRelease(ctx context.Context, q *api.ForceReleaseRequest) (*api.ForceReleaseResponse, error) {
	return prefixed(ctx, t.s, q, t.Admin.ForceRelease)
}

func (t tenantAdmin) FindHolds(ctx context.Context, q *api.FindHoldsRequest) (*api.FindHoldsResponse, error) {
	return prefixed(ctx, t.s, q, t.Admin.FindHolds)
}

func (t tenantAdmin) ForceReleaseHolds(ctx context.Context, q *api.ForceReleaseHoldsRequest) (*api.ForceReleaseHoldsResponse, error) {
	return prefixed(ctx, t.s, q, t.Admin.ForceReleaseHolds)
}

func (t tenantAdmin) May(ctx context.Context, q *api.MayRequest) (*api.MayResponse, error) {
	return prefixed(ctx, t.s, q, t.Admin.May)
}

// administrator returns who revokes a lock through the administrator's socket. The leader wants a
// tenant's sidecar named.
func (s *API) administrator() string {
	if s.tenant == nil {
		return byAdministrator
	}
	return s.a.Sessions().IdentityInLog(byAdministrator)
}
