package service

import (
	"log/slog"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// All applications of a host share one link. A request of one application must not
// create a frame that is too large for that link. The bounds hold for stale reads
// too, because a replica would otherwise be busy comparing long patterns.
func TestReadsAreBounded(t *testing.T) {
	s := New(&standIn{}, Config{Log: slog.New(slog.DiscardHandler)})
	long := strings.Repeat("x", queryBytesMax)
	for name, q := range map[string]*api.ListRequest{
		"prefix":   {Prefix: long},
		"pattern":  {Pattern: strings.Repeat("*x", 257), Stale: true},
		"metadata": {Metadata: map[string]string{"k": long}},
	} {
		_, err := s.List(t.Context(), q)
		if st, info := infoOf(t, err); st.Code() != codes.InvalidArgument || info.Reason != "INVALID" {
			t.Errorf("%s: %v %v", name, st, info)
		}
	}
}
