package service

import (
	"context"
	"log/slog"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/internal/errortext"
)

// LogChange logs an administrator's change. The caller's user and process follow the line's own attributes.
func (d *Admin) LogChange(ctx context.Context, level slog.Level, message string, attrs ...any) {
	d.s.logChange(ctx, level, nil, message, attrs...)
}

// logChange is LogChange for a request that has ended with the gRPC error outcome. It logs nothing of a request
// that was refused. One that got no answer may still be applied, so its line has applied=unknown.
func (s *API) logChange(ctx context.Context, level slog.Level, outcome error, message string, attrs ...any) {
	if outcome != nil {
		if !mayBeApplied(outcome) {
			return
		}
		attrs = append(attrs, "applied", errortext.Unknown)
	}
	if s.cfg.Caller != nil {
		attrs = append(attrs, s.cfg.Caller(ctx).LogAttrs()...)
	}
	s.log.Log(ctx, level, message, attrs...)
}

func mayBeApplied(err error) bool {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			return info.Metadata["applied"] == errortext.Unknown
		}
	}
	return false
}

// given returns the attributes whose text is not empty. The arguments are pairs of name and text.
func given(pairs ...string) (attrs []any) {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			attrs = append(attrs, pairs[i], pairs[i+1])
		}
	}
	return attrs
}
