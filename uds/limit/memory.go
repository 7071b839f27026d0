package limit

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// MemoryDefault is how many bytes of requests and answers the agent keeps for one identity
// before it refuses new requests.
const MemoryDefault = 128 << 20

// Memory limits the bytes that the agent keeps for the connections of each identity: requests
// that are unfinished or being served, and answers that the client has not read.
//
// At the limit, callers refuse new requests (see Full). Usage can still grow, through running
// requests and those that are never refused. At 1.5 times the limit, Memory closes the identity's
// connection that uses the most. With the default limits, that is never one below 96 KiB. A session that
// reads its answers uses about 1 KiB. While it resumes, each lock adds its name and about 200 bytes.
type Memory struct {
	refuseAt, closeAt int64
	log               *slog.Logger
	logged            rate.Sometimes

	mu sync.Mutex // guards users, and the accounts of each
	// users grows by a few hundred bytes for each identity that ever connected.
	users map[string]*user
}

// user is the memory use of all connections of one identity.
type user struct {
	identity string
	bytes    atomic.Int64
	accounts map[*Account]struct{}
}

// NewMemory makes a Memory with a limit in bytes for each identity.
func NewMemory(limit int64, log *slog.Logger) *Memory {
	return &Memory{
		refuseAt: limit, closeAt: limit + limit/2, log: log,
		logged: rate.Sometimes{Interval: time.Second}, users: make(map[string]*user),
	}
}

// Account counts the bytes of one connection.
type Account struct {
	memory     *Memory
	user       *user
	disconnect func(reason string)

	mu     sync.Mutex // guards the rest
	bytes  int64
	closed bool
}

// Open makes the account of a new connection. disconnect must close that connection without blocking.
// Add may call it on any account of the same identity.
func (m *Memory) Open(identity string, disconnect func(reason string)) *Account {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := m.users[identity]
	if u == nil {
		u = &user{identity: identity, accounts: make(map[*Account]struct{})}
		m.users[identity] = u
	}
	a := &Account{memory: m, user: u, disconnect: disconnect}
	u.accounts[a] = struct{}{}
	return a
}

// Add counts n more bytes, or fewer if n is negative. It reports whether the account is still open.
func (a *Account) Add(n int) bool {
	a.mu.Lock()
	if a.closed {
		a.mu.Unlock()
		return false
	}
	a.bytes += int64(n)
	sum := a.user.bytes.Add(int64(n))
	a.mu.Unlock()
	if n <= 0 || sum <= a.memory.closeAt {
		return true
	}
	open := true
	for largest := a.memory.evict(a.user); largest != nil; largest = a.memory.evict(a.user) {
		reason := fmt.Sprintf("%s has more than %d MiB of unfinished requests and unread answers in the agent, and this connection has the most",
			a.user.identity, a.memory.closeAt>>20)
		a.memory.logged.Do(func() { a.memory.log.Warn("connection closed", "reason", reason) })
		largest.disconnect(reason)
		open = open && largest != a
	}
	return open
}

// evict closes and returns the largest account of u. It returns nil if u's usage is not above
// closeAt.
func (m *Memory) evict(u *user) (largest *Account) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if u.bytes.Load() <= m.closeAt {
		return nil
	}
	most := int64(0)
	for a := range u.accounts {
		a.mu.Lock()
		if a.bytes > most {
			largest, most = a, a.bytes
		}
		a.mu.Unlock()
	}
	if largest != nil {
		largest.close()
	}
	return largest
}

// Close frees the account's bytes. Safe to repeat.
func (a *Account) Close() {
	a.memory.mu.Lock()
	defer a.memory.mu.Unlock()
	a.close()
}

// close is Close for callers that hold Memory.mu.
func (a *Account) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.user.bytes.Add(-a.bytes)
	a.bytes, a.closed = 0, true
	delete(a.user.accounts, a)
}

// Used returns how many bytes are counted for an identity.
func (m *Memory) Used(identity string) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if u := m.users[identity]; u != nil {
		return u.bytes.Load()
	}
	return 0
}

type accountKey struct{}

// Context returns a child of parent that carries this account, where Full and Count look it up.
func (a *Account) Context(parent context.Context) context.Context {
	return context.WithValue(parent, accountKey{}, a)
}

// Full returns an error if the identity that made a request has reached its limit.
func Full(ctx context.Context) error {
	a, ok := ctx.Value(accountKey{}).(*Account)
	if !ok || !a.full() {
		return nil
	}
	return fmt.Errorf("%s has %d MiB of unfinished requests and unread answers in the agent, which is the limit: finish, read or cancel some",
		a.user.identity, a.memory.refuseAt>>20)
}

func (a *Account) full() bool { return a.user.bytes.Load() >= a.memory.refuseAt }

// Count adds n bytes, which may be negative, to the memory use of the request's connection. It does
// not block.
func Count(ctx context.Context, n int) {
	if a, ok := ctx.Value(accountKey{}).(*Account); ok {
		a.Add(n)
	}
}
