package sim

import (
	"bytes"
	"encoding/json"
	"net"
	"time"

	agentlines "github.com/raftlock/raftlock/agent/local/lines"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// line is a message of docs/protocol.md, in either direction.
type line struct {
	Op          string   `json:"op,omitempty"`
	ID          uint64   `json:"id,omitempty"`
	Key         string   `json:"key,omitempty"`
	TTL         int64    `json:"ttl_ms,omitempty"`
	Now         *float64 `json:"now,omitempty"`
	Until       *int64   `json:"until,omitempty"`
	Locks       []line   `json:"locks,omitempty"`
	Name        string   `json:"name,omitempty"`
	Try         bool     `json:"try,omitempty"`
	Shared      bool     `json:"shared,omitempty"`
	Permits     int      `json:"permits,omitempty"`
	HoldAtLeast *int     `json:"hold_at_least_ms,omitempty"`
	Priority    int      `json:"priority,omitempty"`
	Traceparent string   `json:"traceparent,omitempty"`
	Token       uint64   `json:"token,omitempty"`
	Reason      string   `json:"reason,omitempty"`
	Message     string   `json:"message,omitempty"`
}

// lineKinds names each frame like its counterpart on a session stream, so that the same faults aim at both.
var lineKinds = map[string]string{
	"hello": "open", "lock": "acquire", "unlock": "release", "change": "set_minimum", "ping": "beat", "close": "end",
	"welcome": "attached", "valid": "lease", "waiting": "answer", "held": "answer", "asked": "update", "revoked": "update", "gone": "update",
	"changed": "converted", "reach": "reach", "bye": "ended",
}

func (m line) kind() string {
	switch {
	case m.Op == "hello" && m.ID > 1:
		return "resume"
	case m.Op == "unlock" && m.Token == 0:
		return "cancel"
	}
	return lineKinds[m.Op]
}

// dialLines connects to the agent on the app's host. The end that it returns carries values of type line.
func (a *App) dialLines() (*Pipe[*api.SessionRequest, *api.SessionResponse], error) {
	ag, client, server, err := a.connect()
	if err != nil {
		return nil, err
	}
	host := a.m.Host.Context()
	a.owned.Go(func() {
		agentlines.Serve(host, &lineSocket{e: server.e}, agentlines.Config{
			Host: ag.Sessions(), Peer: process{a}, Clock: a.m.Host.Clock(), CountMemory: func(int) {},
		})
	})
	return client, nil
}

// lineSocket is the agent's end of a connection. The agent reads and writes text, and each line is one frame.
type lineSocket struct {
	net.Conn // nil: the agent needs only the methods below
	e        *end
	unread   bytes.Buffer
}

// Read implements net.Conn.
func (s *lineSocket) Read(p []byte) (int, error) {
	if s.unread.Len() == 0 {
		m, err := s.e.recv()
		if err != nil {
			return 0, err
		}
		if err := json.NewEncoder(&s.unread).Encode(m); err != nil {
			return 0, err
		}
	}
	return s.unread.Read(p)
}

// Write implements net.Conn.
func (s *lineSocket) Write(p []byte) (int, error) {
	for text := range bytes.Lines(p) {
		var m line
		if err := json.Unmarshal(text, &m); err != nil {
			s.e.s.w.Fail("the agent wrote %q: %v", text, err)
		}
		if err := s.e.send(m, m.kind()); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// Close implements net.Conn.
func (s *lineSocket) Close() error {
	s.e.close()
	return nil
}

// SetWriteDeadline implements net.Conn. Write never blocks.
func (*lineSocket) SetWriteDeadline(time.Time) error { return nil }
