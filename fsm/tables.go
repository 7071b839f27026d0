package fsm

import (
	"sort"

	"github.com/tidwall/btree"

	"github.com/raftlock/raftlock/fsm/command"
)

// tables are the trees of a State, and of each View of it. sessions and requests are the
// state itself. locks, shares, permits and queue are indexes that follow from requests.
type tables struct {
	sessions *btree.BTreeG[*session]
	requests *btree.BTreeG[*request]
	locks    *btree.BTreeG[lock]
	shares   *btree.BTreeG[*request]
	permits  *btree.BTreeG[*request]
	queue    *btree.BTreeG[*request]
	// extrasCount is the number of requests whose optional fields (request.ex) are set.
	extrasCount int
	// longCount is the number of requests for which extras.isLong is true.
	longCount int
	// keys is nil in a shared View, because concurrent readers cannot share search keys.
	keys *keys
}

// keys holds the search keys of a State. They are reused to avoid allocations, because each command
// needs several searches.
type keys struct {
	session session
	request request
	// The hints remember where the last search ended. That saves time, because a command looks up
	// the same lock or request several times.
	lockHint, requestHint btree.PathHint
}

func newTables() tables {
	o := btree.Options{NoLocks: true}
	return tables{
		sessions: btree.NewBTreeGOptions(sessionLess, o),
		requests: btree.NewBTreeGOptions(requestLess, o),
		locks:    btree.NewBTreeGOptions(lockLess, o),
		shares:   btree.NewBTreeGOptions(shareLess, o),
		permits:  btree.NewBTreeGOptions(permitsLess, o),
		queue:    btree.NewBTreeGOptions(queueLess, o),
		keys:     &keys{},
	}
}

func (t *tables) copy() tables {
	return tables{
		sessions: t.sessions.Copy(), requests: t.requests.Copy(), locks: t.locks.Copy(),
		shares: t.shares.Copy(), permits: t.permits.Copy(), queue: t.queue.Copy(),
		extrasCount: t.extrasCount, longCount: t.longCount,
	}
}

func (t *tables) session(id ID) *session {
	k := t.keys
	if k == nil {
		k = &keys{}
	}
	k.session.id = id
	sess, _ := t.sessions.Get(&k.session)
	return sess
}

// LongestTTL returns the longest TTL of all sessions, in nanoseconds.
func (t *tables) LongestTTL() (longest uint64) {
	t.sessions.Scan(func(sess *session) bool {
		longest = max(longest, sess.ttl)
		return true
	})
	return longest
}

// LocksOf calls f with the name of each lock that a session holds.
func (t *tables) LocksOf(id ID, f func(lock string)) {
	t.requestsOf(id, 0, func(req *request) bool {
		if req.state == stateHolding {
			f(req.lock)
		}
		return true
	})
}

func (t *tables) request(id ID, seq uint64) *request {
	k := t.keys
	if k == nil {
		k = &keys{}
	}
	k.request.session, k.request.seq = id, seq
	req, _ := t.requests.GetHint(&k.request, &k.requestHint)
	return req
}

// lock returns a lock with its holds. For a free lock it returns the zero value, with an empty
// name.
func (t *tables) lock(name string) lock {
	var hint *btree.PathHint
	if t.keys != nil {
		hint = &t.keys.lockHint
	}
	l, _ := t.locks.GetHint(lock{name: name}, hint)
	return l
}

func (t *tables) setLock(l lock) { t.locks.SetHint(l, &t.keys.lockHint) }

func (t *tables) deleteLock(l lock) { t.locks.DeleteHint(l, &t.keys.lockHint) }

// requestsOf calls f for the requests of a session, in the order of their sequences,
// starting at sequence from. It stops when f returns false. f must not change the tree.
func (t *tables) requestsOf(id ID, from uint64, f func(*request) bool) {
	t.requests.Ascend(&request{session: id, seq: from}, func(req *request) bool {
		return req.session == id && f(req)
	})
}

// waitsAndHoldsOf returns the waits and the holds of a session, each sorted by sequence.
func (t *tables) waitsAndHoldsOf(id ID) (waits, holds []*request) {
	t.requestsOf(id, 0, func(req *request) bool {
		switch req.state {
		case stateWaiting:
			waits = append(waits, req)
		case stateHolding:
			holds = append(holds, req)
		}
		return true
	})
	return waits, holds
}

// nextWaiter returns the wait that is granted next, or nil if nobody waits for the lock.
func (t *tables) nextWaiter(name string) *request {
	var found *request
	t.queue.Ascend(queueStart(name), func(req *request) bool {
		if req.lock == name {
			found = req
		}
		return false
	})
	return found
}

// queueStart returns a key that sorts before every wait for the lock.
func queueStart(name string) *request { return &request{lock: name, priority: 1<<31 - 1} }

// position returns a wait's position in its lock's queue; 1 is granted next. The last wait, usually
// a new one, takes a fast path. Any other needs two binary searches.
func (t *tables) position(wait *request) uint64 {
	l := t.lock(wait.lock)
	last, n := true, 0
	t.queue.Ascend(wait, func(req *request) bool {
		n++
		last = n == 1 || req.lock != wait.lock
		return n == 1
	})
	if last {
		return uint64(l.waiters)
	}
	return uint64(rankIn(t.queue, wait, queueLess)-rankIn(t.queue, queueStart(wait.lock), queueLess)) + 1
}

// rankIn returns how many elements of the tree sort before the given request.
func rankIn(tree *btree.BTreeG[*request], than *request, less func(a, b *request) bool) int {
	return sort.Search(tree.Len(), func(i int) bool {
		req, _ := tree.GetAt(i)
		return !less(req, than)
	})
}

// standing returns an acquire's status: waiting (with its position), held (with its token) or ended
// (with the reason).
func (t *tables) standing(req *request) *command.Standing {
	st := &command.Standing{Seq: req.seq, Lock: req.lock}
	switch req.state {
	case stateWaiting:
		st.State, st.Position = command.Standing_STATE_WAITING, t.position(req)
	case stateHolding, stateKept:
		st.State, st.Token, st.Revoked = command.Standing_STATE_HELD, req.token, req.revoked
		ex := req.extras()
		st.Mode, st.Permit, st.Asked, st.By, st.Reason = command.Mode(ex.mode), ex.number, ex.asked, ex.by, ex.reason
	default:
		st.State, st.Gone = command.Standing_STATE_GONE, command.Gone(req.gone)
	}
	return st
}

// holderOf describes the holder of a lock. It returns nil
// if nobody holds the lock.
func (t *tables) holderOf(name string) *command.Holder {
	if hold := t.shownHold(t.lock(name)); hold != nil {
		return t.holder(hold)
	}
	return nil
}

func (t *tables) holder(hold *request) *command.Holder {
	ex := hold.extras()
	h := &command.Holder{Token: hold.token, Mode: command.Mode(ex.mode), Permit: ex.number}
	if hold.state == stateKept {
		h.Owner, h.Agent = ex.owner, ex.agent
		return h
	}
	sess := t.session(hold.session)
	h.Session, h.Owner, h.Agent = append([]byte(nil), sess.id[:]...), sess.owner(), sess.agent
	return h
}
