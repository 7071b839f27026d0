//go:build linux || darwin

package sidecar

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/agent/daemon"
	"github.com/raftlock/raftlock/agent/daemon/address"
	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/cmd/internal/output"
	"github.com/raftlock/raftlock/cmd/internal/version"
	"github.com/raftlock/raftlock/internal/storage"
	"github.com/raftlock/raftlock/internal/telemetry"
	"github.com/raftlock/raftlock/internal/typed"
)

func (f *flags) run(cmd *cobra.Command) error {
	opt := f.opt
	if err := supported(opt); err != nil {
		return err
	}
	log, err := f.logger(cmd.ErrOrStderr())
	if err := errors.Join(err, f.validate()); err != nil {
		return err
	}
	for _, remark := range f.warnings {
		log.Warn("possible mistake in the settings", "reason", remark)
	}
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		for _, line := range flag.Annotations[overrides] { // without the values, which may be misplaced secrets
			log.Info("a flag or variable overrides another value in the settings file", "setting", flag.Name, "by", f.origins[flag.Name], "file", line)
		}
	})
	if opt.Dev {
		dir, err := f.devDirectory()
		if err := errors.Join(err, storage.MakeDir(dir)); err != nil {
			return failure{err}
		}
	}
	opt.Log = log
	_, opt.ReplaceAfterGiven = f.origins["replace-after"]
	opt.Version = version.Get().Version
	if opt.Dev {
		opt.Reached = func() { printNextCommands(cmd.OutOrStdout(), opt) }
	}
	if err := opt.FromSystemd(); err != nil {
		return failure{err}
	}
	if underSystemd(opt) {
		go keepInMemory(log) // a slow disk must delay neither the start nor the exit
	}
	opt.AwaitHolders = newLinger()
	switch err := runWithTelemetry(cmd.Context(), opt, f.auditLog); {
	case err == nil:
		return nil
	case errors.Is(err, daemon.ErrStartAgain) && inContainer():
		return failure{fmt.Errorf("%w to switch this host to the recovered cluster", errRestartInPlace)}
	case errors.Is(err, address.ErrChanged) && !underSystemd(opt):
		return failure{errors.Join(err, errRestartInPlace)}
	default:
		in := installation{
			uid: os.Geteuid(), systemd: underSystemd(opt), dataDir: opt.DataDir, auditLog: f.auditLog,
			sockets: []string{opt.Socket, opt.AdminSocket},
		}
		return failure{errors.New(f.origins.addOrigin(err).Error() + in.whatToDo(err))}
	}
}

// validate returns everything that is wrong with the options. Each error names the
// variable, or the line of the file, that the value comes from. validate also adds
// warnings about values that are allowed, but were probably not meant.
func (f *flags) validate() error {
	for _, remark := range f.opt.Remarks() {
		f.addWarning("%s", f.origins.addOrigin(remark))
	}
	return f.origins.addOrigins(f.opt.Validate())
}

func (f *flags) logger(to io.Writer) (*slog.Logger, error) {
	var level slog.Level
	err := level.UnmarshalText([]byte(f.logLevel))
	if err != nil {
		err = fmt.Errorf("--log-level %q: give debug, info, warn or error", f.logLevel)
	}
	o := &slog.HandlerOptions{Level: level}
	var format func(io.Writer) slog.Handler
	switch f.logFormat {
	case formatText:
		format = func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, o) }
	case formatJSON:
		format = func(w io.Writer) slog.Handler { return slog.NewJSONHandler(w, o) }
	default:
		return nil, errors.Join(err, fmt.Errorf("--log-format %q: give text or json", f.logFormat))
	}
	if output.ToJournal(to) {
		return slog.New(telemetry.LogHandler(output.JournalHandler(to, format))), err
	}
	return slog.New(telemetry.LogHandler(format(to))), err
}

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
