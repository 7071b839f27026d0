package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/internal/runner"
	"github.com/raftlock/raftlock/internal/spans"
	"github.com/raftlock/raftlock/internal/traceviewer"
)

func newTrace() *cobra.Command {
	listen, slower := "", time.Duration(0)
	cmd := &cobra.Command{
		Use:   "trace",
		Short: "Show where the time of slow acquires went",
		Long: `Receive the traces of agents and applications, as a collector does, and show each
acquire that took longer than --slower: what each step took, and who had the lock. The
command prints them, and the link of a web page that draws them. It goes on until you
press Ctrl-C, and stores nothing.

Agents send traces if they are started with
OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318. A trace is shown some seconds after
the acquire has ended.`,
		Example: `  raftlock trace
  raftlock trace --slower 2s`,
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			listener, err := net.Listen("tcp", listen)
			if err != nil {
				return exit(runner.ExitUsage, fmt.Errorf("%w; choose another address with --listen", err))
			}
			server := traceviewer.New(listener, slower)
			_, _ = fmt.Fprintf(cmd.ErrOrStderr(), "raftlock: open this link in a browser to see the traces: %s\n"+
				"raftlock: waiting for traces; start agents with OTEL_EXPORTER_OTLP_ENDPOINT=http://%s\n", server.Link(), listener.Addr())
			ctx, done := interruptible(cmd.Context())
			defer done()
			err = server.Serve(ctx, func(acquire *spans.Span) error {
				_, err := fmt.Fprint(cmd.OutOrStdout(), acquireText(acquire))
				return err
			})
			if err != nil {
				return exit(exitOutput, err)
			}
			var by interruptedBy
			errors.As(context.Cause(ctx), &by) // nothing else ends it
			return exit(runner.ExitSignal+int(by.signal), nil)
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:4318", "the address for OTLP over HTTP, and for the web page")
	durationVar(cmd.Flags(), &slower, "slower", "", 100*time.Millisecond, "show acquires that took longer than this")
	return cmd
}

// acquireText describes an acquire, with a line for each step.
func acquireText(acquire *spans.Span) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s  %s\n", time.Unix(0, int64(acquire.GetEndTimeUnixNano())).Format(time.TimeOnly), plain(acquire.Summary()))
	for _, line := range acquire.Lines() {
		text.WriteString(plain(line) + "\n")
	}
	return text.String() + "\n"
}
