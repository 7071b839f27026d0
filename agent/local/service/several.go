package service

import (
	"cmp"
	"context"
	"fmt"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/plain"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

const (
	// severalMax is how many locks one GetSeveral may name.
	severalMax = 256
	// severalPerRequest is how many locks in a GetSeveral count as one request for rate limiting.
	// That many cost no more CPU time than one Get.
	severalPerRequest = 4
)

// requestsFor returns as how many requests the reads of n locks count.
func requestsFor(n int) int { return (n + severalPerRequest - 1) / severalPerRequest }

// GetSeveral returns the states of several locks.
func (s *API) GetSeveral(ctx context.Context, q *api.GetSeveralRequest) (*api.GetSeveralResponse, error) {
	if len(q.Locks) > severalMax {
		return nil, refused(api.Reason_REASON_INVALID, fmt.Sprintf("a request may name at most %d locks, got %d", severalMax, len(q.Locks)))
	}
	here := q.Stale && s.a.HasReplica()
	if err := plain.Unreached(s.a.Reach()); err != nil && !here {
		return nil, s.refusal(err, reads)
	}
	leave, err := s.enter(ctx, demand{places: requestsFor(len(q.Locks))}, reads)
	if err != nil {
		return nil, err
	}
	defer leave()
	results := make([]*api.GetResult, len(q.Locks))
	var queries []*linkpb.Query
	for i, lock := range q.Locks {
		err := s.admitRead(ctx, lock)
		if complaint := cmp.Or(command.ValidName(lock), s.prefix().Check(lock)); err == nil && complaint != "" {
			err = refused(api.Reason_REASON_INVALID, complaint)
		}
		if err != nil {
			results[i] = failedGet(err)
			continue
		}
		queries = append(queries, &linkpb.Query{Stale: q.Stale, Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: lock}}})
	}
	answers, err := s.queryAll(ctx, queries, here)
	if err != nil {
		return nil, s.refusal(err, reads)
	}
	for i, lock := range q.Locks {
		switch {
		case results[i] != nil:
			continue
		case answers[0].Refusal != 0:
			results[i] = failedGet(refusedRead(answers[0]))
		default:
			results[i] = &api.GetResult{Response: s.getResponse(ctx, lock, answers[0])}
		}
		answers = answers[1:]
	}
	return &api.GetSeveralResponse{Results: results}, nil
}

func failedGet(err error) *api.GetResult {
	text, _ := proto.Marshal(status.Convert(err).Proto())
	return &api.GetResult{Status: text}
}

// queryAll makes several reads, from this agent's replica or through the leader.
func (s *API) queryAll(ctx context.Context, queries []*linkpb.Query, here bool) (answers []*linkpb.QueryAnswer, err error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	if !here {
		return s.a.Plain().QueryAll(ctx, queries)
	}
	for _, q := range queries {
		a, err := s.a.ReadStale(ctx, q)
		if err != nil {
			return nil, err
		}
		answers = append(answers, a)
	}
	return answers, nil
}

// GetSeveral also tells the audit log which locks the caller may not read.
func (a audited) GetSeveral(ctx context.Context, q *api.GetSeveralRequest) (*api.GetSeveralResponse, error) {
	r, err := a.API.GetSeveral(ctx, q)
	for i, result := range r.GetResults() {
		var why spb.Status
		if len(result.Status) > 0 && proto.Unmarshal(result.Status, &why) == nil {
			_ = a.note(ctx, q.Locks[i], "", status.ErrorProto(&why))
		}
	}
	return r, a.note(ctx, "", "", err)
}
