package cli

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func conflictFlag(f *pflag.FlagSet, status *int) {
	*status = exitcode.NotAcquired
	f.VarP((*exitStatusFlag)(status), "conflict-exit-code", "E", "exit status if the lock is held")
}

// isEmpty reports whether a flag was given with an empty value, as from an unset variable.
func isEmpty(cmd *cobra.Command, flag string) bool {
	f := cmd.Flag(flag)
	return f.Changed && f.Value.String() == ""
}

// checkPermits refuses --permits 0. If a script computes 0 permits, it must not silently get an
// exclusive lock.
func checkPermits(cmd *cobra.Command, permits int) error {
	if permits == 0 && cmd.Flags().Changed("permits") {
		return errors.New("--permits must be at least 1, got 0")
	}
	return nil
}

// checkTTL refuses a --ttl that no agent accepts. 0 stands for the default.
func checkTTL(ttl time.Duration) error {
	if ttl != 0 && (ttl < raftlock.TTLMin || ttl > raftlock.TTLMax) {
		return exit(exitcode.Usage, fmt.Errorf("--ttl must be between %v and %v, got %v", raftlock.TTLMin, raftlock.TTLMax, ttl))
	}
	return nil
}

// oneLock checks the arguments of commands that take the name of one lock.
func oneLock(cmd *cobra.Command, args []string) error {
	switch len(args) {
	case 0:
		return fmt.Errorf("%s takes one lock name, got none", cmd.CommandPath())
	case 1:
		return nil
	}
	return fmt.Errorf("%s takes one lock name, got %d arguments: %q", cmd.CommandPath(), len(args), args)
}
