// Command goprogram was written for release 46062b7, and has to compile and pass
// with every later one. Do not change it.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/guard"
)

func must(err error) {
	if err != nil {
		_ = log.Output(2, err.Error())
		os.Exit(1)
	}
}

func check(is bool, what string, got ...any) {
	if !is {
		_ = log.Output(2, fmt.Sprintln(append([]any{what}, got...)...))
		os.Exit(1)
	}
}

func main() {
	log.SetFlags(log.Lshortfile)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client, err := raftlock.NewClient(raftlock.WithSocket(os.Getenv("RAFTLOCK_SOCKET")), raftlock.WithTTL(10*time.Second))
	must(err)
	sessions(ctx, client)
	revoked(ctx, client)
	plain(ctx, client)
	reads(ctx, client)
	tokens(ctx)
	must(client.Close())
	_, err = client.Get(ctx, "go/a")
	check(errors.Is(err, raftlock.ErrClosed), "closed", err)
	fmt.Println("passed")
}

func sessions(ctx context.Context, client *raftlock.Client) {
	check(raftlock.Socket() == os.Getenv("RAFTLOCK_SOCKET"), "Socket", raftlock.Socket())
	session, err := raftlock.NewSession(ctx, raftlock.WithLogger(slog.New(slog.DiscardHandler)), raftlock.WithRand(rand.Reader),
		raftlock.WithTracerProvider(noop.NewTracerProvider()), raftlock.WithLeaseOnExit())
	must(err)
	check(session.TTL() == raftlock.DefaultTTL && session.Err() == nil && session.Deadline() > 0, "a new session", session.TTL(), session.Err())
	_ = session.StreamBound()

	lock, err := session.Lock(ctx, "go/a", raftlock.WithMetadata(map[string]string{"why": "test"}), raftlock.WithPriority(3))
	must(err)
	token, err := lock.Token()
	check(err == nil && token > 0 && lock.Valid() && lock.Name() == "go/a" && lock.Left() > 0 && lock.Deadline() > 0 && lock.Context().Err() == nil,
		"a held lock", token, err)
	select {
	case <-lock.Lost():
		log.Fatal("lost")
	case <-lock.Revoked():
		log.Fatal("revoked")
	case <-session.Done():
		log.Fatal("ended")
	default:
	}

	other, err := client.Session(ctx)
	must(err)
	_, err = other.TryLock(ctx, "go/a")
	var told *raftlock.Error
	check(errors.Is(err, raftlock.ErrHeld) && errors.As(err, &told) && told.Applied == raftlock.AppliedNo && told.Reason == raftlockv1.Reason_REASON_HELD,
		"a held lock is refused", err)
	short, stop := context.WithTimeout(ctx, 50*time.Millisecond)
	_, err = other.Lock(short, "go/a")
	stop()
	check(errors.Is(err, context.DeadlineExceeded), "a wait ends with its context", err)

	pass, err := raftlock.ParsePass(session.Pass().Encode())
	check(err == nil && pass.Session() == session.Pass().Session() && !strings.Contains(pass.String(), pass.Encode()), "a pass", err)
	member, err := client.Join(ctx, pass)
	must(err)
	check(member.Err() == nil, "a member", member.Err())
	member.Close()
	<-member.Done()

	must(session.SetTTL(ctx, 20*time.Second))
	check(session.TTL() == 20*time.Second, "SetTTL", session.TTL())
	must(lock.Unlock(ctx))
	_, err = lock.Token()
	check(errors.Is(err, raftlock.ErrReleased) && !lock.Valid() && lock.Context().Err() != nil, "a released lock", err)
	next, err := other.TryLock(ctx, "go/a")
	must(err)
	higher, err := next.Token()
	check(err == nil && higher > token, "tokens rise", token, higher, err)
	must(other.Close(ctx))
	<-next.Lost()
	must(session.Close(ctx))
	_, err = session.Lock(ctx, "go/a")
	check(err != nil && session.Err() != nil, "a closed session", err)
}

func dial(socket string) *grpc.ClientConn {
	conn, err := grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(err)
	return conn
}

func revoked(ctx context.Context, client *raftlock.Client) {
	session, err := client.Session(ctx)
	must(err)
	lock, err := session.Lock(ctx, "go/revoked")
	must(err)
	conn := dial(os.Getenv("RAFTLOCK_ADMIN_SOCKET"))
	admin := raftlockv1.NewAdminClient(conn)
	answer, err := admin.ForceRelease(ctx, &raftlockv1.ForceReleaseRequest{Lock: "go/revoked"})
	token, _ := lock.Token()
	check(err == nil && answer.GetHeld() && answer.GetToken() == token, "ForceRelease", answer, err)
	<-lock.Revoked()
	must(lock.Unlock(ctx))
	must(conn.Close())
	must(session.Close(ctx))
}

func plain(ctx context.Context, client *raftlock.Client) {
	held, err := client.Acquire(ctx, raftlock.PlainAcquire{
		Lock: "go/plain", Owner: "a", TTL: time.Minute, Wait: time.Second, Priority: 1, Metadata: map[string]string{"k": "v"}, RequestID: "r",
	})
	check(err == nil && held.Name == "go/plain" && held.Owner == "a" && held.Token > 0 && held.TTL == time.Minute && held.Valid() &&
		held.Deadline > 0 && held.Expires.After(time.Now()), "Acquire", held, err)
	_, err = client.Acquire(ctx, raftlock.PlainAcquire{Lock: "go/plain", Owner: "b", TTL: time.Minute})
	check(errors.Is(err, raftlock.ErrHeld), "held", err)
	_, err = client.Acquire(ctx, raftlock.PlainAcquire{Lock: "", Owner: "b"})
	check(errors.Is(err, raftlock.ErrInvalid), "no name", err)
	renewed, err := client.Renew(ctx, raftlock.PlainRenew{Lock: "go/plain", Owner: "a", TTL: 2 * time.Minute, Token: held.Token})
	check(err == nil && renewed.Token == held.Token && renewed.TTL == 2*time.Minute, "Renew", renewed, err)
	_, err = client.Release(ctx, raftlock.PlainRelease{Lock: "go/plain", Owner: "b"})
	check(errors.Is(err, raftlock.ErrNotOwner), "not the owner", err)
	_, err = client.Release(ctx, raftlock.PlainRelease{Lock: "go/plain", Owner: "a", Token: held.Token})
	must(err)
	_, err = client.Renew(ctx, raftlock.PlainRenew{Lock: "go/plain", Owner: "a", Token: held.Token})
	check(errors.Is(err, raftlock.ErrNotHeld), "not held", err)

	conn := dial(os.Getenv("RAFTLOCK_SOCKET"))
	_, err = raftlockv1.NewRaftLockClient(conn).Release(ctx, &raftlockv1.ReleaseRequest{Lock: "go/plain", Owner: "a"})
	check(errors.Is(raftlock.FromStatus(err), raftlock.ErrNotHeld), "FromStatus", err)
	must(conn.Close())
}

func reads(ctx context.Context, client *raftlock.Client) {
	for _, name := range []string{"list/1", "list/2", "list/3"} {
		_, err := client.Acquire(ctx, raftlock.PlainAcquire{Lock: name, Owner: "lister", Metadata: map[string]string{"n": name}})
		must(err)
	}
	info, err := client.Get(ctx, "list/1")
	check(err == nil && info.Held && info.Name == "list/1" && info.Owner == "lister" && info.Token > 0 && info.TTL == 30*time.Second &&
		info.Metadata["n"] == "list/1" && !info.Stale && !info.Revoked && info.Waiters == 0, "Get", info, err)
	text, err := json.Marshal(info)
	must(err)
	var again raftlock.LockInfo
	must(json.Unmarshal(text, &again))
	check(again.Token == info.Token && strings.Contains(string(text), `"ttl":"30s"`), "JSON of a lock", string(text))
	free, err := client.Get(ctx, "nobody's", raftlock.Stale())
	check(err == nil && !free.Held && free.Stale, "a free lock", free, err)

	page, err := client.List(ctx, raftlock.Filter{Prefix: "list/", Limit: 2})
	check(err == nil && len(page.Locks) == 2 && page.Next == "list/2" && page.Index > 0, "List", page, err)
	n := 0
	for l, err := range client.Locks(ctx, raftlock.Filter{Pattern: "list/*", Owner: "lister", Limit: 1, After: "list/1"}) {
		must(err)
		check(l.Held, "Locks", l)
		n++
	}
	check(n == 2, "Locks", n)
	page, err = client.List(ctx, raftlock.Filter{Metadata: map[string]string{"n": "list/3"}})
	check(err == nil && len(page.Locks) == 1, "List by metadata", page, err)
	page, err = client.List(ctx, raftlock.Filter{Contested: true})
	check(err == nil && len(page.Locks) == 0, "List of contested locks", page, err)

	s, err := client.Status(ctx)
	check(err == nil && s.Agent != "" && s.ServerID != "" && s.ClusterID != "" && s.Reach == "OK" && s.LeaderID == s.ServerID && s.LeaderName == s.Agent &&
		s.Term > 0 && s.QuorumSize == 1 && s.HasQuorum && s.Waits == 0 && s.Behind == 0 && len(s.Nodes) == 1, "Status", s, err)
	node := s.Nodes[0]
	check(node.Name == s.Agent && node.ServerID == s.ServerID && node.Address != "" && node.Role == "voter" && node.Leader && node.Alive, "a node", node)
}

func tokens(ctx context.Context) {
	dir, err := os.MkdirTemp("", "guard")
	must(err)
	defer func() { _ = os.RemoveAll(dir) }()
	path := filepath.Join(dir, "tokens")
	g, err := guard.Open(path, guard.WithMaxResources(2))
	must(err)
	must(g.Check("a", 5))
	must(g.Do(ctx, "a", 6, func(context.Context) error { return nil }))
	err = g.Check("a", 5)
	var stale *guard.StaleError
	check(errors.Is(err, guard.ErrStale) && errors.As(err, &stale) && stale.Highest == 6 && stale.Token == 5 && stale.Resource == "a", "a stale token", err)
	must(g.Check("b", 1))
	check(errors.Is(g.Check("c", 1), guard.ErrFull), "a full guard")
	must(g.Forget("b"))
	_, err = guard.Open(path)
	check(errors.Is(err, guard.ErrInUse), "a guard in use", err)
	must(g.Close())
	check(errors.Is(g.Check("a", 7), guard.ErrClosed), "a closed guard")
	g, err = guard.Open(path)
	check(err == nil && g.Highest("a") == 6 && g.Highest("b") == 0, "a guard remembers", err)
	must(g.Close())
	check(errors.Is(guard.New().Check("", 1), guard.ErrInvalid), "no resource")
}

// A fake is a stream as tests of applications write them, with all methods that
// the interface had.
type fake struct{}

func (fake) Send(*raftlockv1.SessionRequest) error      { return errors.New("fake") }
func (fake) Recv() (*raftlockv1.SessionResponse, error) { return nil, errors.New("fake") }
func (fake) Close() error                               { return nil }
func dialFake(context.Context) (raftlock.Stream, error) { return fake{}, nil }
func clock() time.Duration                              { return time.Hour }
func _(ctx context.Context) (*raftlock.Session, error)  { return raftlock.NewSession(ctx, fakes...) }

var fakes = []raftlock.Option{raftlock.WithDialer(dialFake), raftlock.WithClock(clock)}
