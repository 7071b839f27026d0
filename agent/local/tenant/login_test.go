package tenant

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/route"
)

type files map[string][]byte

func (f files) Load(key string) ([]byte, error)     { return f[key], nil }
func (f files) Save(key string, value []byte) error { f[key] = value; return nil }

func newSidecar(t *testing.T, cfg Config) *Sidecar {
	cfg.Name, cfg.Join, cfg.Rand, cfg.Log = "pod", []string{"a"}, rand.Reader, slog.New(slog.DiscardHandler)
	cfg.Clock = func() time.Duration { return 0 }
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func welcome(cluster, tenant, prefix string) *linkpb.Welcome {
	return &linkpb.Welcome{Tenant: &linkpb.TenantWelcome{ClusterId: cluster, Tenant: tenant, Agent: tenant + "/pod", Prefixes: []string{prefix, "both/"}}}
}

func TestNameAndPrefixNeverChange(t *testing.T) {
	s := newSidecar(t, Config{Store: files{}})
	if err := errors.Join(s.accept(welcome("c", "shop", "old/")), s.accept(welcome("c", "shop", "new/"))); err != nil {
		t.Fatal(err)
	}
	if err := s.accept(welcome("c", "bank", "bank/")); !errors.As(err, new(route.LoginError)) || s.Name() != "shop/pod" || s.Prefix() != "old/" {
		t.Errorf("got %v, the name %q and the prefix %q", err, s.Name(), s.Prefix())
	}
}

func TestARestartedSidecarNamesItsNewestCluster(t *testing.T) {
	var named string
	cfg := Config{Store: files{}, Token: func() (string, error) { return "token", nil }}
	cfg.Dial = func(_ context.Context, _ string, l *linkpb.Login) (link.UpConn, *linkpb.Welcome, error) {
		named = l.Hello.ClusterId
		return nil, nil, link.ErrClosed
	}
	s := newSidecar(t, cfg)
	if err := errors.Join(s.accept(welcome("lost", "shop", "shop/")), s.accept(welcome("recovered", "shop", "shop/"))); err != nil {
		t.Fatal(err)
	}
	if _, _, _ = newSidecar(t, cfg).login(t.Context(), "a", 1); named != "recovered" {
		t.Errorf("the login names the cluster %q", named)
	}
}
