package telemetry

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"

	"github.com/raftlock/raftlock/internal/throttle"
)

// sendErrorInterval is how often a failure to send is logged: a collector that is down
// for a day must not fill the disk.
const sendErrorInterval = time.Minute

// logSDKErrors redirects the OpenTelemetry SDK's own messages to log. The setting is
// process-wide, so the last Setup wins.
func logSDKErrors(log *slog.Logger) *sdkErrors {
	log = log.With("component", "telemetry")
	c := newSDKErrors(log)
	otel.SetErrorHandler(c)
	otel.SetLogger(logr.FromSlogHandler(log.Handler()))
	return c
}

// sdkErrors logs the OpenTelemetry SDK's errors, and rate-limits failed exports.
type sdkErrors struct {
	log     *slog.Logger
	isSetUp atomic.Bool // Setup is done, so errors are about sending
	exports throttle.Lines
}

func newSDKErrors(log *slog.Logger) *sdkErrors {
	return &sdkErrors{log: log, exports: throttle.Lines{Interval: sendErrorInterval}}
}

// setupDone turns rate limiting on. During Setup every error is logged, because each
// concerns a different OTEL_* variable.
func (c *sdkErrors) setupDone() { c.isSetUp.Store(true) }

// Handle implements otel.ErrorHandler.
func (c *sdkErrors) Handle(err error) {
	if !c.isSetUp.Load() {
		c.log.Warn("an OTEL_ variable cannot be used, and has no effect", "error", err)
	} else if suppressed, ok := c.exports.Count(""); ok {
		c.log.Warn("cannot export telemetry", "error", err, "suppressed", suppressed)
	}
}
