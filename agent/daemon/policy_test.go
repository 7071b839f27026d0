package daemon

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/agent/local/policy"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// ruled runs an agent with a policy.
type ruled struct {
	*Daemon
	t   *testing.T
	ctx context.Context
	opt options.Options
}

// underPolicy starts an agent whose policy is text. In text, ME is this process's user.
func underPolicy(t *testing.T, text string) *ruled {
	t.Helper()
	return underPolicyWith(t, alone(t), text)
}

func underPolicyWith(t *testing.T, o options.Options, text string) *ruled {
	t.Helper()
	o.HTTP, o.HTTPWrites = "127.0.0.1:0", true
	o.PolicyFile = filepath.Join(t.TempDir(), "policy.yaml")
	write(t, o.PolicyFile, policyOf(text))
	waitForLeader := whenReached(t, &o)
	d, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	runUntilCleanup(t, d.Run)
	waitForLeader()
	return &ruled{d, t, within(t), o}
}

func policyOf(text string) string {
	return strings.ReplaceAll(text, "ME", fmt.Sprintf("user:%d", os.Geteuid()))
}

// change replaces the policy. The file is followed by package watch, which has its own test.
func (r *ruled) change(text string) {
	r.rules.Apply(r.ctx, []string{policyOf(text)}, nil)
}

// request is one request to the JSON API. It returns the reason of the refusal, or "", and
// the answer.
func (r *ruled) request(overTCP bool, method, path, body string) (reason, answer string) {
	r.t.Helper()
	host, transport := r.http.listener.Addr().String(), &http.Transport{DisableKeepAlives: true}
	if !overTCP {
		host, transport.DialContext = "localhost", func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", r.opt.Socket)
		}
	}
	q, err := http.NewRequestWithContext(r.ctx, method, "http://"+host+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	q.Header.Set("Content-Type", "application/json")
	resp, err := transport.RoundTrip(q)
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	var text bytes.Buffer
	var parsed struct{ Error struct{ Reason string } }
	if _, err := text.ReadFrom(resp.Body); err != nil {
		r.t.Fatal(err)
	}
	if err := json.Unmarshal(text.Bytes(), &parsed); err != nil {
		r.t.Fatal(err)
	}
	return parsed.Error.Reason, text.String()
}

func (r *ruled) post(overTCP bool, verb, lock, owner string) string {
	r.t.Helper()
	reason, _ := r.request(overTCP, "POST", "/locks/"+verb, fmt.Sprintf(`{"key": %q, "owner": %q, "ttl": "1m"}`, lock, owner))
	return reason
}

// acquireOnce sends an acquire that is the same one whenever it has the same lock and owner.
func (r *ruled) acquireOnce(lock, owner string) string {
	r.t.Helper()
	reason, _ := r.request(false, "POST", "/locks/acquire", fmt.Sprintf(`{"key": %q, "owner": %q, "ttl": "1m", "request_id": "r"}`, lock, owner))
	return reason
}

func (r *ruled) client() api.RaftLockClient { return api.NewRaftLockClient(r.connect(r.opt.Socket)) }

func (r *ruled) connect(socket string) *grpc.ClientConn {
	r.t.Helper()
	conn, err := grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// reasonOf returns the reason in an error, as the JSON API names it.
func reasonOf(t *testing.T, err error) string {
	t.Helper()
	if err == nil {
		return ""
	}
	var told *raftlock.Error
	if !errors.As(err, &told) && !errors.As(raftlock.FromStatus(err), &told) {
		t.Fatal(err)
	}
	return reasons.Name(told.Reason)
}

// Every way to an agent asks the policy about every verb.
func TestPolicyOnEveryWay(t *testing.T) {
	r := underPolicy(t, `rules:
- locks: mine/*
  who: ME
  may: take
- locks: web/*
  who: http
  may: take
- locks: shown/*
  who: anyone
  may: read
`)
	session := openSession(r.ctx, t, r.opt)
	defer session.Close(r.ctx)
	client := r.client()
	get := func(overTCP bool) func(string) string {
		return func(lock string) string {
			reason, _ := r.request(overTCP, "GET", "/locks/"+lock, "")
			return strings.TrimSuffix(reason, "NOT_FOUND") // the lock is free
		}
	}
	for _, way := range []struct {
		name    string
		own     string // the locks that this way may take
		foreign string
		take    func(lock string) string
		read    func(lock string) string
	}{
		{"the SDK's session", "mine", "web", func(lock string) string {
			_, err := session.Lock(r.ctx, lock)
			return reasonOf(t, err)
		}, nil},
		{"gRPC", "mine", "web", func(lock string) string {
			_, err := client.Acquire(r.ctx, &api.AcquireRequest{Lock: lock, Owner: "me"})
			return reasonOf(t, err)
		}, func(lock string) string {
			_, err := client.Get(r.ctx, &api.GetRequest{Lock: lock})
			return reasonOf(t, err)
		}},
		{"JSON on the socket", "mine", "web", func(lock string) string { return r.post(false, "acquire", lock, "me") }, get(false)},
		{"JSON over TCP", "web", "mine", func(lock string) string { return r.post(true, "acquire", lock, "me") }, get(true)},
	} {
		t.Run(way.name, func(t *testing.T) {
			lock := "/" + strings.ReplaceAll(way.name, " ", "-")
			for prefix, want := range map[string]string{way.own: "", way.foreign: "DENIED", "shown": "DENIED", "other": "DENIED"} {
				if got := way.take(prefix + lock); got != want {
					t.Errorf("take %s: %q, want %q", prefix, got, want)
				}
			}
			if way.read == nil {
				return
			}
			for prefix, want := range map[string]string{way.own: "", way.foreign: "DENIED", "shown": "", "other": "DENIED"} {
				if got := way.read(prefix + lock); got != want {
					t.Errorf("read %s: %q, want %q", prefix, got, want)
				}
			}
		})
	}
}

// Users can take locks away only where a policy says so.
func TestForceReleaseNeedsAPolicy(t *testing.T) {
	r := underPolicy(t, "rules:\n- who: ME\n  may: [take, force-release]\n")
	if reason := r.post(false, "acquire", "x", "me"); reason != "" {
		t.Fatal(reason)
	}
	force := func() (*api.ForceReleaseResponse, string) {
		a, err := r.client().ForceRelease(r.ctx, &api.ForceReleaseRequest{Lock: "x", Now: true})
		return a, reasonOf(t, err)
	}
	r.change("rules:\n- who: ME\n  may: [take]\n")
	if _, reason := force(); reason != "DENIED" {
		t.Errorf("against the policy: %q", reason)
	}
	r.change("rules:\n- who: ME\n  may: [force-release]\n")
	if a, reason := force(); reason != "" || !a.Held {
		t.Errorf("%v, %q", a, reason)
	}
	o := alone(t)
	defer start(t, o)()
	r.opt = o
	if _, reason := force(); reason != "DENIED" {
		t.Errorf("without a policy: %q", reason)
	}
}

// When the policy changes, those who wait for a lock that they may not take any more are told
// so at once.
func TestPolicyEndsWaits(t *testing.T) {
	r := underPolicy(t, "rules:\n- who: anyone\n  may: take\n")
	if reason := r.post(false, "acquire", "x", "holder"); reason != "" {
		t.Fatal(reason)
	}
	session := openSession(r.ctx, t, r.opt)
	defer session.Close(r.ctx)
	reasons := make(chan string)
	go func() {
		_, err := session.Lock(r.ctx, "x")
		reasons <- reasonOf(t, err)
	}()
	go func() {
		reason, _ := r.request(false, "POST", "/locks/acquire", `{"key": "x", "owner": "waiter", "ttl": "1m", "wait": "1m"}`)
		reasons <- reason
	}()
	client := r.client()
	for {
		a, err := client.Get(r.ctx, &api.GetRequest{Lock: "x"})
		if err != nil {
			t.Fatal(err)
		}
		if a.Lock.Waiters == 2 {
			break
		}
	}
	r.change("rules:\n- who: anyone\n  may: read\n")
	for range 2 {
		if reason := <-reasons; reason != "DENIED" {
			t.Errorf("a wait ended with %q", reason)
		}
	}
	a, err := client.Get(r.ctx, &api.GetRequest{Lock: "x"})
	if err != nil || !a.Lock.Held || a.Lock.Waiters != 0 {
		t.Errorf("%v, %v", a, err)
	}
}

func TestMayExplains(t *testing.T) {
	r := underPolicy(t, "rules:\n- who: [group:50, unit:a.service]\n  may: take\n- who: http\n  may: read\n")
	file := r.opt.PolicyFile
	ask := func(q *api.MayRequest) string {
		t.Helper()
		q.Lock = "x"
		a, err := api.NewAdminClient(r.connect(r.opt.AdminSocket)).May(r.ctx, q)
		if err != nil {
			return reasonOf(t, err)
		}
		return fmt.Sprint(a.Allowed, " ", strings.ReplaceAll(a.Text, file, "FILE"))
	}
	for want, q := range map[string]*api.MayRequest{
		"true user 7 may take x: FILE:2 allows it":                                                                                         {Verb: "take", Uid: 7, Groups: []uint32{7, 50}},
		"true user 7 in a.service may read x: FILE:2 allows it":                                                                            {Verb: "read", Uid: 7, Unit: "a.service"},
		"true a caller over TCP (http) may read x: FILE:4 allows it":                                                                       {Verb: "read", Http: true},
		"false a caller over TCP (http) may not take x: FILE:4 refuses it":                                                                 {Verb: "take", Http: true},
		"false user 7 may not take x: no rule in FILE allows it. Line 2 might, but the agent does not know in which unit the process runs": {Verb: "take", Uid: 7},
		"INVALID": {Verb: "lock"},
	} {
		if got := ask(q); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	o := alone(t)
	defer start(t, o)()
	r.opt = o
	for verb, want := range map[string]string{"take": "true the agent has no policy", "force-release": "false the agent has no policy"} {
		if got := ask(&api.MayRequest{Verb: verb}); !strings.HasPrefix(got, want) {
			t.Errorf("%s without a policy: %q", verb, got)
		}
	}
}

// A list has only what the caller may read, and so has the name at which the next page starts.
func TestListsHideNames(t *testing.T) {
	const all = "rules:\n- who: anyone\n  may: take\n"
	r := underPolicy(t, all)
	for i := range 30 {
		for _, prefix := range []string{"a", "secret", "z"} {
			if reason := r.post(false, "acquire", fmt.Sprintf("%s/%02d", prefix, i), "me"); reason != "" {
				t.Fatal(reason)
			}
		}
	}
	r.change("rules:\n- locks: secret/*\n  who: anyone\n  may: []\n- who: anyone\n  may: read\n")
	for _, limit := range []uint32{0, 1, 7, 30, 31, 60} {
		var names []string
		q := &api.ListRequest{Limit: limit}
		for {
			page, err := r.client().List(r.ctx, q)
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(page.String(), "secret") {
				t.Errorf("limit %d: %v", limit, page)
			}
			if limit != 0 && len(page.Locks) > int(limit) {
				t.Errorf("limit %d: a page of %d", limit, len(page.Locks))
			}
			for _, l := range page.Locks {
				names = append(names, l.Name)
			}
			if q.After = page.Next; q.After == "" {
				break
			}
		}
		if len(names) != 60 || !slices.IsSorted(names) || len(slices.Compact(names)) != 60 {
			t.Errorf("limit %d: %q", limit, names)
		}
	}
}

// What a user has taken, it can always renew and release. What another user has taken, it can
// neither renew nor release nor see by guessing the owner's name.
func TestOwnersNamesOpenNothing(t *testing.T) {
	const mine = "rules:\n- who: ME\n  may: take\n"
	r := underPolicy(t, mine)
	if reason := r.acquireOnce("x", "bank"); reason != "" {
		t.Fatal(reason)
	}
	for _, verb := range []string{"renew", "release", "acquire"} {
		want := "NOT_HELD"
		if verb == "acquire" {
			want = "DENIED"
		}
		for _, owner := range []string{"bank", "other"} {
			reason, answer := r.request(true, "POST", "/locks/"+verb, fmt.Sprintf(`{"key": "x", "owner": %q, "ttl": "1m"}`, owner))
			if reason != want || strings.Contains(answer, `"holder"`) {
				t.Errorf("%s as %s over TCP: %s", verb, owner, answer)
			}
		}
	}
	for _, verb := range []string{"renew", "release"} {
		for _, token := range []int{1, 2} {
			if reason, answer := r.request(true, "POST", "/locks/"+verb, fmt.Sprintf(`{"key": "x", "version": %d}`, token)); reason != "NOT_HELD" || strings.Contains(answer, "bank") {
				t.Errorf("%s by token %d over TCP: %s", verb, token, answer)
			}
		}
	}
	r.change("rules:\n- who: anyone\n  may: []\n")
	if repeat, second := r.acquireOnce("x", "bank"), r.post(false, "acquire", "x", "bank"); repeat != "" || second != "DENIED" {
		t.Errorf("a repeat got %q, and a second acquire %q", repeat, second)
	}
	for _, verb := range []string{"renew", "release"} {
		if reason := r.post(false, verb, "x", "bank"); reason != "" {
			t.Errorf("%s what it holds: %s", verb, reason)
		}
	}
	if reason := r.post(false, "acquire", "x", "bank"); reason != "DENIED" {
		t.Errorf("acquire anew: %q", reason)
	}
}

// The same is true if others hold the lock too, and were there first.
func TestOwnersOfPermitsKeepThem(t *testing.T) {
	r := underPolicy(t, "rules:\n- who: anyone\n  may: take\n")
	ask := func(overTCP bool, verb, owner string) string {
		reason, _ := r.request(overTCP, "POST", "/locks/"+verb, fmt.Sprintf(`{"key": "x", "owner": %q, "ttl": "1m", "permits": 2, "request_id": "r"}`, owner))
		return reason
	}
	owners := map[string]bool{"web": true, "bank": false} // the value says who is the user: one over TCP, or this process
	for owner, overTCP := range owners {
		if reason := ask(overTCP, "acquire", owner); reason != "" {
			t.Fatal(reason)
		}
	}
	r.change("rules:\n- who: anyone\n  may: []\n")
	for owner, overTCP := range owners {
		if reason := r.post(!overTCP, "release", "x", owner); reason != "NOT_HELD" {
			t.Errorf("another user releases what %s holds: %q", owner, reason)
		}
	}
	for owner, overTCP := range owners {
		if reason := r.post(overTCP, "renew", "x", owner); reason != "" {
			t.Errorf("renew what %s holds: %s", owner, reason)
		}
		if reason := ask(overTCP, "acquire", owner); reason != "" {
			t.Errorf("acquire what %s holds: %s", owner, reason)
		}
		if reason := r.post(overTCP, "release", "x", owner); reason != "" {
			t.Errorf("release what %s holds: %s", owner, reason)
		}
	}
}

// The locks of one user count together, on whatever way it has asked for them. What it has
// already can be renewed, and its acquire repeated.
func TestQuotaOnEveryWay(t *testing.T) {
	r := underPolicy(t, `rules:
- who: anyone
  may: take
quotas:
- who: anyone
  locks: ci/*
  held: 2
- who: ME
  sessions: 1
- who: http
  requests-per-second: 3
`)
	session := openSession(r.ctx, t, r.opt)
	defer session.Close(r.ctx)
	if _, err := raftlock.NewSession(r.ctx, raftlock.WithSocket(r.opt.Socket)); reasonOf(t, err) != "LIMIT" {
		t.Errorf("a second session: %v", err)
	}
	first, err := session.Lock(r.ctx, "ci/1")
	if err != nil {
		t.Fatal(err)
	}
	if reason := r.acquireOnce("ci/2", "me"); reason != "" {
		t.Fatal(reason)
	}
	full := func(want string) {
		t.Helper()
		_, err := session.TryLock(r.ctx, "ci/3")
		if got := reasonOf(t, err); got != want {
			t.Errorf("in a session: %q, want %q", got, want)
		}
		if got := r.post(false, "acquire", "ci/4", "me"); got != want {
			t.Errorf("without a session: %q, want %q", got, want)
		}
	}
	full("LIMIT")
	if repeat, renewal := r.acquireOnce("ci/2", "me"), r.post(false, "renew", "ci/2", "me"); repeat != "" || renewal != "" {
		t.Errorf("a repeat got %q, and a renewal %q", repeat, renewal)
	}
	if reason := r.post(false, "acquire", "ci/2", "me"); reason != "LIMIT" {
		t.Errorf("a second acquire: %q", reason)
	}
	if reason := r.post(false, "acquire", "other", "me"); reason != "" {
		t.Errorf("another lock: %s", reason)
	}
	if err := first.Unlock(r.ctx); err != nil {
		t.Fatal(err)
	}
	if reason := r.post(false, "release", "ci/2", "me"); reason != "" {
		t.Fatal(reason)
	}
	full("")
	reasons := map[string]int{}
	for range 10 {
		reason, _ := r.request(true, "GET", "/locks", "")
		reasons[reason]++
	}
	if reasons["RATE_LIMITED"] == 0 || reasons[""] < 3 {
		t.Errorf("ten requests at once: %v", reasons)
	}
}

// A lock that was taken away from its owner does not count any more, although nobody tells this agent
// that it has ended. What is still held counts. In a session, the application waits for that answer.
func TestQuotaForgetsWhatWasTakenAway(t *testing.T) {
	r := underPolicy(t, `rules:
- who: anyone
  may: [take, force-release]
quotas:
- who: anyone
  held: 2
`)
	session := openSession(r.ctx, t, r.opt)
	defer session.Close(r.ctx)
	acquire := func(lock, want string) {
		t.Helper()
		if reason := r.post(false, "acquire", lock, "me"); reason != want {
			t.Errorf("acquire %s: %q, want %q", lock, reason, want)
		}
	}
	inSession := func(lock, want string) {
		t.Helper()
		if _, err := session.TryLock(r.ctx, lock); reasonOf(t, err) != want {
			t.Errorf("acquire %s in a session: %v, want %q", lock, err, want)
		}
	}
	takeAway := func(lock string) {
		t.Helper()
		if _, err := r.client().ForceRelease(r.ctx, &api.ForceReleaseRequest{Lock: lock, Now: true}); err != nil {
			t.Fatal(err)
		}
	}
	acquire("a", "")
	acquire("b", "")
	acquire("c", "LIMIT")
	takeAway("a")
	acquire("c", "")
	acquire("d", "LIMIT")
	inSession("d", "LIMIT")
	takeAway("c")
	inSession("d", "")
	inSession("e", "LIMIT")
	acquire("e", "LIMIT")
}

func TestRefusalNamesTheHost(t *testing.T) {
	r := underPolicy(t, "rules:\n- {who: anyone, may: take}\n")
	r.change("rules:\n- {who: anyone, may: []}\n")
	want := "user 8 may not take x: " + r.opt.PolicyFile + ":2 refuses it; ask the administrator of a"
	if got := r.rules.refusal(policy.Caller{UID: 8}, policy.Take, "x"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
