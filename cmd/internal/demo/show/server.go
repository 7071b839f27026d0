package show

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/raftlock/raftlock/internal/page"
)

//go:embed files
var files embed.FS

const (
	requestTimeout = 10 * time.Second
	requestMax     = 1 << 10
	// stateInterval is the minimum time between state updates sent to a browser.
	stateInterval = 50 * time.Millisecond
	// sendTimeout is the write timeout for one state update.
	sendTimeout = 30 * time.Second
)

// Order is a request from the web page to apply an Action to an agent or a worker.
type Order struct {
	Do Action `json:"do"`
	// Name identifies the target agent or worker.
	Name string `json:"name"`
}

// Action is a fault to inject, or Restore.
type Action string

// The actions. Workers can only be paused and brought back.
const (
	Kill  Action = "kill"
	Pause Action = "pause"
	Cut   Action = "cut"
	// Restore undoes Kill, Pause and Cut.
	Restore Action = "restore"
)

// Server serves the page.
type Server struct {
	board  *Board
	do     func(context.Context, Order) error
	story  *Story
	opened func()
	begun  sync.Once
	secret string
	page   *page.Page
	http   *http.Server
	served sync.WaitGroup
	link   string
}

// Serve starts to serve the page on a listener, which must be on loopback. do carries out an
// order. opened is called when somebody opens the page for the first time.
func Serve(l net.Listener, board *Board, story *Story, do func(context.Context, Order) error, opened func()) *Server {
	folder, err := fs.Sub(files, "files")
	if err != nil {
		panic(err) // cannot happen: the directory is embedded
	}
	s := &Server{board: board, story: story, do: do, opened: opened, secret: rand.Text(), page: page.New(folder)}
	s.link = fmt.Sprintf("http://%s/%s/", l.Addr(), s.secret)
	s.http = &http.Server{
		Handler: s, ReadTimeout: requestTimeout, IdleTimeout: requestTimeout, MaxHeaderBytes: 16 << 10,
		ConnState: func(_ net.Conn, state http.ConnState) { // count connections, so Close can wait for their handlers
			switch state {
			case http.StateNew:
				s.served.Add(1)
			case http.StateClosed, http.StateHijacked:
				s.served.Done()
			}
		},
	}
	s.served.Go(func() { _ = s.http.Serve(l) }) // it returns when Close is called
	return s
}

// Link is the address of the page, with the secret.
func (s *Server) Link() string { return s.link }

// Close closes all connections.
func (s *Server) Close() {
	_ = s.http.Close()
	s.served.Wait()
}

// ServeHTTP implements http.Handler. Every path begins with the secret.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	secret, name, hasSlash := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	name = cmp.Or(name, "index.html")
	switch {
	case !page.LoopbackHost(r.Host), page.Foreign(r), subtle.ConstantTimeCompare([]byte(secret), []byte(s.secret)) != 1:
		http.Error(w, "Open the whole link that raftlock demo has printed.", http.StatusForbidden)
	case r.Method == http.MethodPost && (name == "do" || name == "story"):
		s.obey(w, r, name)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		http.Error(w, "There is nothing to send to here.", http.StatusMethodNotAllowed)
	case !hasSlash: // the page's links are relative
		http.Redirect(w, r, "/"+s.secret+"/", http.StatusFound)
	case name == "state":
		s.begun.Do(s.opened)
		s.send(w, r)
	case s.page.Has(name):
		s.page.Serve(w, r, name)
	default:
		http.Error(w, "There is no such page.", http.StatusNotFound)
	}
}

// send sends the state after each change, as server-sent events.
func (s *Server) send(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	control := http.NewResponseController(w)
	for {
		state, changed := s.board.read()
		_ = control.SetWriteDeadline(time.Now().Add(sendTimeout))
		if _, err := fmt.Fprintf(w, "data: %s\n\n", state); err != nil {
			return
		}
		if err := control.Flush(); err != nil {
			return
		}
		if !wait(r.Context(), time.After(stateInterval)) || !wait(r.Context(), changed) {
			return
		}
	}
}

// wait waits for a channel. It returns false if the browser has gone.
func wait[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// obey handles a POST from the page. CSRF is not possible: another site can neither send
// JSON nor read the secret.
func (s *Server) obey(w http.ResponseWriter, r *http.Request, name string) {
	if r.Header.Get("Content-Type") != "application/json" {
		http.Error(w, "The Content-Type must be application/json.", http.StatusUnsupportedMediaType)
		return
	}
	body := json.NewDecoder(http.MaxBytesReader(w, r.Body, requestMax))
	body.DisallowUnknownFields()
	var err error
	if name == "story" {
		var q struct {
			// Step is the number of a step; 0 plays all steps. Stop ends the story.
			Step int  `json:"step"`
			Stop bool `json:"stop"`
		}
		if err = body.Decode(&q); err == nil && q.Stop {
			s.story.Stop()
		} else if err == nil {
			err = s.story.Play(q.Step)
		}
	} else if s.story.playing() {
		http.Error(w, "The story is playing. Stop it before you break something yourself.", http.StatusConflict)
		return
	} else {
		var o Order
		if err = body.Decode(&o); err == nil {
			err = s.do(r.Context(), o)
		}
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
