package raftlock

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// reporter answers watches, and requests about holders. It answers each watch with the next of
// its scripts.
type reporter struct {
	raftlockv1.UnimplementedRaftLockServer
	scripts []script
	watches []*raftlockv1.WatchRequest
	asks    []proto.Message
	err     error // of requests about holders
}

// script is what a watch sends, and how it ends.
type script struct {
	send []*raftlockv1.WatchResponse
	end  error
	wait bool // it does not end by itself
}

func (r *reporter) Watch(q *raftlockv1.WatchRequest, to grpc.ServerStreamingServer[raftlockv1.WatchResponse]) error {
	r.watches = append(r.watches, q)
	s := r.scripts[0]
	r.scripts = r.scripts[1:]
	for _, m := range s.send {
		if err := to.Send(m); err != nil {
			return err
		}
	}
	if s.wait {
		<-to.Context().Done()
	}
	return s.end
}

func (r *reporter) CheckToken(_ context.Context, q *raftlockv1.CheckTokenRequest) (*raftlockv1.CheckTokenResponse, error) {
	r.asks = append(r.asks, q)
	return &raftlockv1.CheckTokenResponse{Good: q.Token == 7}, r.err
}

func (r *reporter) AskRelease(_ context.Context, q *raftlockv1.AskReleaseRequest) (*raftlockv1.AskReleaseResponse, error) {
	r.asks = append(r.asks, q)
	return &raftlockv1.AskReleaseResponse{Held: true}, r.err
}

func (r *reporter) ForceRelease(_ context.Context, q *raftlockv1.ForceReleaseRequest) (*raftlockv1.ForceReleaseResponse, error) {
	r.asks = append(r.asks, q)
	return &raftlockv1.ForceReleaseResponse{Held: true}, r.err
}

func changed(what raftlockv1.Change_What, lock string, index uint64) *raftlockv1.WatchResponse {
	c := &raftlockv1.Change{What: what, Lock: lock, Holder: &raftlockv1.Holder{Owner: "uid:1", Token: 7, Session: []byte{0xab}}}
	if index != 0 {
		c.Position = &raftlockv1.Position{Index: index, Number: 1}
	}
	return &raftlockv1.WatchResponse{Changes: []*raftlockv1.Change{c}}
}

func current(index uint64) *raftlockv1.WatchResponse {
	return &raftlockv1.WatchResponse{Position: &raftlockv1.Position{Index: index}}
}

const (
	taken = raftlockv1.Change_WHAT_TAKEN
	freed = raftlockv1.Change_WHAT_FREED
)

// watched returns the first n changes in short form, such as "taken a 9-1", and the error that
// came before them.
func watched(t *testing.T, c *Client, f WatchFilter, n int) (got []string, err error) {
	t.Helper()
	for change, err := range c.Watch(soon(t), f) {
		if err != nil {
			return got, err
		}
		got = append(got, strings.Join(strings.Fields(string(change.What)+" "+change.Lock+" "+change.Position), " "))
		if len(got) == n {
			break
		}
	}
	return got, nil
}

// However a watch is interrupted, it goes on after the last change that was reported. If the list
// of held locks was not complete, it says that it begins again.
func TestWatchGoesOn(t *testing.T) {
	for name, interruption := range map[string]error{
		"the connection broke":  errBroke,
		"the agent was stopped": nil,
		"there is no leader":    refusalOf(t, codes.Unavailable, "NO_LEADER", "no"),
		"there is no quorum":    refusalOf(t, codes.Unavailable, "NO_QUORUM", "no"),
	} {
		t.Run(name, func(t *testing.T) {
			r := &reporter{scripts: []script{
				{send: []*raftlockv1.WatchResponse{changed(taken, "a", 0), changed(freed, "a", 8)}, end: interruption},
				{send: []*raftlockv1.WatchResponse{changed(taken, "b", 0), current(9), changed(freed, "b", 10)}, end: interruption},
				{send: []*raftlockv1.WatchResponse{changed(taken, "c", 11), {Missed: true}}, end: interruption},
				{send: []*raftlockv1.WatchResponse{current(20)}, wait: true},
			}}
			got, err := watched(t, attended(t, r), WatchFilter{Prefix: "p", Pattern: "*"}, 10)
			want := []string{"taken a", "freed a", "missed", "taken b", "current 9-0", "freed b 10-1", "taken c 11-1", "missed", "missed", "current 20-0"}
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%q, %v", got, err)
			}
			if len(r.watches) != 4 {
				t.Fatalf("%d watches", len(r.watches))
			}
			for i, after := range []*raftlockv1.Position{nil, nil, {Index: 10, Number: 1}, nil} {
				if want := (&raftlockv1.WatchRequest{Prefix: "p", Pattern: "*", After: after}); !proto.Equal(r.watches[i], want) {
					t.Errorf("watch %d: %v", i, r.watches[i])
				}
			}
		})
	}
}

func TestWatchBeginsAfterAPosition(t *testing.T) {
	r := &reporter{scripts: []script{{end: errBroke}, {send: []*raftlockv1.WatchResponse{changed(freed, "a", 1043)}, wait: true}}}
	got, err := watched(t, attended(t, r), WatchFilter{After: "1042-3"}, 1)
	if err != nil || !reflect.DeepEqual(got, []string{"freed a 1043-1"}) {
		t.Errorf("%q, %v", got, err)
	}
	for _, q := range r.watches {
		if !proto.Equal(q.After, &raftlockv1.Position{Index: 1042, Number: 3}) {
			t.Errorf("watched after %v", q.After)
		}
	}
}

func TestWatchEndsWithAnError(t *testing.T) {
	for name, c := range map[string]struct {
		end  error
		f    WatchFilter
		want error
	}{
		"denied":                  {end: refusalOf(t, codes.PermissionDenied, "DENIED", "no"), want: ErrDenied},
		"an older agent":          {end: (&raftlockv1.UnimplementedRaftLockServer{}).Watch(nil, nil), want: ErrUnsupported},
		"no position":             {f: WatchFilter{After: "12"}, want: ErrInvalid},
		"a position of words":     {f: WatchFilter{After: "a-b"}, want: ErrInvalid},
		"a prefix without UTF-8":  {f: WatchFilter{Prefix: "\xff"}, want: ErrInvalid},
		"a pattern without UTF-8": {f: WatchFilter{Pattern: "\xff"}, want: ErrInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := watched(t, attended(t, &reporter{scripts: []script{{end: c.end}}}), c.f, 1); !errors.Is(err, c.want) || got != nil {
				t.Errorf("%q, %v", got, err)
			}
		})
	}
	t.Run("the context ends", func(t *testing.T) {
		c := attended(t, &reporter{scripts: []script{{send: []*raftlockv1.WatchResponse{current(1)}, wait: true}}})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var last error
		for _, err := range c.Watch(ctx, WatchFilter{}) {
			last = err
			cancel()
		}
		if !errors.Is(last, context.Canceled) {
			t.Errorf("%v", last)
		}
	})
}

func TestChangeAsJSON(t *testing.T) {
	c := changed(taken, "a", 9).Changes[0]
	c.Mode = raftlockv1.Mode_MODE_PERMIT
	for want, of := range map[string]Change{
		`{"what":"taken","lock":"a","owner":"uid:1","session":"ab","token":7,"position":"9-1","permit":0}`: newChange(c),
		`{"what":"missed"}`: {What: Missed},
	} {
		if text, err := json.Marshal(of); err != nil || string(text) != want {
			t.Errorf("%s, %v; want %s", text, err, want)
		}
	}
}

func TestRequestsAboutHolders(t *testing.T) {
	r := &reporter{}
	c := attended(t, r)
	for token, want := range map[uint64]bool{7: true, 6: false} {
		if good, err := c.CheckToken(soon(t), "a", token); err != nil || good != want {
			t.Errorf("token %d: %v, %v", token, good, err)
		}
	}
	r.asks = nil
	if held, err := c.AskRelease(soon(t), "a", "deploy"); err != nil || !held {
		t.Errorf("ask: %v, %v", held, err)
	}
	if held, err := c.ForceRelease(soon(t), "a", "it hangs"); err != nil || !held {
		t.Errorf("force: %v, %v", held, err)
	}
	for i, want := range []proto.Message{&raftlockv1.AskReleaseRequest{Lock: "a", Why: "deploy"}, &raftlockv1.ForceReleaseRequest{Lock: "a", Why: "it hangs"}} {
		if !proto.Equal(r.asks[i], want) {
			t.Errorf("asked %v", r.asks[i])
		}
	}
	// A second ForceRelease could hit the next holder, so it is sent only once.
	r.asks, r.err = nil, errBroke
	if _, err := c.ForceRelease(soon(t), "a", ""); !errors.Is(err, ErrCancelled) || appliedOf(err) != AppliedUnknown || len(r.asks) != 1 {
		t.Errorf("the connection broke: %v, asked %d times", err, len(r.asks))
	}
	for name, err := range map[string]error{
		"ask without a name":     second(c.AskRelease(soon(t), "", "")),
		"ask without UTF-8":      second(c.AskRelease(soon(t), "a", "\xff")),
		"force without a name":   second(c.ForceRelease(soon(t), "", "")),
		"force without UTF-8":    second(c.ForceRelease(soon(t), "a", "\xff")),
		"a token without a name": second(c.CheckToken(soon(t), "", 7)),
	} {
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func second(_ bool, err error) error { return err }

// Whoever asks for a lock hears when all who held it then have given it up.
func TestAskReleaseWithin(t *testing.T) {
	needs.Slow(t)
	other := changed(taken, "a", 0)
	other.Changes[0].Holder.Session = []byte{0xcd}
	otherLeaves := changed(freed, "a", 12)
	otherLeaves.Changes[0].Holder.Session = []byte{0xcd}
	neighbour := changed(freed, "ab", 11) // a name with a "*" selects other locks too
	begin := []*raftlockv1.WatchResponse{changed(taken, "a", 0), changed(taken, "ab", 0), current(9)}
	for name, c := range map[string]struct {
		scripts []script
		free    bool
		asks    int
	}{
		"nobody holds it":      {[]script{{send: []*raftlockv1.WatchResponse{changed(taken, "ab", 0), current(9)}, wait: true}}, true, 0},
		"the holder leaves":    {[]script{{send: append(begin, neighbour, changed(freed, "a", 12)), wait: true}}, true, 1},
		"the next one has it":  {[]script{{send: append(begin, changed(freed, "a", 12), changed(taken, "a", 13)), wait: true}}, true, 1},
		"another lock is free": {[]script{{send: append(begin, neighbour), wait: true}}, false, 1},
		"one of its two holds": {[]script{{send: append([]*raftlockv1.WatchResponse{changed(taken, "a", 0)}, append(begin, changed(freed, "a", 12))...), wait: true}}, false, 1},
		"both of its holds":    {[]script{{send: append([]*raftlockv1.WatchResponse{changed(taken, "a", 0)}, append(begin, changed(freed, "a", 12), changed(freed, "a", 13))...), wait: true}}, true, 1},
		"one of two leaves":    {[]script{{send: append([]*raftlockv1.WatchResponse{other}, append(begin, otherLeaves)...), wait: true}}, false, 1},
		"it left, and nobody said so": {[]script{{send: begin, end: errBroke}, {send: []*raftlockv1.WatchResponse{
			{Missed: true}, other, current(20),
		}, wait: true}}, true, 1},
		"it stayed, and changes were missed": {[]script{{send: begin, end: errBroke}, {send: []*raftlockv1.WatchResponse{
			{Missed: true}, changed(taken, "a", 0), current(20),
		}, wait: true}}, false, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			within := 2 * time.Second
			if c.free {
				within = time.Minute
			}
			r := &reporter{scripts: c.scripts}
			free, err := attended(t, r).AskReleaseWithin(soon(t), "a", "a hotfix", within)
			if free != c.free || err != nil || len(r.asks) != c.asks {
				t.Errorf("%v, %v, asked %d times", free, err, len(r.asks))
			}
			if q := r.watches[0]; q.Prefix != "a" || q.Pattern != "a" {
				t.Errorf("it watches %v, and not only the lock", q)
			}
			if want := (&raftlockv1.AskReleaseRequest{Lock: "a", Why: "a hotfix (within " + within.String() + ")"}); c.asks > 0 && !proto.Equal(r.asks[0], want) {
				t.Errorf("the holder was told %v", r.asks[0])
			}
		})
	}
	c := attended(t, &reporter{scripts: []script{{wait: true}}})
	if _, err := c.AskReleaseWithin(soon(t), "a", "", time.Millisecond); err == nil {
		t.Error("nobody was asked, and there was no error")
	}
	if _, err := c.AskReleaseWithin(soon(t), "a", "", 0); !errors.Is(err, ErrInvalid) {
		t.Error(err)
	}
}
