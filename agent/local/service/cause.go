package service

import (
	"google.golang.org/grpc/codes"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
)

// RefusalBecause returns the gRPC error for an administrator's request that was refused for this cause.
func RefusalBecause(cause api.Cause, text string) error {
	info := infoFor(api.Reason_REASON_UNSPECIFIED, false)
	info.Metadata["cause"] = reasons.CauseName(cause)
	return withDetails(codes.FailedPrecondition, text, info)
}
