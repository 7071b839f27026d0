package processes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// replied is the answer that curl got. It has only the documented fields.
type replied struct {
	Status  int    `json:"-"`
	Raw     string `json:"-"`
	Success bool   `json:"success"`
	Lock    struct {
		Key       string            `json:"key"`
		Owner     string            `json:"owner"`
		TTL       string            `json:"ttl"`
		ExpiresAt string            `json:"expires_at"`
		Version   uint64            `json:"version"`
		LeaseLeft string            `json:"lease_left"`
		Agent     string            `json:"agent"`
		Session   string            `json:"session"`
		Waiters   uint64            `json:"waiters"`
		Revoked   bool              `json:"revoked"`
		Metadata  map[string]string `json:"metadata"`
	} `json:"lock"`
	Locks []struct {
		Key     string `json:"key"`
		Owner   string `json:"owner"`
		Version uint64 `json:"version"`
	} `json:"locks"`
	Next  string `json:"next"`
	Error struct {
		Reason  string `json:"reason"`
		Message string `json:"message"`
		Applied string `json:"applied"`
		Holder  struct {
			Owner   string `json:"owner"`
			Version uint64 `json:"version"`
		} `json:"holder"`
	} `json:"error"`
}

// curl is a running curl that sends a request to an agent's socket. It is killed when the
// test ends.
type curl struct {
	cmd *exec.Cmd
	out bytes.Buffer
	err bytes.Buffer
}

func (a *agent) startCurl(path string, more ...string) *curl {
	a.c.t.Helper()
	return a.startCurlAs(nil, path, more...)
}

// startCurlAs does the same as startCurl, but as another user.
func (a *agent) startCurlAs(user *syscall.Credential, path string, more ...string) *curl {
	a.c.t.Helper()
	x := &curl{}
	args := append([]string{"--silent", "--show-error", "--path-as-is", "--unix-socket", a.Socket,
		"--write-out", "\n%{http_code}", "http://localhost" + path}, more...)
	x.cmd = exec.Command("curl", args...)
	x.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: user}
	x.cmd.Stdout, x.cmd.Stderr = &x.out, &x.err
	must(a.c.t, x.cmd.Start())
	a.c.t.Cleanup(func() { _ = x.cmd.Process.Kill() })
	return x
}

// answer waits until curl has ended, and returns the answer.
func (x *curl) answer(t testing.TB) (r replied) {
	t.Helper()
	if err := x.cmd.Wait(); err != nil {
		t.Fatalf("curl: %v: %s", err, x.err.String())
	}
	text, code, _ := strings.Cut(strings.TrimSpace(x.out.String()), "\n")
	r.Raw = text
	var err error
	if r.Status, err = strconv.Atoi(strings.TrimSpace(code)); err != nil {
		t.Fatalf("curl printed %q", x.out.String())
	}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		t.Fatalf("%d %s: %v", r.Status, text, err)
	}
	return r
}

func (a *agent) curl(path string, more ...string) replied {
	a.c.t.Helper()
	return a.startCurl(path, more...).answer(a.c.t)
}

func (a *agent) post(verb, body string) replied {
	a.c.t.Helper()
	return a.curl("/locks/"+verb, "--data", body)
}

func (r replied) is(t testing.TB, status int, reason string) replied {
	t.Helper()
	if r.Status != status || r.Error.Reason != reason || r.Success != (reason == "") {
		t.Fatalf("answered %d %s, not %d %s", r.Status, r.Raw, status, reason)
	}
	return r
}

// This test does everything that is possible with curl, with the documented fields, on real
// agents. The same owner sends its requests to different agents.
func TestCurl(t *testing.T) {
	c := usual(t)
	r := c.roles()
	a, b := r.others[0], r.voters[0]
	const key, body = "jobs/nightly//x", `{"key":"jobs/nightly//x","owner":"me","ttl":"30s"}`
	const repeatable = `{"key":"jobs/nightly//x","owner":"me","ttl":"30s","request_id":"r"}`
	began := time.Now()
	first := a.post("acquire", repeatable).is(t, 200, "")
	if l := first.Lock; l.Key != key || l.Owner != "me" || l.TTL != "30s" || l.Version == 0 {
		t.Errorf("acquired %s", first.Raw)
	}
	expires, err := time.Parse(time.RFC3339Nano, first.Lock.ExpiresAt)
	if d := expires.Sub(began); err != nil || d < 25*time.Second || d > 40*time.Second {
		t.Errorf("expires_at is %s after the request (%v): %s", d, err, first.Raw)
	}
	for name, at := range map[string]*agent{"the same agent": a, "another agent": b, "the leader's": r.leader} {
		at.post("acquire", body).is(t, 409, "HELD")
		if again := at.post("acquire", repeatable).is(t, 200, ""); again.Lock.Version != first.Lock.Version {
			t.Errorf("repeated at %s: %s after %s", name, again.Raw, first.Raw)
		}
	}
	held := b.post("acquire", `{"key":"jobs/nightly//x","owner":"you","ttl":"30s"}`).is(t, 409, "HELD")
	if h := held.Error; h.Holder.Owner != "me" || h.Holder.Version != first.Lock.Version || h.Applied != "no" {
		t.Errorf("refused with %s", held.Raw)
	}
	longer := b.post("renew", `{"key":"jobs/nightly//x","owner":"me","ttl":"1m30s"}`).is(t, 200, "")
	if longer.Lock.Version != first.Lock.Version || longer.Lock.TTL != "90s" || longer.Lock.ExpiresAt <= first.Lock.ExpiresAt {
		t.Errorf("renewed: %s", longer.Raw)
	}
	for _, path := range []string{"/locks/jobs/nightly//x", "/locks/jobs%2Fnightly%2F%2Fx"} {
		read := a.curl(path).is(t, 200, "")
		left, err := time.ParseDuration(read.Lock.LeaseLeft)
		if l := read.Lock; l.Key != key || l.Owner != "me" || l.Version != first.Lock.Version || l.Session != "" || err != nil || left < time.Minute {
			t.Errorf("%s: %s", path, read.Raw)
		}
	}
	list := b.curl("/locks?prefix=jobs/").is(t, 200, "")
	if len(list.Locks) != 1 || list.Locks[0].Key != key || list.Locks[0].Version != first.Lock.Version {
		t.Errorf("listed: %s", list.Raw)
	}
	b.post("release", `{"key":"jobs/nightly//x","owner":"you"}`).is(t, 403, "NOT_OWNER")
	b.post("release", fmt.Sprintf(`{"key":"jobs/nightly//x","owner":"me","version":%d}`, first.Lock.Version+1)).is(t, 412, "STALE_TOKEN")
	b.post("release", fmt.Sprintf(`{"key":"jobs/nightly//x","owner":"me","version":%d}`, first.Lock.Version)).is(t, 200, "")
	b.post("release", `{"key":"jobs/nightly//x","owner":"me"}`).is(t, 409, "NOT_HELD")
	b.post("renew", `{"key":"jobs/nightly//x","owner":"me"}`).is(t, 409, "NOT_HELD")
	a.curl("/locks/jobs/nightly//x").is(t, 404, "NOT_FOUND")
	if next := a.post("acquire", body).is(t, 200, ""); next.Lock.Version <= first.Lock.Version {
		t.Errorf("acquired anew with version %d after %d", next.Lock.Version, first.Lock.Version)
	}
	a.post("release", body).is(t, 200, "") // acquire's body will do
}

// For each kind of bad request, the answer says what is wrong and what to do.
func TestCurlMistakes(t *testing.T) {
	c := usual(t)
	a := c.roles().others[0]
	for _, m := range []struct {
		name   string
		path   string
		args   []string
		status int
		reason string
		advice string
	}{
		{"no JSON", "/locks/acquire", []string{"--data", "key=x"}, 400, "INVALID", "such as {"},
		{"a field missing", "/locks/acquire", []string{"--data", `{"owner":"me","ttl":"30s"}`}, 400, "INVALID", "key: must be given"},
		{"a field nobody knows", "/locks/acquire", []string{"--data", `{"key":"x","owner":"me","ttl":"30s","tll":"1s"}`}, 400, "INVALID", "no such field; it takes key, ttl, owner"},
		{"a ttl without unit", "/locks/acquire", []string{"--data", `{"key":"x","owner":"me","ttl":30}`}, 400, "INVALID", "with a unit, such as \"30s\""},
		{"a ttl of nothing", "/locks/acquire", []string{"--data", `{"key":"x","owner":"me","ttl":"0s"}`}, 400, "INVALID", "give a duration between 200ms"},
		{"another method", "/locks/acquire", []string{"--request", "DELETE"}, 405, "INVALID", "use GET, HEAD, POST"},
		{"another type", "/locks/acquire", []string{"--header", "Content-Type: text/xml", "--data", "<x/>"}, 415, "INVALID", "send application/json"},
		{"too large", "/locks/acquire", []string{"--data", strings.Repeat(" ", 70<<10)}, 413, "INVALID", "send less"},
		{"a parameter nobody knows", "/locks?colour=red", nil, 400, "INVALID", "the parameters are: prefix"},
		{"a path nobody knows", "/lock/x", nil, 404, "NOT_FOUND", "the paths are /locks"},
		{"control characters", "/locks/acquire", []string{"--data", `{"key":"x\ny","owner":"me","ttl":"30s"}`}, 400, "INVALID", "must not contain control characters"},
		{"not held", "/locks/release", []string{"--data", `{"key":"nobody's","owner":"me"}`}, 409, "NOT_HELD", "stop the work that it protected"},
	} {
		t.Run(m.name, func(t *testing.T) {
			got := a.curl(m.path, m.args...).is(t, m.status, m.reason)
			if !strings.Contains(got.Error.Message, m.advice) || got.Error.Applied != "no" {
				t.Error(got.Raw)
			}
		})
	}
}

// A wait ends when its caller is gone. It also ends, without leaving anything behind,
// when its time is up. Otherwise it gets the lock when its turn comes.
func TestCurlWaits(t *testing.T) {
	c := usual(t)
	r := c.roles()
	a, b := r.others[0], r.voters[0]
	first := a.post("acquire", `{"key":"turn","owner":"one","ttl":"1m"}`).is(t, 200, "")
	gone := a.startCurl("/locks/acquire", "--data", `{"key":"turn","owner":"two","ttl":"1m","wait":"1m"}`)
	c.waiters("turn", 1)
	must(t, gone.cmd.Process.Kill())
	_ = gone.cmd.Wait()
	c.waiters("turn", 0)

	began := time.Now()
	b.post("acquire", `{"key":"turn","owner":"two","ttl":"1m","wait":"700ms"}`).is(t, 409, "HELD")
	figure(t, "a wait of 700ms was answered HELD, and its cancel applied, after %s", time.Since(began).Round(time.Millisecond))
	c.waiters("turn", 0)

	next := b.startCurl("/locks/acquire", "--data", `{"key":"turn","owner":"three","ttl":"1m","wait":"1m"}`)
	c.waiters("turn", 1)
	a.post("release", `{"key":"turn","owner":"one"}`).is(t, 200, "")
	if got := next.answer(t).is(t, 200, ""); got.Lock.Version <= first.Lock.Version || got.Lock.Owner != "three" {
		t.Errorf("granted: %s", got.Raw)
	}
	a.post("release", `{"key":"turn","owner":"three"}`).is(t, 200, "")
}

// An agent dies while a caller waits through it. If the caller sends the request again to
// another agent, with the same request id, it keeps its place in the queue.
func TestCurlKeepsItsPlace(t *testing.T) {
	c := usual(t)
	r := c.roles()
	at, other := r.others[0], r.voters[0]
	at.c.t = t
	other.post("acquire", `{"key":"place","owner":"one","ttl":"1m"}`).is(t, 200, "")
	const ask = `{"key":"place","owner":"two","ttl":"1m","wait":"1m","request_id":"two's"}`
	_ = at.startCurl("/locks/acquire", "--data", ask)
	c.waiters("place", 1)
	behind := other.startCurl("/locks/acquire", "--data", `{"key":"place","owner":"three","ttl":"1m","wait":"1m"}`)
	c.waiters("place", 2)
	at.Kill()
	again := other.startCurl("/locks/acquire", "--data", ask)
	// The repeat takes over the wait that the dead agent has left in the queue.
	c.waiters("place", 2)
	other.post("release", `{"key":"place","owner":"one"}`).is(t, 200, "")
	again.answer(t).is(t, 200, "")
	other.post("release", `{"key":"place","owner":"two"}`).is(t, 200, "")
	behind.answer(t).is(t, 200, "")
	other.post("release", `{"key":"place","owner":"three"}`).is(t, 200, "")
	at.start()
	c.whole(formTime, 5)
}

// hasOtherUsers reports whether a test can start a process as another user. If an ordinary user runs
// the tests, they are root of a user namespace that has no other user.
func hasOtherUsers(t *testing.T) bool {
	t.Helper()
	text, err := os.ReadFile("/proc/self/uid_map")
	must(t, err)
	if ranges := strings.Fields(string(text)); len(ranges) > 3 || ranges[2] != "1" {
		return true
	}
	t.Log("this needs root: the requests of another user")
	needs.Record("root")
	return false
}

// A user has ten thousand connections on which nothing happens. Other requests of the
// same user must still be answered: an application can leak connections, and a liveness
// probe beside it must not fail because of that. Other users must be served too. And the
// agent must not need much memory.
func TestCrowdOfConnections(t *testing.T) {
	needs.Only(t, "agents")
	needs.Long(t)
	const rssMax = 256 << 10 // KiB
	var files unix.Rlimit
	must(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &files))
	crowd := min(10_000, files.Cur*3/4) // an ordinary user may not be able to open more
	c := usual(t)
	a := c.roles().others[0]
	var other *syscall.Credential // nil without root: only root can become another user
	if hasOtherUsers(t) {
		other = &syscall.Credential{Uid: 65534, Gid: uint32(os.Getegid())}
		for _, dir := range []string{runPath(), c.Dir, a.dir} {
			must(t, os.Chmod(dir, 0o710))
		}
	}
	for _, kind := range []struct{ name, said string }{
		{"silent", ""},
		{"half-open", "POST /locks/acquire HTTP/1.1\r\nHost: localhost\r\nContent-Le"},
		{"idle", "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"},
		// The HTTP/2 preface and a SETTINGS frame, but no call.
		{"idle gRPC", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"},
	} {
		t.Run(kind.name, func(t *testing.T) {
			var open []int
			defer func() {
				for _, fd := range open {
					_ = unix.Close(fd)
				}
			}()
			for range crowd {
				// Use file descriptors directly. Connections of package net would need
				// too much memory here.
				fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
				must(t, err)
				open = append(open, fd)
				must(t, unix.Connect(fd, &unix.SockaddrUnix{Name: a.Socket}))
				_, _ = unix.Write(fd, []byte(kind.said)) // it may be closed already
			}
			began := time.Now()
			body := fmt.Sprintf(`{"key":"crowd","owner":%q,"ttl":"30s"}`, kind.name)
			a.post("acquire", body).is(t, http.StatusOK, "")
			took := time.Since(began)
			read := a.startCurlAs(other, "/locks/crowd").answer(t).is(t, http.StatusOK, "")
			if read.Lock.Owner != kind.name {
				t.Errorf("another user reads %s", read.Raw)
			}
			a.post("release", body).is(t, http.StatusOK, "")
			rss := memory(t, a.PID())
			figure(t, "beside %d %s connections: an acquire in %s, agent %d MiB", crowd, kind.name, took.Round(time.Millisecond), rss>>10)
			if rss > rssMax {
				t.Errorf("the agent has %d KiB", rss)
			}
		})
	}
}

// If a user sends too many requests, the answer says when to try again. Requests that
// release something are never refused for that.
func TestLimitsOfAUser(t *testing.T) {
	needs.Long(t)
	c := newCluster(t, plan{agents: 1, expect: 1})
	a := c.agents[0]
	const burst = 300 // not too few, because the test also asks while the cluster forms
	a.Flags = append(a.Flags, "--limit-rate", "1", "--limit-burst", fmt.Sprint(burst), "--limit-concurrent", "4")
	a.start()
	c.whole(2*formTime, 1)
	held := a.post("acquire", `{"key":"limit","owner":"me","ttl":"5m"}`).is(t, 200, "")
	for range 4 {
		a.startCurl("/locks/acquire", "--data", `{"key":"limit","owner":"you","ttl":"5m","wait":"1m","request_id":"r"}`)
	}
	// A read could take the place of one that is about to wait. Scrapes are not counted.
	until(t, formTime, "four wait", func() error {
		s, err := a.scrape()
		if err == nil && s["raftlock_waiters"] != 4 {
			err = fmt.Errorf("%v do", s["raftlock_waiters"])
		}
		return err
	})
	a.curl("/locks/limit").is(t, 429, "RATE_LIMITED")
	a.post("renew", `{"key":"limit","owner":"me","ttl":"5m","version":`+fmt.Sprint(held.Lock.Version)+`}`).is(t, 200, "")
	a.post("release", `{"key":"limit","owner":"me","version":`+fmt.Sprint(held.Lock.Version)+`}`).is(t, 200, "")
	until(t, formTime, "one of the four holds it", func() error {
		if got := a.post("release", `{"key":"limit","owner":"you","version":`+fmt.Sprint(held.Lock.Version+1)+`}`); got.Status != 200 {
			return fmt.Errorf("answered %d %s", got.Status, got.Raw)
		}
		return nil
	})
	// One curl sends many requests, faster than the limit of one per second allows.
	began := clock()
	many, err := exec.Command("curl", "--silent", "--unix-socket", a.Socket, "--output", "/dev/null",
		"--write-out", "%{http_code} %header{retry-after}\n", fmt.Sprintf("http://localhost/locks/other[1-%d]", 3*burst)).Output()
	must(t, err)
	if !strings.Contains(string(many), "404 \n") || !strings.Contains(string(many), "429 1\n") {
		t.Fatalf("%d requests were answered:\n%.200s", 3*burst, many)
	}
	// One request is still allowed for each second that has passed.
	const again = `{"key":"limit","owner":"me","ttl":"5m","request_id":"again"}`
	refused, release, reason := a.post("acquire", again), 409, "NOT_HELD"
	for allowed := 0; refused.Status == 200 && allowed <= int((clock()-began)/time.Second); allowed++ {
		release, reason = 200, ""
		refused = a.post("acquire", again)
	}
	refused.is(t, 429, "RATE_LIMITED")
	if refused.Error.Applied != "no" || !strings.Contains(refused.Error.Message, "retry in") {
		t.Error(refused.Raw)
	}
	a.post("release", `{"key":"limit","owner":"me"}`).is(t, release, reason)
}

// memory returns the resident set size of a process, in KiB.
func memory(t testing.TB, pid int) int {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	must(t, err)
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			kib, err := strconv.Atoi(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(rest), "kB")))
			must(t, err)
			return kib
		}
	}
	t.Fatal("no VmRSS")
	return 0
}
