package telemetry

import (
	"log/slog"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
)

// sendErrorInterval is how often a failure to send is logged: a collector that is down
// for a day must not fill the disk.
const sendErrorInterval = time.Minute

// logSDKErrors redirects the OpenTelemetry SDK's own messages to log. The setting is
// process-wide, so the last Setup wins.
func logSDKErrors(log *slog.Logger) *sdkErrors {
	log = log.With("component", "telemetry")
	c := &sdkErrors{log: log}
	otel.SetErrorHandler(c)
	otel.SetLogger(logr.FromSlogHandler(log.Handler()))
	return c
}

// sdkErrors logs the OpenTelemetry SDK's errors, and rate-limits failed exports.
type sdkErrors struct {
	log *slog.Logger

	mu         sync.Mutex // guards the rest
	isSetUp    bool       // Setup is done, so errors are about sending
	last       time.Time
	suppressed int // errors not logged since the last logged one
}

// setupDone turns rate limiting on. During Setup every error is logged, because each
// concerns a different OTEL_* variable.
func (c *sdkErrors) setupDone() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isSetUp = true
}

// Handle implements otel.ErrorHandler.
func (c *sdkErrors) Handle(err error) {
	c.mu.Lock()
	if !c.isSetUp {
		c.mu.Unlock()
		c.log.Warn("an OTEL_ variable cannot be used, and has no effect", "error", err)
		return
	}
	now := time.Now()
	if !c.last.IsZero() && now.Sub(c.last) < sendErrorInterval {
		c.suppressed++
		c.mu.Unlock()
		return
	}
	suppressed := c.suppressed
	c.last, c.suppressed = now, 0
	c.mu.Unlock()
	c.log.Warn("cannot export telemetry", "error", err, "suppressed", suppressed)
}
