package daemon

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/internal/telemetry"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestOnlyLastingFaultsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		faults := func() []error {
			if at := time.Since(began).Seconds(); at > 1 && at < 7 || at > 9 && at < 15 || at > 21 && at < 41 {
				return []error{nil, errors.New("broken")}
			}
			return []error{nil}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var got []string
		followFaults(ctx, faults, func(problem string) { got = append(got, time.Since(began).String()+" "+problem) })
		if want := []string{"28s " + describeFaults([]error{errors.New("broken")}), "42s "}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestHungCheckDelaysAStopByOneSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, disk := time.Now(), make(chan struct{})
		defer close(disk)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		finished := runWithGrace(ctx, lastCheckTimeout, func() { <-disk })
		if took := time.Since(began); finished || took != time.Minute+time.Second {
			t.Errorf("finished: %t, after %v", finished, took)
		}
	})
}

// gRPC refuses to send a status with invalid UTF-8, and a liveness probe would then fail.
func TestFaultsFitIntoAStatus(t *testing.T) {
	got := describeFaults([]error{errors.New("first \xff\nsecond"), errors.New(strings.Repeat("é", 1<<20))})
	if !utf8.ValidString(got) || strings.Contains(got, "second") || len(got) > 3*faultLengthMax {
		t.Errorf("got %d bytes: %.100q", len(got), got)
	}
}

// withCertificate gives the agent a self-signed certificate, which is its own CA.
func withCertificate(t *testing.T, o *options.Options, end time.Time) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{NotBefore: end.Add(-time.Hour), NotAfter: end, DNSNames: []string{"agent.test"}}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	key, _ := x509.MarshalPKCS8PrivateKey(private)
	dir := t.TempDir()
	o.KeyFile, o.TLSPeerName = filepath.Join(dir, "cluster.key"), "agent.test"
	o.TLSCert, o.TLSKey, o.TLSCA = filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"), filepath.Join(dir, "ca.crt")
	write(t, o.KeyFile, newKey(t))
	write(t, o.TLSCert, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})))
	write(t, o.TLSCA, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})))
	write(t, o.TLSKey, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
}

func withMetrics(t *testing.T) *telemetry.Telemetry {
	t.Helper()
	tel, err := telemetry.Setup(t.Context(), telemetry.Config{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tel.Shutdown(context.Background()) })
	return tel
}

// running is like start, but returns the daemon too. The end of the test stops it, unless stop was called.
func running(t *testing.T, o options.Options) (d *Daemon, stop func()) {
	t.Helper()
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := d.Run(ctx); err != nil {
			t.Errorf("Run: %v", err)
		}
	}()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return d, stop
}

func isHealthy(st raftlock.Status) bool { return len(st.Conditions) == 0 }

func rename(t *testing.T, from, to string) {
	t.Helper()
	if err := os.Rename(from, to); err != nil {
		t.Fatal(err)
	}
}

// awaitRestartProblem waits until the status names all the parts, and checks that only the alert changes with it.
func awaitRestartProblem(t *testing.T, o options.Options, parts ...string) {
	t.Helper()
	awaitStatus(t, o, "that a restart would fail", func(st raftlock.Status) bool {
		lacks := func(part string) bool { return !strings.Contains(st.Doing, part) }
		return !slices.ContainsFunc(parts, lacks) && !lacks("a restart would fail") && st.Conditions.Ready()
	})
	if n := scrape(t, o.Socket); n[`raftlock_problem{problem="other"}`] != 1 || n["raftlock_serving"] != 1 {
		t.Errorf("the metrics are %v", n)
	}
}

// A server and a tenant's sidecar lose a file of each kind that they reload, and get it back.
func TestReloadedFilesThatWouldFailAStart(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	server, pins := withTenantPort(t)
	withCertificate(t, &server, time.Now().Add(time.Hour))
	tenant := alone(t)
	tenant.Dev, tenant.Role, tenant.ServerPins, tenant.TokenFile = false, options.RoleTenant, pins, filepath.Join(t.TempDir(), "token")
	write(t, tenant.TokenFile, "token")
	for _, o := range []*options.Options{&server, &tenant} {
		o.PolicyFile, o.Telemetry = filepath.Join(t.TempDir(), "policy.yaml"), withMetrics(t)
		write(t, o.PolicyFile, "rules: [{who: anyone, may: [take, read]}]")
	}
	d, _ := running(t, server)
	tenant.Join = []string{d.tenants.Address}
	running(t, tenant)
	awaitStatus(t, tenant, "that it is healthy", isHealthy)

	broken := []string{server.KeyFile, server.TLSCA, server.PolicyFile, tenant.TokenFile, tenant.PolicyFile}
	for _, path := range broken {
		rename(t, path, path+".good")
		write(t, path, "{{ placeholder }}")
	}
	awaitRestartProblem(t, server, broken[:3]...)
	awaitRestartProblem(t, tenant, broken[3:]...)
	if server.Validate() == nil || tenant.Validate() == nil {
		t.Error("an agent would start")
	}
	for _, path := range broken {
		rename(t, path+".good", path)
	}
	awaitStatus(t, server, "that it is healthy", isHealthy)
	awaitStatus(t, tenant, "that it is healthy", isHealthy)

	// This has the form of a token, so only the leader can tell.
	write(t, tenant.TokenFile, "${TOKEN}")
	awaitRestartProblem(t, tenant, tenant.TokenFile+" has no token of tenant shop")
	write(t, server.TenantPort.File, fmt.Sprintf("tenants: {shop: {tokens: [%q, %q]}}", tenants.Hash("token"), tenants.Hash("${TOKEN}")))
	awaitStatus(t, tenant, "that it is healthy", isHealthy)
}

func TestRunningAgentReportsAnExposedKey(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	o := alone(t)
	dir, err := os.MkdirTemp("/tmp", "rl") // TMPDIR may be private
	succeed(t, err, os.Chmod(dir, 0o755))
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	o.KeyFile, o.Telemetry = filepath.Join(dir, "secret"), withMetrics(t)
	write(t, o.KeyFile, newKey(t))
	running(t, o)
	awaitStatus(t, o, "that it is healthy", isHealthy)
	succeed(t, os.Chmod(o.KeyFile, 0o644))
	awaitRestartProblem(t, o, o.KeyFile+": every user")
	succeed(t, os.Chmod(o.KeyFile, 0o600))
	awaitStatus(t, o, "that it is healthy", isHealthy)
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}
