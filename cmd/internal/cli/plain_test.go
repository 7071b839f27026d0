package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/internal/plainowner"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Each case is a story: its lines are typed one after the other, with the same agent.
func TestPlainCommands(t *testing.T) {
	type line struct {
		args string
		code int
		out  string
		says string // on standard error
	}
	for _, c := range []struct {
		name  string
		lines []line
	}{
		{"a life", []line{
			{"acquire a", 0, "1\n", ""},
			{"acquire a", 75, "", "lock is held"},
			{"renew a --token 1 --ttl 1m", 0, "1\n", ""},
			{"release a --token 1", 0, "", ""},
			{"release a --token 1", 76, "", "not held"},
			{"renew a --token 1", 76, "", "not held: nobody holds it"},
			{"acquire a", 0, "2\n", ""},
		}},
		{"two runs of one owner", []line{
			{"acquire a --owner me", 0, "1\n", ""},
			{"acquire a --owner me", 75, "", "lock is held"},
			{"renew a --owner me", 64, "", "--token is missing"},
			{"release a --owner me", 64, "", "--token is missing"},
			{"release a --owner me --token 1", 0, "", ""},
		}},
		{"a repeat", []line{
			{"acquire a --request-id r", 0, "1\n", ""},
			{"acquire a --request-id r", 0, "1\n", ""},
			{"acquire a --request-id s", 75, "", "lock is held"},
			{"release a --owner " + plainowner.Of("r"), 0, "", ""},
		}},
		{"a rival", []line{
			{"acquire a --owner me", 0, "1\n", ""},
			{"acquire a --owner you", 75, "", "lock is held"},
			{"acquire a --owner you", 75, "", "(--wait 1m)"},
			{"acquire a --owner you --wait 20ms", 75, "", "(more than --wait 20ms)"},
			{"acquire a --owner you --wait 20ms", 75, "", "more than --wait 20ms"},
			{"renew a --owner you --token 1", 76, "", "not the owner"},
			{"release a --owner you --token 1", 76, "", "not the owner"},
			{"renew a --owner me --token 9", 76, "", "stale token"},
			{"release a --token 1", 0, "", ""},
			{"acquire a --owner you --wait 20ms", 0, "2\n", ""},
		}},
		{"wrong use", []line{
			{"renew a", 64, "", "--token is missing"},
			{"acquire --owner me", 64, "", "acquire takes one lock name"},
			{"acquire a --owner me --ttl 1ms", 64, "", "--ttl must be between 200ms and 24h0m0s, got 1ms"},
			{"acquire a --owner me --wait -1s", 64, "", "--wait must not be negative, got -1s"},
			{"acquire a --owner me --metadata x", 64, "", "x"},
			{"acquire a --owner me --timeout 0", 64, "", "raftlock: --timeout must be positive, got 0s"},
			{"renew a --owner me --token 0", 64, "", "--token must be at least 1, got 0"},
			{"release a --owner me --token 0", 64, "", "--token must be at least 1, got 0"},
			{"release a --owner=", 64, "", "--token is missing"},
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, socket := startAgent(t)
			for _, l := range c.lines {
				code, out, errs := typed(append(strings.Fields(l.args), "--socket", socket)...)
				if code != l.code || out != l.out || !strings.Contains(errs, l.says) || (code == 0) != (errs == "") {
					t.Errorf("%s: %d, %q, %q; want %+v", l.args, code, out, errs, l)
				}
			}
		})
	}
}

func TestPlainCommandsAsJSON(t *testing.T) {
	_, socket := startAgent(t)
	for _, verb := range []string{"acquire --owner me", "renew --token 1", "release --token 1"} {
		code, out, errs := typed(append(strings.Fields(verb), "a", "--json", "--socket", socket)...)
		var l struct {
			Name, Owner, TTL string
			Token            uint64
			Expires          time.Time `json:"expires_at"`
		}
		err := json.Unmarshal([]byte(out), &l)
		if code != 0 || err != nil || l.Name != "a" || l.Owner != "me" || l.Token != 1 || l.TTL != "30s" || l.Expires.IsZero() != strings.HasPrefix(verb, "release") {
			t.Errorf("%s: %d, %v, %s, %s", verb, code, err, out, errs)
		}
	}
}

func TestAcquireAsksForAll(t *testing.T) {
	a, socket := startAgent(t)
	a.OtherTakes("a")
	first := start(t, socket, "acquire", "a", "--owner", "low", "--wait", "1m")
	await(t, a, "wait a")
	second := start(t, socket, "acquire", "a", "--owner", "high", "--wait", "1m", "--priority", "5", "--metadata", "job=7", "--metadata", "by=me", "--ttl", "7s")
	if err := a.Await(patient(t), func(events []string) bool { return strings.Count(strings.Join(events, " "), "wait a") == 2 }); err != nil {
		t.Fatal(err)
	}
	a.OtherLeaves("a")
	second.exits(0)
	code, out, errs := typed("get", "a", "--json", "--socket", socket)
	var info raftlock.LockInfo
	if err := json.Unmarshal([]byte(out), &info); code != 0 || err != nil || info.Owner != "high" || info.TTL != 7*time.Second ||
		info.Metadata["job"] != "7" || info.Metadata["by"] != "me" {
		t.Errorf("%d, %v, %s, %s", code, err, out, errs)
	}
	if code, _, errs := typed("release", "a", "--token", "2", "--socket", socket); code != 0 {
		t.Errorf("%d, %s", code, errs)
	}
	if got := first.line(); got != "3" {
		t.Errorf("token %s", got)
	}
	first.exits(0)
}

// If the command stops waiting, it leaves the queue.
func TestInterruptedAcquireLeavesTheQueue(t *testing.T) {
	a, socket := startAgent(t)
	a.OtherTakes("a")
	p := start(t, socket, "acquire", "a", "--owner", "me", "--wait", "1m")
	await(t, a, "wait a")
	p.signal(syscall.SIGTERM)
	p.exits(128 + 15)
	p.says(`raftlock: acquire "a": interrupted (terminated); it may be held: repeat the command with --request-id `)
	if strings.Contains(p.stderr.String(), "is the agent running") {
		t.Errorf("%q", p.stderr.String())
	}
	await(t, a, "cancel")
}

func TestCaughtSignalGivesTheStatus(t *testing.T) {
	by, cancel := context.WithCancelCause(t.Context())
	cancel(interruptedBy{syscall.SIGHUP})
	words := errors.New("words")
	for _, c := range []struct {
		name string
		ctx  context.Context
		err  error
		want int
		said error
	}{
		{"all went well", by, nil, 0, nil},
		{"no signal", t.Context(), exit(69, words), 69, words},
		{"a signal", by, words, 129, words},
		{"a signal, and a status already", by, exit(69, words), 129, words},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got *exitError
			if errors.As(withSignalStatus(c.ctx, c.err), &got) != (c.want != 0) || got != nil && (got.code != c.want || got.err != c.said) {
				t.Errorf("%+v", got)
			}
		})
	}
}

// For every reason that an agent may give, the program must exit with a status from the
// table and print a hint.
func TestEveryReasonHasAStatus(t *testing.T) {
	known := map[string]bool{}
	for _, e := range exits {
		known[e.status] = true
	}
	a, socket := startAgent(t)
	want := map[raftlockv1.Reason]int{
		raftlockv1.Reason_REASON_HELD: 75, raftlockv1.Reason_REASON_NO_LEADER: 75, raftlockv1.Reason_REASON_NO_QUORUM: 75,
		raftlockv1.Reason_REASON_QUEUE_FULL: 75, raftlockv1.Reason_REASON_RATE_LIMITED: 75, raftlockv1.Reason_REASON_LIMIT: 75,
		raftlockv1.Reason_REASON_NOT_HELD: 76, raftlockv1.Reason_REASON_NOT_OWNER: 76, raftlockv1.Reason_REASON_STALE_TOKEN: 76,
		raftlockv1.Reason_REASON_LOST: 76, raftlockv1.Reason_REASON_REVOKED: 76, raftlockv1.Reason_REASON_EXPIRED: 76,
		raftlockv1.Reason_REASON_INVALID: 64, raftlockv1.Reason_REASON_DENIED: 77,
	}
	for number, name := range raftlockv1.Reason_name {
		reason := raftlockv1.Reason(number)
		if reason == raftlockv1.Reason_REASON_UNSPECIFIED || reason == raftlockv1.Reason_REASON_OK {
			continue
		}
		a.Refuse(reason)
		code, out, errs := typed("acquire", "a", "--owner", "me", "--socket", socket)
		if status, listed := want[reason]; !known[fmt.Sprint(code)] || listed && code != status || out != "" || !strings.Contains(errs, "as the test wants") {
			t.Errorf("%s: %d, %q, %q", name, code, out, errs)
		}
	}
}

func TestHelpListsTheStatuses(t *testing.T) {
	_, out, _ := typed("help")
	for _, status := range []int{exitcode.Usage, exitcode.NoAgent, exitcode.NotAcquired, exitcode.Lost, exitcode.Denied,
		exitcode.NotRunnable, exitcode.NotFound} {
		if !regexp.MustCompile(fmt.Sprintf(`(?m)^  %d +\w`, status)).MatchString(out) {
			t.Errorf("help does not list %d", status)
		}
	}
}

// mute never answers requests without a session.
type mute struct {
	raftlockv1.UnimplementedRaftLockServer
}

func (mute) Acquire(ctx context.Context, _ *raftlockv1.AcquireRequest) (*raftlockv1.AcquireResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (mute) Renew(ctx context.Context, _ *raftlockv1.RenewRequest) (*raftlockv1.RenewResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (mute) Release(ctx context.Context, _ *raftlockv1.ReleaseRequest) (*raftlockv1.ReleaseResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// If it is not known whether the request was applied, the user is told so, and what to do
// next.
func TestUnansweredCommandsSayWhatMayBe(t *testing.T) {
	needs.Slow(t)
	socket := serve(t, mute{})
	for _, c := range []struct{ verb, next string }{
		{"acquire", "; it may be held: repeat the command with --request-id "},
		{"renew --token 1", "; the lock may or may not have been renewed"},
		{"release --token 1", "; the lock may or may not have been released"},
	} {
		code, out, errs := typed(append(strings.Fields(c.verb), "a", "--timeout", "1s", "--socket", socket)...)
		if code != 69 || out != "" || !strings.Contains(errs, "(applied: unknown)"+c.next) {
			t.Errorf("%s: %d, %q, %q", c.verb, code, out, errs)
		}
		code, out, errs = typed(append(strings.Fields(c.verb), "a", "--timeout", "50ms", "--socket", socket+"x")...)
		if code != 69 || out != "" || strings.Contains(errs, "unknown") || strings.Contains(errs, c.next) || !strings.Contains(errs, "is the agent running") {
			t.Errorf("%s, but nobody was asked: %d, %q, %q", c.verb, code, out, errs)
		}
	}
}

// unheard grants locks, but its answers never arrive.
type unheard struct {
	raftlockv1.UnimplementedRaftLockServer
	agent raftlockv1.RaftLockServer
}

func (u unheard) Acquire(ctx context.Context, r *raftlockv1.AcquireRequest) (*raftlockv1.AcquireResponse, error) {
	_, _ = u.agent.Acquire(ctx, r)
	return nil, status.Error(codes.Unavailable, "the connection broke")
}

func TestAcquireIsRepeatedWithThePrintedID(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"", "--owner me", "--wait 100ms"} {
		a, socket := startAgent(t)
		command := strings.Fields("acquire a " + flags)
		first := start(t, serve(t, unheard{agent: a}), append(command, "--timeout", "1m")...)
		await(t, a, "grant a 1")
		first.signal(syscall.SIGTERM)
		first.exits(128 + 15)
		advice := regexp.MustCompile(`--request-id \w+`).FindString(first.stderr.String())
		code, out, errs := typed(append(command, strings.Fields(advice+" --socket "+socket)...)...)
		if code != 0 || out != "1\n" {
			t.Errorf("%q after %q: %d, %q, %q", flags, first.stderr.String(), code, out, errs)
		}
	}
}

// The examples in the help must work in a shell as they are written.
func TestPlainCommandsInAScript(t *testing.T) {
	_, socket := startAgent(t)
	self := testProgram(t)
	cmd := exec.CommandContext(patient(t), "bash", "-euc", `
raftlock() { (exec -a raftlock "$SELF" "$@"); }
token=$(raftlock acquire deploy --wait 1m) || exit
echo "token $token"
status=0; raftlock acquire deploy --owner other || status=$?
echo "other $status"
raftlock renew deploy --token "$token" > /dev/null
raftlock release deploy --token "$token"
status=0; raftlock renew deploy --token "$token" || status=$?
echo "late $status"
status=0; raftlock release deploy --owner x --token "" || status=$?
echo "empty $status"
`)
	cmd.Env = append(os.Environ(), "SELF="+self, "RAFTLOCK_SOCKET="+socket)
	out, err := cmd.Output()
	if want := "token 1\nother 75\nlate 76\nempty 64\n"; err != nil || string(out) != want {
		t.Errorf("%v: %q, want %q", err, out, want)
	}
}

// A long --wait is for the lock, and not for the agent. But if an agent starts soon, it
// is found.
func TestAcquireDoesNotWaitLongForAnAgent(t *testing.T) {
	a, socket := startAgent(t)
	code, _, errs := typed("acquire", "a", "--owner", "me", "--wait", "1h", "--timeout", "100ms", "--socket", socket+"x")
	if code != 69 || !strings.Contains(errs, "no agent for 100ms") || strings.Count(errs, socket) != 1 {
		t.Errorf("%d, %q", code, errs)
	}
	late := filepath.Join(filepath.Dir(socket), "late")
	p := start(t, late, "acquire", "a", "--owner", "me", "--wait", "1h", "--timeout", "1m")
	if err := os.Symlink(socket, late); err != nil {
		t.Fatal(err)
	}
	p.exits(0)
	await(t, a, "grant a 1")
}

func TestPlainHoldsAreShown(t *testing.T) {
	var b strings.Builder
	l := raftlock.LockInfo{Name: "a", Held: true, Owner: "me", Token: 1, TTL: time.Second}
	if err := errors.Join(printLock(&b, l), printLocks(&b, []raftlock.LockInfo{l})); err != nil {
		t.Fatal(err)
	}
	if out := b.String(); !strings.Contains(out, "held by me\n") || !strings.Contains(out, "0        -      1s   held   -    -\n") {
		t.Errorf("%q", out)
	}
}

// Scripts get the same status and output as for any renewal, and people are told.
func TestTTLOnlyRises(t *testing.T) {
	_, socket := startAgent(t)
	for _, c := range []struct{ args, says string }{
		{"acquire --request-id r --ttl 1h", ""},
		{"renew --token 1 --ttl 2s", `--ttl 2s is ignored: "a" keeps its TTL of 1h0m0s`},
		{"acquire --request-id r --ttl 2s", "only rises"},
		{"acquire --request-id r", ""},
		{"renew --token 1", ""},
		{"renew --token 1 --ttl 2h", ""},
	} {
		code, out, errs := typed(append(strings.Fields(c.args), "a", "--owner", "me", "--socket", socket)...)
		if code != 0 || out != "1\n" || !strings.Contains(errs, c.says) || c.says == "" && errs != "" {
			t.Errorf("%s: %d, %q, %q", c.args, code, out, errs)
		}
	}
}

func TestAcquireWithoutAReaderSaysThatItHolds(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	p := prepare(t, nil, "acquire", "a", "--owner", "me", "--socket", socket)
	_ = p.out.Close()
	p.begin()
	p.exits(exitcode.Output)
	p.says("raftlock release frees it, with --token 1")
}
