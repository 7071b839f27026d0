package workers

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/demo/show"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/guard/httpguard"
)

// Keep workTime, restTime, keepTime and ttl in sync with worker.py.
const (
	// workTime is how long a worker holds the lock, and restTime how long it rests afterwards.
	workTime, restTime = 3 * time.Second, time.Second
	// keepTime is how often a worker that keeps the lock for the story asks whether it still should.
	keepTime = 250 * time.Millisecond
	// ttl is short, so that visitors need not wait long for the lock of a paused worker. It is
	// longer than an election.
	ttl          = 4 * time.Second
	writeTimeout = 5 * time.Second
)

// NameKey is the metadata key that has a worker's name. It is the only one that the cluster reports
// of waiters too. Keep it in sync with worker.py.
const NameKey = "command"

// Job says who a worker is, and where its agent and the logbook are.
type Job struct {
	Name, Agent, Logbook string
}

// report is what a worker prints, as one line of JSON.
type report struct {
	Doing show.Doing `json:"doing"`
	Token uint64     `json:"token"`
}

// Work runs the Go worker. It reports each state change to out, and returns if that write fails
// or no session can be opened.
func Work(ctx context.Context, job Job, out io.Writer) error {
	w := &goWorker{job: job, out: json.NewEncoder(out), logbook: http.Client{
		Timeout: writeTimeout,
		Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", job.Logbook)
		}},
	}}
	if err := w.say(show.Waits, 0); err != nil {
		return err
	}
	for {
		session, err := raftlock.NewSession(ctx, raftlock.WithSocket(job.Agent), raftlock.WithGrace(0), raftlock.WithTTL(ttl))
		if err != nil {
			return err
		}
		for err == nil {
			err = w.turn(ctx, session)
		}
		if failed := w.say(show.Waits, 0); failed != nil {
			return failed
		}
		// The session has probably expired already: this process was paused, or its agent was down.
		closing, cancel := context.WithTimeout(ctx, restTime)
		_ = session.Close(closing)
		cancel()
		time.Sleep(restTime)
	}
}

type goWorker struct {
	job     Job
	out     *json.Encoder
	logbook http.Client
}

func (w *goWorker) say(doing show.Doing, token uint64) error {
	return w.out.Encode(report{doing, token})
}

// turn takes the lock once and writes. It returns an error if the worker needs a new session.
func (w *goWorker) turn(ctx context.Context, session *raftlock.Session) error {
	if err := w.say(show.Waits, 0); err != nil {
		return err
	}
	lock, err := session.Lock(ctx, LockName, raftlock.WithMetadata(map[string]string{NameKey: w.job.Name}))
	if err != nil {
		return err
	}
	token, err := lock.Token()
	if err != nil {
		return err
	}
	if err := w.use(ctx, token); err != nil {
		return err
	}
	if err := lock.Unlock(ctx); err != nil {
		return err
	}
	if err := w.say(show.Rests, 0); err != nil {
		return err
	}
	time.Sleep(restTime)
	return nil
}

// use does the work of one turn. A refused write is not an error: the page shows it.
func (w *goWorker) use(ctx context.Context, token uint64) error {
	// Until the logbook has seen this token, it would accept a late write of the previous holder.
	if status, err := w.send(ctx, http.MethodGet, token); status != http.StatusOK {
		return err
	}
	if err := w.say(show.Holds, token); err != nil {
		return err
	}
	time.Sleep(workTime)
	status, err := w.send(ctx, http.MethodPost, token)
	for status == http.StatusAccepted {
		time.Sleep(keepTime)
		status, err = w.send(ctx, http.MethodGet, token)
	}
	return err
}

// send sends a request with a token to the logbook.
func (w *goWorker) send(ctx context.Context, method string, token uint64) (status int, err error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://logbook/", nil)
	if err != nil {
		return 0, err
	}
	httpguard.SetToken(r.Header, token)
	r.Header.Set(workerHeader, w.job.Name)
	answer, err := w.logbook.Do(r)
	if err != nil {
		return 0, fmt.Errorf("logbook: %w", err)
	}
	_ = answer.Body.Close() // only the status matters
	return answer.StatusCode, nil
}
