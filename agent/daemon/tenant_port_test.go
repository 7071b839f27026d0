package daemon

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/trust"
)

// withTenantPort returns the options of a lone server that accepts the token "token", and its pin.
func withTenantPort(t *testing.T) (options.Options, trust.Pins) {
	t.Helper()
	o, dir := alone(t), t.TempDir()
	public, private, _ := ed25519.GenerateKey(nil)
	certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	if err != nil {
		t.Fatal(err)
	}
	key, _ := x509.MarshalPKCS8PrivateKey(private)
	o.KeyFile = filepath.Join(dir, "cluster.key")
	o.TenantPort = options.TenantPort{File: filepath.Join(dir, "tenants.yaml"), Listen: "127.0.0.1:0", Cert: filepath.Join(dir, "crt"), Key: filepath.Join(dir, "key")}
	write(t, o.KeyFile, newKey(t))
	write(t, o.TenantPort.File, fmt.Sprintf("tenants: {shop: {tokens: [%q]}}", tenants.Hash("token")))
	write(t, o.TenantPort.Cert, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})))
	write(t, o.TenantPort.Key, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	return o, trust.Pins{trust.Pin(certificate)}
}

func TestTenantPortOptions(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	valid, _ := withTenantPort(t)
	for want, change := range map[string]func(*options.Options){
		"--tenants-file needs --key-file": func(o *options.Options) { o.KeyFile = "" },
		"no --insecure-plaintext":         func(o *options.Options) { o.InsecurePlaintext = true },
		"--tenants-file is missing":       func(o *options.Options) { o.TenantPort.File = "" },
		"crt:1: expected lines":           func(o *options.Options) { o.TenantPort.File = o.TenantPort.Cert },
		`--tenants-listen "7953"`:         func(o *options.Options) { o.TenantPort.Listen = "7953" },
		"raftlock tenant cert":            func(o *options.Options) { o.TenantPort.Key = "" },
		"--tenants-key " + valid.KeyFile:  func(o *options.Options) { o.TenantPort.Key = o.KeyFile },
		"only in a Kubernetes pod":        func(o *options.Options) { o.TenantPort.Audience = "raftlock" },
	} {
		o := valid
		if change(&o); !strings.Contains(fmt.Sprint(o.Validate()), want) {
			t.Errorf("got %v, want %q", o.Validate(), want)
		}
	}
}

func TestCheckKnowsTheFormerFirstPrefixes(t *testing.T) {
	o, _ := withTenantPort(t)
	d := &Daemon{opt: o, log: o.Log}
	if err := errors.Join(d.openData(), d.openTenantPort()); err != nil {
		t.Fatal(err)
	}
	d.closeOpened()
	for _, step := range []struct{ entry, want string }{
		{"locks: [a/, shop/], confirm-first-prefix: a/", "<nil>"},
		{"locks: [a/]", `changes from "shop/" to "a/"`}, // the check before has stored nothing
		{"locks: [shop/, a/]", "<nil>"},
	} {
		write(t, o.TenantPort.File, "tenants: {shop: {"+step.entry+"}}")
		if err := o.Validate(); !strings.Contains(fmt.Sprint(err), step.want) {
			t.Errorf("%s: got %v, want %s", step.entry, err, step.want)
		}
	}
}

func TestTenantPortIsAdvertised(t *testing.T) {
	for listen, want := range map[string]string{"127.0.0.1:0": "127.0.0.9:", "127.0.0.2:0": "127.0.0.2:"} {
		o, _ := withTenantPort(t)
		o.Advertise, o.TenantPort.Listen = "127.0.0.9", listen
		d := &Daemon{opt: o, log: o.Log}
		if err := errors.Join(d.openData(), d.openTenantPort()); err != nil {
			t.Fatal(err)
		}
		if want += fmt.Sprint(d.tenants.listener.Addr().(*net.TCPAddr).Port); d.tenants.Address != want {
			t.Errorf("--tenants-listen %s: got %s, want %s", listen, d.tenants.Address, want)
		}
		d.closeOpened()
	}
}

func TestRemovingATenantEndsItsLink(t *testing.T) {
	t.Parallel()
	o, pins := withTenantPort(t)
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(within(t))
	done := make(chan error, 1)
	go func() { done <- d.Run(ctx) }()
	defer func() { stop(); <-done }()
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return pins.Dial(ctx, addr, func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		})
	}
	login := &linkpb.Login{Token: "token", Hello: &linkpb.Hello{VersionMin: link.VersionMin, VersionMax: link.VersionMax, Agent: "pod", Incarnation: link.Incarnation(nil)}}
	conn, _, err := link.DialTenant(ctx, dial, d.tenants.Address, login)
	for errors.Is(err, link.ErrRefused) { // the cluster is still starting
		<-time.After(50 * time.Millisecond)
		conn, _, err = link.DialTenant(ctx, dial, d.tenants.Address, login)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	write(t, o.TenantPort.File, "tenants: {}")
	late := time.AfterFunc(20*time.Second, conn.Close) // 2 s on an idle machine
	if _, err := conn.Recv(); err == nil || !late.Stop() {
		t.Errorf("the server did not end the link: %v", err)
	}
	if _, w, _ := link.DialTenant(ctx, dial, d.tenants.Address, login); w.GetRefusal() != linkpb.Welcome_REFUSAL_DENIED {
		t.Errorf("the next login gets %v", w)
	}
}
