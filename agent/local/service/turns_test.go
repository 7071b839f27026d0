package service

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/uds/limit"
)

// A list waits for its turn. If that does not come in time, the list is refused.
func TestListsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := limit.NewTurns()
		s := New(&standIn{}, Config{
			Identity:    func(context.Context) (string, bool) { return "uid:7", true },
			LeaderLists: turns, Log: slog.New(slog.DiscardHandler),
		})
		// This query is too long. So it gets its turn and is then refused, before it
		// reaches a leader.
		q := &api.ListRequest{Prefix: string(make([]byte, queryBytesMax))}
		for range 10 { // each gives its turn back
			if _, err := s.List(t.Context(), q); err == nil {
				t.Fatal("answered")
			} else if st, _ := infoOf(t, err); st.Code() != codes.InvalidArgument {
				t.Fatal(st)
			}
		}
		for range 2 {
			if _, err := turns.Take(t.Context(), "uid:8"); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		_, err := s.List(t.Context(), q)
		if _, info := infoOf(t, err); info.Reason != "CANCELLED" || info.Metadata["applied"] != "no" || time.Since(began) != readTimeout {
			t.Errorf("without a turn: %v after %v", info, time.Since(began))
		}
		// Its memory would be needed during the wait, so a much longer one is refused at once.
		began = time.Now()
		_, err = s.List(t.Context(), &api.ListRequest{Prefix: string(make([]byte, 2*queryBytesMax))})
		if _, info := infoOf(t, err); info.Reason != "INVALID" || time.Since(began) != 0 {
			t.Errorf("much too long: %v after %v", info, time.Since(began))
		}
	})
}
