package service

import (
	"context"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/raftlock/raftlock/agent/local/session"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// refusedTenant is a sidecar with a wrong token.
type refusedTenant struct {
	Tenant
	sessions *session.Host
}

func (t refusedTenant) Sessions() *session.Host { return t.sessions }

type registrar func(*grpc.ServiceDesc, any)

func (r registrar) RegisterService(service *grpc.ServiceDesc, server any) { r(service, server) }

// A new method fails here until it goes through prefixed.
func TestEveryRequestPassesTheTenantsGate(t *testing.T) {
	sessions := (&standIn{}).Sessions()
	sessions.SetRefusal(api.Reason_REASON_DENIED, "wrong token")
	s := NewTenant(refusedTenant{sessions: sessions}, Config{})
	call := registrar(func(service *grpc.ServiceDesc, server any) {
		for _, m := range service.Methods {
			want := "wrong token"
			if m.MethodName == "Status" {
				continue
			} else if service.ServiceName == api.Admin_ServiceDesc.ServiceName && !slices.Contains(tenantMethods, m.MethodName) {
				want = "cannot administer"
			}
			_, err := m.Handler(server, context.Background(), func(any) error { return nil }, nil)
			if !isFor(err, api.Reason_REASON_DENIED) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want DENIED: %s", m.MethodName, err, want)
			}
		}
	})
	api.RegisterRaftLockServer(call, s.Server())
	s.RegisterTenantAdmin(call)
}

func TestTenantsSidecarDeniesInitAndBackups(t *testing.T) {
	var denied []string
	NewTenant(refusedTenant{sessions: (&standIn{}).Sessions()}, Config{}).RegisterTenantAdmin(registrar(func(service *grpc.ServiceDesc, server any) {
		for _, stream := range service.Streams {
			if isFor(stream.Handler(server, nil), api.Reason_REASON_DENIED) {
				denied = append(denied, stream.StreamName)
			}
		}
	}))
	if want := []string{"SaveSnapshot", "RestoreSnapshot", "Init"}; !slices.Equal(denied, want) {
		t.Errorf("the sidecar denies the streams %q, want %q", denied, want)
	}
}
