// Package briefstatus lets the CLI ask its agent for only that part of a status which says whether the agent
// serves. Such a status lists no agents, and costs the leader the same in a cluster of any size.
//
// The request is gRPC metadata, so it is no part of the public API.
package briefstatus

import (
	"context"
	"slices"

	"google.golang.org/grpc/metadata"
)

const key = "raftlock-brief-status"

// Ask returns a context whose status requests are brief.
func Ask(ctx context.Context) context.Context { return metadata.AppendToOutgoingContext(ctx, key, "1") }

// Asked reports whether an incoming request comes from a context of Ask.
func Asked(ctx context.Context) bool { return len(metadata.ValueFromIncomingContext(ctx, key)) > 0 }

// AskOwn is like Ask, but for only what the agent knows by itself. That costs the leader nothing.
func AskOwn(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, key, "own")
}

// AskedOwn reports whether an incoming request comes from a context of AskOwn.
func AskedOwn(ctx context.Context) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, key), "own")
}
