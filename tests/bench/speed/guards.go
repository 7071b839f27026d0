package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/raftlock/raftlock/sdk/go/guard"
	"github.com/raftlock/raftlock/sdk/go/guard/grpcguard"
	"github.com/raftlock/raftlock/sdk/go/guard/httpguard"
	"github.com/raftlock/raftlock/tests/bench/load"
)

// guardBatch is how many writes there are between two readings of the CPU time, which cost more than a write.
const guardBatch = 200

// guards measures Go's guard, in memory and with a file. Each write goes to the next of its resources.
func guards(t *trial) {
	file, err := guard.Open(t.path("tokens"))
	if !t.OK(err) {
		return
	}
	t.guardedWrites("in memory", guard.InMemory())
	t.guardedWrites("with a file", file)
	t.OK(file.Close())
	t.Repeat("Open, for each resource", t.Size, func() error {
		g, err := guard.Open(t.path("tokens"))
		if err != nil {
			return err
		}
		return g.Close()
	})
}

func (t *trial) guardedWrites(store string, g *guard.Guard) {
	names, n, token := t.Names(), 0, uint64(1)
	t.OK(load.Each(t.Size, func(i int) error { return g.Check(names[i], 1) }))
	next := func() string { n++; return names[n%t.Size] }
	write := func(context.Context) error { return nil }
	repeat := func(what string, work func() error) {
		t.Repeat(what+", "+store, guardBatch, func() error { return load.Times(guardBatch, work) })
	}
	repeat("Check", func() error { return g.Check(next(), 1) })
	repeat("Do", func() error { return g.Do(t.Ctx, next(), 1, write) })
	t.Repeat("Do among 200 writers of one resource, "+store, 200, func() error {
		return load.Each(200, func(int) error { return g.Do(t.Ctx, names[0], 1, write) })
	})

	handler := httpguard.Handler(g, func(*http.Request) string { return next() }, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	request := httptest.NewRequest(http.MethodPut, "/", nil)
	httpguard.SetToken(request.Header, 1)
	repeat("httpguard", func() error {
		answer := httptest.NewRecorder()
		if handler.ServeHTTP(answer, request); answer.Code != http.StatusOK {
			return fmt.Errorf("status %d: %s", answer.Code, answer.Body)
		}
		return nil
	})

	intercept := grpcguard.Unary(g, func(string, any) (string, bool) { return next(), true })
	call := metadata.NewIncomingContext(t.Ctx, metadata.Pairs(grpcguard.Key, "1"))
	repeat("grpcguard", func() error {
		_, err := intercept(call, nil, &grpc.UnaryServerInfo{}, func(context.Context, any) (any, error) { return nil, nil })
		return err
	})

	repeat("Do with a higher token", func() error { token++; return g.Do(t.Ctx, next(), token, write) })
}
