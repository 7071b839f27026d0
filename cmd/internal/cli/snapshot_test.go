package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/cmd/internal/backup"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// aBackup is a backup in which alice holds the lock "db", and any further commands have been applied.
func aBackup(t *testing.T, further ...*command.Command) []byte {
	t.Helper()
	entry, err := proto.Marshal(&command.Entry{Format: command.FormatEntry, Term: 1, Commands: append([]*command.Command{
		{Kind: &command.Command_Establish{Establish: &command.Establish{ClusterId: "c0ffee"}}},
		{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
			Owner: "alice", Lock: "db", TtlNanos: uint64(time.Minute), Identity: "uid:1",
		}}},
	}, further...)})
	if err != nil {
		t.Fatal(err)
	}
	s := fsm.New()
	s.Apply(7, 1, entry)
	var b bytes.Buffer
	if err := s.View().Snapshot(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestSnapshot(t *testing.T) {
	a, socket := startAgent(t)
	good := aBackup(t)
	a.SetBackup(func(_ context.Context, send func([]byte) error) error {
		if err := send(good[:20]); err != nil {
			return err
		}
		return send(good[20:])
	})
	file := filepath.Join(t.TempDir(), "locks.snap")
	save := []string{"snapshot", "save", file, "--admin-socket", socket}
	if code, out, errs := typed(save...); code != 0 || out != "saved and verified: "+file+", up to log index 7\n" || errs != "" {
		t.Fatalf("%d, %q, %q", code, out, errs)
	}
	if code, _, errs := typed(save...); code != 64 || !strings.Contains(errs, "--force replaces it") {
		t.Errorf("again: %d, %q", code, errs)
	}
	if code, out, errs := typed(append(save, "--force", "--json")...); code != 0 || !json.Valid([]byte(out)) {
		t.Errorf("--force: %d, %q, %q", code, out, errs)
	}
	if code, out, errs := typed("snapshot", "save", "-", "--admin-socket", socket); code != 0 || out != string(good) || errs != "" {
		t.Errorf("to standard output: %d, %d bytes, %q", code, len(out), errs)
	}

	want := "cluster: c0ffee version: 1 log index: 7 last token: 1 voters: not set sessions: 0 locks held: 1 " +
		"NAME HOLDER TOKEN WAITERS AGENT TTL STATE PID COMMAND db alice 1 0 - 1m0s held - -"
	if code, out, errs := typed("snapshot", "inspect", file); code != 0 || strings.Join(strings.Fields(out), " ") != want {
		t.Errorf("inspect: %d, %q, %q", code, out, errs)
	}
	var c backup.Contents
	code, out, errs := typed("snapshot", "inspect", file, "--json")
	if err := json.Unmarshal([]byte(out), &c); code != 0 || err != nil || c.Index != 7 || len(c.Locks) != 1 || c.Locks[0].Name != "db" {
		t.Errorf("inspect --json: %d, %q, %q, %v", code, out, errs, err)
	}
}

// If the agent cannot send a backup, there is one line that says why, and no file.
func TestSnapshotSaveFails(t *testing.T) {
	a, socket := startAgent(t)
	good := aBackup(t)
	for name, c := range map[string]struct {
		does func(context.Context, func([]byte) error) error
		args []string
		code int
		want string
	}{
		"breaks off": {
			does: func(_ context.Context, send func([]byte) error) error {
				_ = send(good[:30])
				return status.Error(codes.Unavailable, "the agent is stopping")
			}, code: 69, want: "the agent is stopping",
		},
		"ends early": {
			does: func(_ context.Context, send func([]byte) error) error { return send(good[:30]) },
			code: 75, want: "nothing was saved, because the agent sent a bad snapshot: ended early",
		},
		"a newer agent": {
			does: func(_ context.Context, send func([]byte) error) error {
				return send([]byte("raftlock fsm 9\nand so on"))
			},
			code: 75, want: "the agent runs a newer release than this command: install that release's raftlock",
		},
		"an older agent": {
			does: func(context.Context, func([]byte) error) error {
				return status.Error(codes.Unimplemented, "unknown method SaveSnapshot for service raftlock.v1.Admin")
			}, code: 75, want: "unknown method",
		},
		"silent": {
			does: func(ctx context.Context, send func([]byte) error) error {
				_ = send(good[:30])
				<-ctx.Done()
				return ctx.Err()
			}, args: []string{"--timeout", "50ms"}, code: 75, want: "the agent sent nothing for 50ms",
		},
	} {
		t.Run(name, func(t *testing.T) {
			a.SetBackup(c.does)
			dir := t.TempDir()
			args := append([]string{"snapshot", "save", filepath.Join(dir, "x"), "--admin-socket", socket}, c.args...)
			code, out, errs := typed(args...)
			if code != c.code || out != "" || !strings.Contains(errs, c.want) || strings.Count(errs, "\n") != 1 {
				t.Errorf("%d, %q, %q", code, out, errs)
			}
			if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
				t.Errorf("left over: %v, %v", files, err)
			}
		})
	}
}

// Without a quorum the user is told of --stale, which then helps.
func TestSnapshotSaveStale(t *testing.T) {
	a, socket := startAgent(t)
	good := aBackup(t)
	a.SetBackup(func(_ context.Context, send func([]byte) error) error { return send(good) })
	a.Refuse(raftlockv1.Reason_REASON_NO_QUORUM)
	save := []string{"snapshot", "save", filepath.Join(t.TempDir(), "x"), "--admin-socket", socket}
	if code, _, errs := typed(save...); code != 75 || !strings.Contains(errs, "--stale saves") || strings.Count(errs, "\n") != 1 {
		t.Errorf("%d, %q", code, errs)
	}
	if code, _, errs := typed(append(save, "--stale")...); code != 0 {
		t.Errorf("--stale: %d, %q", code, errs)
	}
}

// A reader that has gone, and a full disk, are told in one line.
func TestSnapshotSaveToStandardOutputFails(t *testing.T) {
	a, socket := startAgent(t)
	good := aBackup(t)
	a.SetBackup(func(_ context.Context, send func([]byte) error) error { return send(good) })
	gone, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	_ = gone.Close()
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	for want, out := range map[string]*os.File{"broken pipe": pipe, "no space left on device": full} {
		var errs bytes.Buffer
		code := execute(context.Background(), []string{"snapshot", "save", "-", "--admin-socket", socket}, out, &errs)
		if code != 74 || !strings.Contains(errs.String(), want) || strings.Count(errs.String(), "\n") != 1 {
			t.Errorf("%s: %d, %q", want, code, errs.String())
		}
		_ = out.Close()
	}
}

func TestSnapshotRestore(t *testing.T) {
	a, socket := startAgent(t)
	good := aBackup(t)
	file := filepath.Join(t.TempDir(), "locks.snap")
	if err := os.WriteFile(file, good, 0o600); err != nil {
		t.Fatal(err)
	}
	cut := file + ".cut"
	if err := os.WriteFile(cut, good[:100], 0o600); err != nil {
		t.Fatal(err)
	}
	works := &raftlockv1.RecoverResponse{BelongsTo: "new", Leader: true, LocksHeld: 2, Survivors: []*raftlockv1.Survivor{{Name: "n1", Index: 4, Recommended: true}, {Name: "n2"}}}
	works.LeaseLeftNanos = uint64(31 * time.Second)
	lost := &raftlockv1.RecoverResponse{BelongsTo: "new", Survivors: works.Survivors}
	done := fmt.Sprintf("restore now=false bytes=%d", len(good))
	for name, c := range map[string]struct {
		args     []string
		left     *raftlockv1.RecoverResponse
		code     int
		out, err string
		did      string
	}{
		"nobody says yes": {[]string{file}, works, 64, "backup:           cluster c0ffee, up to log index 7, locks held: 1\npresent cluster:  new, with the agents n1, n2\nwill be lost:     locks held in the present cluster: 2\n", "pass --yes", ""},
		"done":            {[]string{file, "--yes"}, works, 0, "a new cluster was made: lost-1-5a5a5a5a\nthese hosts follow: n2\n", "waits 30s for the last lease", done},
		"for a script":    {[]string{file, "--yes", "--json"}, works, 0, `"cluster_id": "lost-1-5a5a5a5a"`, "", done},
		"a drill":         {[]string{file}, works, 64, mayStillRun + "\n" + stopsTheOld, "", ""},
		"locks return":    {[]string{file}, works, 64, "  db: 1m0s of its lease; raftlock admin force-release --now --yes --token 1 db\n", "", ""},
		"locks in JSON":   {[]string{file, "--yes", "--json"}, works, 0, `"free_with": "raftlock admin force-release --now --yes --token 1 db"`, "", done},
		"longer leases":   {[]string{file}, works, 64, "waits at least 31s for their holders.\n" + unknownLeases, "", ""},
		"a copy is left":  {[]string{file}, lost, 64, "n1 still has a copy of the locks. To keep it, run raftlock admin recover there", "", ""},
		"refused":         {[]string{file, "--yes"}, &raftlockv1.RecoverResponse{Refusal: "n3 does not answer"}, 75, "", "raftlock: n3 does not answer\n", ""},
		"hosts may run":   {[]string{file}, lost, 64, "make sure that these hosts are off", "", ""},
		"damaged":         {[]string{cut, "--yes"}, works, 65, "", "ended early", ""},
	} {
		t.Run(name, func(t *testing.T) {
			a.Lost(c.left)
			before := len(a.Events())
			code, out, errs := typed(append([]string{"snapshot", "restore", "--admin-socket", socket}, c.args...)...)
			if code != c.code || !strings.Contains(out, c.out) || !strings.Contains(errs, c.err) {
				t.Errorf("%d\n%s\n%s", code, out, errs)
			}
			if did := strings.Join(a.Events()[before:], ", "); did != c.did {
				t.Errorf("it did %q, want %q", did, c.did)
			}
		})
	}
}

// A restore names each lock with the longer of its two times, and counts the age of a minimum time.
func TestRestoreNamesTheLocks(t *testing.T) {
	take := func(lock, owner string, ttl time.Duration, terms *command.Terms) *command.Command {
		return &command.Command{Kind: &command.Command_PlainTake{PlainTake: &command.PlainTake{
			Acquire: &command.PlainAcquire{Owner: owner, Lock: lock, TtlNanos: uint64(ttl), Identity: "uid:1"}, Terms: terms,
		}}}
	}
	shared, permit := &command.Terms{Mode: command.Mode_MODE_SHARED}, &command.Terms{Mode: command.Mode_MODE_PERMIT, Permits: 2}
	further := []*command.Command{
		{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: command.VersionTicks}}},
		take("nightly report", "cron", time.Second, &command.Terms{LeastNanos: uint64(time.Hour)}),
		{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{Owner: "cron", Lock: "nightly report", Token: 2}}},
		take("-docs", "ann", 20*time.Second, shared), take("-docs", "ben", 40*time.Second, shared),
		take("printer", "ann", 30*time.Second, permit), take("printer", "ben", 10*time.Second, permit),
	}
	for range 32 { // the first two prove no time
		further = append(further, &command.Command{Kind: &command.Command_Tick{Tick: &command.Tick{}}})
	}
	for i := range returningNamedMax {
		further = append(further, take(fmt.Sprint("short", i), "ann", 5*time.Second, &command.Terms{}))
	}
	contents, err := backup.Read(bytes.NewReader(aBackup(t, further...)))
	var out strings.Builder
	if err = errors.Join(err, printReturning(&out, contents.Returning)); err != nil {
		t.Fatal(err)
	}
	const first = `
  nightly report: 59m0s of its minimum time; raftlock admin force-release --now --yes --token 2 'nightly report'
  db: 1m0s of its lease; raftlock admin force-release --now --yes --token 1 db
  -docs: 40s of its lease; raftlock admin force-release --now --yes --token 3 -- -docs
  printer: 30s of its lease; raftlock admin force-release --now --yes --token 4 printer
  printer: 10s of its lease; raftlock admin force-release --now --yes --token 5 printer
`
	if got := out.String(); !strings.Contains(got, first) || !strings.Contains(got, "and 5 more, for at most 5s") {
		t.Errorf("got\n%s", got)
	}
}

func TestSnapshotInspectRefuses(t *testing.T) {
	good := aBackup(t)
	dir := t.TempDir()
	damaged := bytes.Clone(good)
	damaged[60] ^= 1
	for name, c := range map[string]struct {
		data []byte
		want string
	}{
		"cut":            {good[:len(good)-5], "ended early"},
		"damaged":        {damaged, "bad snapshot"},
		"foreign":        {[]byte("PK\x03\x04 some archive"), "RaftLock did not write it"},
		"gzipped":        {[]byte("\x1f\x8b\x08\x00"), "if it is compressed, decompress it first"},
		"of the future":  {[]byte("raftlock fsm 9\nand so on"), "a later version of RaftLock wrote it; install the newer release, and keep the data"},
		"line ends":      {bytes.ReplaceAll(good, []byte("\n"), []byte("\r\n")), "it is damaged, because its line ends were converted"},
		"only CR":        {bytes.ReplaceAll(good, []byte("\n"), []byte("\r")), "it is damaged, because its line ends were converted"},
		"no line ends":   {bytes.ReplaceAll(good, []byte("\n"), nil), "its first line is damaged"},
		"no format":      {[]byte("raftlock fsm \x00\nand so on"), "its first line is damaged"},
		"empty":          {nil, "ended early"},
		"does not exist": {nil, "no such file"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(dir, name)
			if name != "does not exist" {
				if err := os.WriteFile(file, c.data, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			code, out, errs := typed("snapshot", "inspect", file)
			if code != 65 || out != "" || !strings.Contains(errs, c.want) || strings.Count(errs, "\n") != 1 {
				t.Errorf("%d, %q, %q", code, out, errs)
			}
		})
	}
}

func TestSnapshotInspectShowsAllHolders(t *testing.T) {
	commands := []*command.Command{{Kind: &command.Command_SetVersion{SetVersion: &command.SetVersion{Version: 2}}}}
	for lock, terms := range map[string]*command.Terms{"pool": {Mode: command.Mode_MODE_PERMIT, Permits: 3}, "readers": {Mode: command.Mode_MODE_SHARED}} {
		for _, owner := range []string{"bob", "carol"} {
			commands = append(commands, &command.Command{Kind: &command.Command_PlainTake{PlainTake: &command.PlainTake{
				Acquire: &command.PlainAcquire{Owner: owner, Lock: lock, TtlNanos: uint64(time.Minute), Identity: "uid:1"}, Terms: terms,
			}}})
		}
	}
	file := filepath.Join(t.TempDir(), "locks.snap")
	if err := os.WriteFile(file, aBackup(t, commands...), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, out, errs := typed("snapshot", "inspect", file); !strings.Contains(out, "shared by 2  ") || !strings.Contains(out, "permits taken: 2  ") {
		t.Errorf("%q, %q", out, errs)
	}
	_, out, _ := typed("snapshot", "inspect", file, "--json")
	var contents backup.Contents
	if err := json.Unmarshal([]byte(out), &contents); err != nil || len(contents.Locks) != 3 {
		t.Fatalf("%v, %s", err, out)
	}
	for _, l := range contents.Locks[1:] {
		if h := l.HeldBy; len(h) != 2 || h[0].Owner == h[1].Owner || h[0].Session != "" || (h[0].Permit == nil) != l.Shared {
			t.Errorf("%+v", l)
		}
	}
}
