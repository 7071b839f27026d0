package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/internal/shell"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	// completionTimeout limits how long the shell waits after Tab.
	completionTimeout = 500 * time.Millisecond
	// completionsMax is the maximum number of names offered.
	completionsMax = 200
)

// lockNames completes lock names for the shell. If the agent is missing or fails, it silently
// offers nothing.
func (g *global) lockNames(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	const directive = cobra.ShellCompDirectiveNoFileComp
	if len(args) > 0 {
		return nil, directive
	}
	ctx := cmd.Context()
	if _, limited := ctx.Deadline(); !limited { // tests set a longer deadline for busy hosts
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, completionTimeout)
		defer cancel()
	}
	// Fail fast if no agent listens. The SDK client would retry until the timeout.
	if obstacle, _ := g.checkAgent(ctx); obstacle != nil {
		return nil, directive
	}
	client, err := raftlock.NewClient(raftlock.WithSocket(g.socket))
	if err != nil {
		return nil, directive
	}
	defer client.Close()
	var names []string
	// A stale read is good enough here, and needs no quorum.
	for l, err := range client.Locks(ctx, raftlock.Filter{Prefix: typed, Limit: completionsMax}, raftlock.Stale()) {
		if err != nil || len(names) == completionsMax {
			break
		}
		// Other users choose these names. Cobra's script for bash inserts the common prefix of several
		// matches without quotes, and evaluates the line at the next Tab (spf13/cobra#2334).
		// A name that begins with a hyphen would become a flag.
		if shell.IsLiteral(l.Name) && !strings.HasPrefix(l.Name, "-") {
			names = append(names, l.Name)
		}
	}
	return names, directive
}

// files lists the flags whose values the shell completes as paths. Other flags get no completion,
// unless they are in words.
var files = map[string]cobra.ShellCompDirective{
	"socket":       cobra.ShellCompDirectiveDefault,
	"admin-socket": cobra.ShellCompDirectiveDefault,
	"sidecar":      cobra.ShellCompDirectiveDefault,
	"dir":          cobra.ShellCompDirectiveFilterDirs,
}

// words lists the flags that have a fixed set of values.
var words = map[string][]string{
	"voters": {"1", "3", "5"},
}

// completeFlags registers shell completion for the flags of cmd and its subcommands.
func completeFlags(cmd *cobra.Command) {
	complete := func(f *pflag.Flag) {
		directive, ok := files[f.Name]
		if !ok {
			directive = cobra.ShellCompDirectiveNoFileComp
		}
		// Registering fails only for a flag that does not exist.
		_ = cmd.RegisterFlagCompletionFunc(f.Name, cobra.FixedCompletions(words[f.Name], directive))
	}
	cmd.LocalFlags().VisitAll(complete)
	for _, below := range cmd.Commands() {
		completeFlags(below)
	}
}
