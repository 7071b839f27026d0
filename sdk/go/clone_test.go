package raftlock

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/sdk/go/internal/reused"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
)

func TestLocksCopyTheirNames(t *testing.T) {
	bubble(t, func(t *testing.T, f *fake, s *Session) {
		c := newClient(t, WithDialer(newFake(t).dial), WithClock(f.host.now))
		defer func() { _ = c.Close() }()
		type take func(context.Context, string, ...LockOption) (*Lock, error)
		first := func(all func(context.Context, []string, ...LockOption) (Locks, error)) take {
			return func(ctx context.Context, name string, _ ...LockOption) (*Lock, error) {
				locks, err := all(ctx, []string{name})
				if err != nil {
					return nil, err
				}
				return locks[0], nil
			}
		}
		renamed := func(ctx context.Context, name string, _ ...LockOption) (*Lock, error) {
			return s.Lock(ctx, "other", func(a *raftlockv1.Acquire) { a.Lock = name })
		}
		for i, take := range []take{
			s.Lock, s.TryLock, s.RLock, s.TryRLock, s.LockAgain, first(s.LockAll), renamed,
			c.Lock, c.TryLock, c.RLock, c.TryRLock, c.LockAgain, first(c.LockAll),
		} {
			var m reused.Memory
			l, err := take(t.Context(), m.String("order"))
			if err != nil {
				t.Fatalf("call %d: %v", i, err)
			}
			m.Overwrite()
			if l.Name() != "order" {
				t.Errorf("call %d: the name is %q", i, l.Name())
			}
			if err := l.Unlock(t.Context()); err != nil {
				t.Errorf("call %d: %v", i, err)
			}
		}
	})
}

// The session finds its holders of a shared lock under the name that the first of them gave.
func TestSharedLockOutlivesTheFirstHoldersName(t *testing.T) {
	bubble(t, func(t *testing.T, _ *fake, s *Session) {
		var m reused.Memory
		first, err1 := s.RLock(t.Context(), m.String("order"))
		second, err2 := s.RLock(t.Context(), "order")
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		err1 = first.Unlock(t.Context())
		m.Overwrite()
		if err := errors.Join(err1, second.Unlock(t.Context())); err != nil {
			t.Error(err)
		}
	})
}

func TestSpansCopyTheNames(t *testing.T) {
	p, r := recorder()
	traced(t, p, func(t *testing.T, _ *fake, s *Session) {
		var m reused.Memory
		l, err := s.Lock(t.Context(), m.String("order"))
		if err != nil {
			t.Fatal(err)
		}
		_ = l.Unlock(t.Context())
		_, _ = s.Lock(t.Context(), m.String("order"), WithPermits(0))
		_, _ = s.LockAll(t.Context(), []string{m.String("order")}, WithPermits(0)) // it makes no request
		m.Overwrite()
	})
	var names []string
	for _, span := range r.Ended() {
		for _, a := range span.Attributes() {
			if a.Key == attrLock {
				names = append(names, a.Value.AsString())
			}
		}
	}
	if !slices.Equal(names, slices.Repeat([]string{"order"}, 4)) {
		t.Errorf("the spans name %q", names)
	}
}

func TestMetadataIsCopied(t *testing.T) {
	var m reused.Memory
	metadata := func() map[string]string { return map[string]string{m.String("job"): m.String("seven")} }
	check := func(t *testing.T, got map[string]string) {
		t.Helper()
		if !maps.Equal(got, map[string]string{"job": "seven"}) {
			t.Errorf("the metadata is %q", got)
		}
	}
	t.Run("WithMetadata", func(t *testing.T) {
		option, a := WithMetadata(metadata()), new(raftlockv1.Acquire)
		m.Overwrite()
		option(a)
		check(t, a.Metadata)
	})
	t.Run("the caller's own option", func(t *testing.T) {
		bubble(t, func(t *testing.T, _ *fake, s *Session) {
			a := &raftlockv1.Acquire{Lock: "a"} // the sender may still read it after a cancelled call
			own := func(a *raftlockv1.Acquire) { a.Metadata = metadata() }
			if _, err := s.acquire(t.Context(), a, []LockOption{own}); err != nil {
				t.Fatal(err)
			}
			m.Overwrite()
			check(t, a.Metadata)
		})
	})
	t.Run("Describe, which is sent again after its caller gave up", func(t *testing.T) {
		bubble(t, func(t *testing.T, f *fake, s *Session) {
			l := granted(t)(s.Lock(t.Context(), "a"))
			f.With(func() { f.Deaf = true })
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := l.Describe(ctx, metadata()); !errors.Is(err, ErrCancelled) {
				t.Fatal(err)
			}
			synctest.Wait()
			m.Overwrite()
			var sent map[string]string
			f.With(func() {
				f.Deaf = false
				f.OnRequest = func(r *raftlockv1.SessionRequest) {
					if d := r.GetDescribe(); d != nil {
						sent = d.Metadata
					}
				}
			})
			f.BreakStream()
			time.Sleep(time.Second)
			f.With(func() { check(t, sent) })
		})
	})
}

func TestWithSocketCopiesThePath(t *testing.T) {
	var m reused.Memory
	option := WithSocket(m.String("unix:/run/a.sock"))
	m.Overwrite()
	var c config
	option(&c)
	if c.socket != "/run/a.sock" {
		t.Errorf("the socket is %q", c.socket)
	}
}

func TestGetCopiesTheName(t *testing.T) {
	path := fakeagent.Socket(t)
	fakeagent.Serve(t, path, &librarian{get: func(context.Context, *raftlockv1.GetRequest) (*raftlockv1.GetResponse, error) {
		return found(alone), nil
	}})
	c := clientOf(t, path)
	var m reused.Memory
	info, err := c.Get(soon(t), m.String("order"))
	m.Overwrite()
	if err != nil || info.Name != "order" {
		t.Errorf("the result names %q: %v", info.Name, err)
	}

	r, _ := c.linearizable.join(t.Context(), "other") // nobody sends this request, so the next read gives up
	for len(r.locks) == 1 {                           // a read does not join if its context has ended already
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		_, _ = c.Get(ctx, m.String("order"))
		cancel()
	}
	m.Overwrite()
	if r.locks[1] != "order" {
		t.Errorf("the combined request names %q", r.locks)
	}
}

// An iterator sends its request after the call that returned it.
func TestIteratorsCopyTheirArguments(t *testing.T) {
	var m reused.Memory
	t.Run("Locks", func(t *testing.T) {
		path, got := fakeagent.Socket(t), make(chan *raftlockv1.ListRequest, 1)
		fakeagent.Serve(t, path, &librarian{list: func(r *raftlockv1.ListRequest) (*raftlockv1.ListResponse, error) {
			got <- r
			return &raftlockv1.ListResponse{}, nil
		}})
		opts := []ReadOption{Stale()}
		locks := clientOf(t, path).Locks(soon(t), Filter{Prefix: m.String("order")}, opts...)
		m.Overwrite()
		opts[0] = WithPeople()
		for _, err := range locks {
			t.Fatal(err)
		}
		if r := <-got; !proto.Equal(r, &raftlockv1.ListRequest{Prefix: "order", Stale: true}) {
			t.Errorf("the request is %v", r)
		}
	})
	t.Run("Watch", func(t *testing.T) {
		path := fakeagent.Socket(t)
		agent := &reporter{scripts: []script{{send: []*raftlockv1.WatchResponse{{Missed: true}}, wait: true}}}
		fakeagent.Serve(t, path, agent)
		changes := clientOf(t, path).Watch(soon(t), WatchFilter{Prefix: m.String("order")})
		m.Overwrite()
		for _, err := range changes {
			if err != nil {
				t.Fatal(err)
			}
			break
		}
		if r := agent.watches[0]; r.Prefix != "order" {
			t.Errorf("the request is %v", r)
		}
	})
}

func TestEveryFieldOfAFilterIsCopied(t *testing.T) {
	checkClone(t, Filter.clone)
	checkClone(t, WatchFilter.clone)
}

func checkClone[F any](t *testing.T, clone func(F) F) {
	for field := range reflect.TypeFor[F]().Fields() {
		var m reused.Memory
		var given, want any
		switch field.Type.Kind() {
		case reflect.Bool, reflect.Int, reflect.Int64:
			continue
		case reflect.String:
			given, want = m.String("text"), "text"
		case reflect.Map:
			given, want = map[string]string{m.String("job"): m.String("seven")}, map[string]string{"job": "seven"}
		default:
			t.Fatalf("%s is a %v: copy it in clone if it points to memory, and add its kind here", field.Name, field.Type)
		}
		var f F
		reflect.ValueOf(&f).Elem().FieldByIndex(field.Index).Set(reflect.ValueOf(given))
		own := clone(f)
		m.Overwrite()
		if got := reflect.ValueOf(own).FieldByIndex(field.Index).Interface(); !reflect.DeepEqual(got, want) {
			t.Errorf("%T.%s is %q after the caller reused its memory: copy it in clone", f, field.Name, got)
		}
	}
}
