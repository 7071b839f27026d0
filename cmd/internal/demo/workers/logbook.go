package workers

import (
	"errors"
	"net"
	"net/http"
	"strconv"
	"sync"

	"github.com/raftlock/raftlock/cmd/internal/demo/show"
	"github.com/raftlock/raftlock/sdk/go/guard"
	"github.com/raftlock/raftlock/sdk/go/guard/httpguard"
)

// LockName is the name of the lock that protects the logbook.
const LockName = "logbook"

// workerHeader has the name of the worker that writes.
const workerHeader = "Worker"

// logbook is the resource that the lock protects. It refuses requests with a stale fencing token.
// A POST writes an entry. A GET only shows the token, so that older ones are refused from then on.
// The status 202 asks the worker to keep the lock, because the story speaks of it.
type logbook struct {
	tokens *guard.Guard
	board  *show.Board

	mu     sync.Mutex // guards number, and the order of the entries
	number uint64     // count of accepted entries
}

// ServeHTTP implements http.Handler.
func (b *logbook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	token, err := strconv.ParseUint(r.Header.Get(httpguard.Header), 10, 64)
	if err != nil {
		http.Error(w, "send the token of the lock "+LockName, http.StatusPreconditionRequired)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	err = b.tokens.Check(LockName, token)
	stale := errors.Is(err, guard.ErrStale)
	switch {
	case stale:
		http.Error(w, err.Error(), http.StatusPreconditionFailed)
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if r.Method == http.MethodPost {
		if !stale {
			b.number++
		}
		b.board.Write(show.Entry{Worker: r.Header.Get(workerHeader), Token: token, Refused: stale, Number: b.number, Highest: b.tokens.Highest(LockName)})
	}
	if !stale && b.board.Keeps(token) {
		w.WriteHeader(http.StatusAccepted)
	}
}

// serveLogbook serves a logbook on a Unix socket.
func serveLogbook(socket string, board *show.Board) (*http.Server, net.Listener, error) {
	l, err := net.Listen("unix", socket)
	if err != nil {
		return nil, nil, err
	}
	return &http.Server{Handler: &logbook{tokens: guard.InMemory(), board: board}, ReadTimeout: writeTimeout, WriteTimeout: writeTimeout}, l, nil
}
