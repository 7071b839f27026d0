package daemon

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/raftlock/raftlock/agent/daemon/options"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/telemetry"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// startWithPatterns is start, with new metrics as in a new process.
func startWithPatterns(t *testing.T, o options.Options) (stop func()) {
	tel, err := telemetry.Setup(t.Context(), telemetry.Config{Log: slog.New(slog.DiscardHandler), Patterns: o.MetricsPatterns()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tel.Shutdown(context.Background()) })
	o.Telemetry = tel
	return start(t, o)
}

func TestMetricsOfPatterns(t *testing.T) {
	t.Parallel()
	checkPatterns(t, alone(t))
}

// The patterns are written without the tenant's prefix.
func TestMetricsOfPatternsAtATenant(t *testing.T) {
	t.Parallel()
	server, pins := withTenantPort(t)
	d, err := Open(server)
	if err != nil {
		t.Fatal(err)
	}
	runUntilCleanup(t, d.Run)
	o := alone(t)
	o.Dev, o.Role, o.Join, o.ServerPins = false, options.RoleTenant, []string{d.tenants.Address}, pins
	o.TokenFile = filepath.Join(t.TempDir(), "token")
	write(t, o.TokenFile, "token")
	checkPatterns(t, o)
}

func checkPatterns(t *testing.T, o options.Options) {
	ctx := within(t)
	o.MetricsLocks = []string{"job=job/*", "plain=pl?in", "idle=job"}
	stop := startWithPatterns(t, o)
	defer func() { stop() }()
	await := func(label string, grants float64, age func(seconds float64) bool) {
		t.Helper()
		for poll := time.Tick(50 * time.Millisecond); ; {
			got := scrape(t, o.Socket)
			count, counted := got[`raftlock_pattern_grants_total{pattern="`+label+`"}`]
			seconds, aged := got[`raftlock_pattern_oldest_hold_seconds{pattern="`+label+`"}`]
			if counted && aged && count == grants && age(seconds) {
				return
			}
			select {
			case <-poll:
			case <-ctx.Done():
				t.Fatalf("%s: %v grants (%t), want %v; the oldest hold has %v s (%t)", label, count, counted, grants, seconds, aged)
			}
		}
	}
	began := time.Now()
	none := func(s float64) bool { return s == 0 }
	some := func(s float64) bool { return s > 0.2 && s < time.Since(began).Seconds() }

	session := openSession(ctx, t, o, raftlock.WithTTL(time.Minute))
	defer func() { _ = session.Close(ctx) }()
	await("job", 0, none)
	held, err := session.Lock(ctx, "job/a")
	if err != nil {
		t.Fatal(err)
	}
	await("job", 1, some)
	conn, err := grpc.NewClient("unix:"+o.Socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	client := api.NewRaftLockClient(conn)
	for range 2 { // the second one is a repeat
		if _, err := client.Acquire(ctx, &api.AcquireRequest{Lock: "plain", Owner: "o", RequestId: "r", TtlNanos: new(uint64(time.Minute))}); err != nil {
			t.Fatal(err)
		}
		await("plain", 1, some)
	}
	await("idle", 0, none)

	stop()
	began, stop = time.Now(), startWithPatterns(t, o)
	await("job", 0, some)
	if err := held.Unlock(ctx); err != nil {
		t.Fatal(err)
	}
	await("job", 0, none)
}
