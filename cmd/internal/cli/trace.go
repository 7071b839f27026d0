package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/cmd/internal/traceviewer"
	"github.com/raftlock/raftlock/internal/shell"
	"github.com/raftlock/raftlock/internal/spans"
)

func newTrace() *cobra.Command {
	listen, slower := "", time.Duration(0)
	cmd := &cobra.Command{
		Use:   "trace",
		Short: "Show where slow acquires spend their time",
		Long: `Receive traces like a collector, and show each slow acquire's steps and who was in its way,
here and on a web page, some seconds after it ends. Nothing is stored. Start agents and
applications with OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318.`,
		Example: `  raftlock trace
  raftlock trace --slower 2s`,
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			listener, err := net.Listen("tcp", listen)
			if err != nil {
				return exit(exitcode.Usage, fmt.Errorf("%w; choose another address with --listen", err))
			}
			server := traceviewer.New(listener, slower)
			_, _ = fmt.Fprintf(cmd.ErrOrStderr(), "raftlock: open this link in a browser to see the traces: %s\n"+
				"raftlock: waiting for traces; start agents with OTEL_EXPORTER_OTLP_ENDPOINT=%s\n", server.Link(), shell.Quote("http://"+listener.Addr().String()))
			ctx, done := interruptible(cmd.Context())
			defer done()
			err = server.Serve(ctx, func(acquire spans.Report) error {
				_, err := fmt.Fprint(cmd.OutOrStdout(), acquireText(acquire))
				return err
			})
			if err != nil {
				return exit(exitcode.Output, err)
			}
			var by interruptedBy
			errors.As(context.Cause(ctx), &by) // only a signal ends Serve without an error
			return exit(exitcode.Signal+int(by.signal), nil)
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:4318", "address for OTLP over HTTP and gRPC, and for the web page")
	durationVar(cmd.Flags(), &slower, "slower", "", 100*time.Millisecond, "only acquires slower than this")
	return cmd
}

// acquireText describes an acquire, with a line for each step.
func acquireText(acquire spans.Report) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s  %s\n", acquire.Ended.Format(time.TimeOnly), plain(acquire.Summary()))
	for _, line := range acquire.Lines() {
		text.WriteString(plain(line) + "\n")
	}
	return text.String() + "\n"
}
