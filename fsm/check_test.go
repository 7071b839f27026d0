package fsm

import (
	"errors"
	"testing"

	"github.com/raftlock/raftlock/fsm/command"
)

// TestCheckFinds damages the state in one way at a time, and Check must find it.
func TestCheckFinds(t *testing.T) {
	a, b := sessionID("a"), sessionID("b")
	// rewrite replaces a request by a changed copy.
	rewrite := func(s *State, id ID, seq uint64, change func(*request)) {
		req := *s.request(id, seq)
		change(&req)
		s.putRequest(&req)
	}
	alter := func(s *State, id ID, change func(*session)) {
		sess := s.editable(s.session(id))
		change(sess)
		s.rehash()
	}
	alice := PlainID("alice", "P")
	for name, breakIt := range map[string]func(*State){
		"sum":                  func(s *State) { s.sum++ },
		"hash of a request":    func(s *State) { s.request(a, 2).token++ },
		"hash of a session":    func(s *State) { s.session(a).ttl++ },
		"session gone":         func(s *State) { s.sessions.Delete(s.session(a)) },
		"token too high":       func(s *State) { rewrite(s, a, 2, func(req *request) { req.token = 1000 }) },
		"token twice":          func(s *State) { rewrite(s, a, 2, func(req *request) { req.token = s.request(alice, 1).token }) },
		"order":                func(s *State) { rewrite(s, b, 2, func(req *request) { req.order = 99 }) },
		"lock forgotten":       func(s *State) { s.locks.Delete(lock{name: "L"}) },
		"free lock remembered": func(s *State) { s.locks.Set(lock{name: "Z"}) },
		"holder of nothing":    func(s *State) { s.locks.Set(lock{name: "Z", hold: &request{session: a, seq: 77}}) },
		"queue":                func(s *State) { s.queue.Delete(s.request(b, 2)) },
		"waiters":              func(s *State) { l := s.lock("L"); l.waiters++; s.locks.Set(l) },
		"revoked":              func(s *State) { s.revoked++ },
		"counts":               func(s *State) { alter(s, a, func(sess *session) { sess.holds++ }) },
		"attachment":           func(s *State) { alter(s, a, func(sess *session) { sess.attachment = 99 }) },
		"attachment twice":     func(s *State) { alter(s, a, func(sess *session) { sess.attachment = s.session(b).attachment }) },
		"below the mark":       func(s *State) { alter(s, a, func(sess *session) { sess.ackMark = 3 }) },
		"ttl":                  func(s *State) { alter(s, a, func(sess *session) { sess.ttl = 1 }) },
		"identity":             func(s *State) { s.identities["uid:1000"]++ },
		"identity of nobody":   func(s *State) { s.identities["uid:1"]++ },
		"plain and attached":   func(s *State) { alter(s, alice, func(sess *session) { sess.ackMark = 1 }) },
		"plain without its id": func(s *State) {
			alter(s, alice, func(sess *session) { sess.plain = &plain{owner: "eve", lock: "P", lastSeq: 1} })
		},
		"plain hold of nobody": func(s *State) { rewrite(s, alice, 1, func(req *request) { req.uncancellable = false }) },
		"plain marks":          func(s *State) { rewrite(s, a, 2, func(req *request) { req.uncancellable = true }) },
		"wait with a token":    func(s *State) { rewrite(s, b, 2, func(req *request) { req.token = 1 }) },
		"gone for no reason":   func(s *State) { rewrite(s, b, 3, func(req *request) { req.gone = 0 }) },
		"answer of no kind": func(s *State) {
			rewrite(s, b, 1, func(req *request) { req.details = &details{answer: answer{kind: 9}} })
		},
		"token above the limit": func(s *State) { s.token = command.TokenLimit },
		"version":               func(s *State) { s.version = 0 },
		"voters":                func(s *State) { s.version, s.voters = 2, 4 },
		"voters at version 1":   func(s *State) { s.voters = 3 },
		"ticks at version 2":    func(s *State) { s.version, s.ticks = 2, 1 },
		"all renewed later":     func(s *State) { s.allRenewedAt = 1 },
		"renewed later":         func(s *State) { alter(s, alice, func(sess *session) { sess.renewedAt = 1 }) },
		"plain sessions":        func(s *State) { s.plains++ },
		"sequence zero":         func(s *State) { s.putRequest(&request{session: a, state: stateGone, gone: 1}) },
		"dirty":                 func(s *State) { s.editable(s.session(a)) },
		"process twice": func(s *State) {
			alter(s, a, func(sess *session) { sess.processes = append(sess.processes, sess.processes...) })
		},
		"queued, nobody's, twice": func(s *State) { s.queue.Set(&request{session: b, lock: "none", state: stateWaiting}) },
	} {
		t.Run(name, func(t *testing.T) {
			s := mixed(t)
			breakIt(s)
			if err := s.Check(); !errors.Is(err, ErrInvariant) {
				t.Fatalf("got %v", err)
			}
		})
	}
}
