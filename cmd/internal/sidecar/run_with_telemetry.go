//go:build linux || darwin

package sidecar

import (
	"context"
	"fmt"

	"github.com/raftlock/raftlock/agent/daemon"
	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/telemetry"
)

// runWithTelemetry runs an agent with its telemetry and its audit log. The telemetry is shut
// down after the agent, because the last spans are about the agent's stop.
func runWithTelemetry(ctx context.Context, opt options.Options, auditLog string) (err error) {
	if agentOutputs != nil {
		opt.Log = agentOutputs.log(opt.Log)
	}
	opened := false
	defer func() {
		if err != nil && !opened && !opt.Dev { // Run logs its own error, and --dev has a person to read the message
			opt.Log.Error("stopping", "error", err)
		}
	}()
	if auditLog != "" {
		if opt.Audit, err = audit.Open(auditLog, opt.Log); err != nil {
			return typed.About("--audit-log", fmt.Errorf("%w (--audit-log)", err))
		}
		defer opt.Audit.Close()
		opt.AuditPath = auditLog
	}
	if agentOutputs != nil {
		go agentOutputs.reopenOnHangup(opt.Log, opt.Audit)
	}
	tel, err := telemetry.Setup(ctx, telemetry.Config{Instance: opt.Name, Version: opt.Version, Log: opt.Log, Patterns: opt.MetricsPatterns()})
	if err != nil {
		return err
	}
	defer func() {
		// ctx has ended by now. Shutdown has its own timeout.
		if err := tel.Shutdown(context.WithoutCancel(ctx)); err != nil {
			opt.Log.Warn("could not flush telemetry at shutdown", "error", err)
		}
	}()
	defer context.AfterFunc(ctx, tel.FlushSpans)()
	if err := tel.Libraries(); err != nil {
		opt.Log.Warn("cannot serve the metrics of the Raft and Serf libraries", "error", err)
	}
	opt.Telemetry = tel
	if opt.AwaitAddress(ctx); ctx.Err() != nil {
		return nil
	}
	d, err := daemon.Open(opt)
	if err != nil {
		return alreadyRunning(err, opt)
	}
	opened = true
	return d.Run(ctx)
}
