package cli

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/internal/runner"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// notGiven is the value of a number whose flag was not given.
const notGiven = -1

func metadataFlag(f *pflag.FlagSet, metadata *map[string]string) {
	f.StringToStringVar(metadata, "metadata", nil, "`key=value` shown by raftlock get; repeatable")
	f.Lookup("metadata").DefValue = "" // not "[]"
}

func conflictFlag(f *pflag.FlagSet, status *int) {
	f.IntVarP(status, "conflict-exit-code", "E", runner.ExitNotAcquired, "exit status if somebody else holds the lock")
}

// checkExitStatuses refuses numbers that cannot be exit statuses.
func checkExitStatuses(all ...int) error {
	for _, status := range all {
		if status != notGiven && (status < 0 || status > 255) {
			return fmt.Errorf("%d is no exit status; give 0 to 255", status)
		}
	}
	return nil
}

// checkPermits refuses --permits 0. It also protects scripts that compute the number: 0 must
// not mean an ordinary lock.
func checkPermits(cmd *cobra.Command, permits int) error {
	if permits == 0 && cmd.Flags().Changed("permits") {
		return errors.New("--permits 0 lets nobody hold the lock; give how many may hold it at once")
	}
	return nil
}

// checkTTL refuses a --ttl that no agent accepts. 0 stands for the default.
func checkTTL(ttl time.Duration) error {
	if ttl != 0 && (ttl < raftlock.TTLMin || ttl > raftlock.TTLMax) {
		return exit(runner.ExitUsage, fmt.Errorf("--ttl %v is out of range; give %v to %v", ttl, raftlock.TTLMin, raftlock.TTLMax))
	}
	return nil
}

// oneLock checks the arguments of commands that take the name of one lock.
func oneLock(cmd *cobra.Command, args []string) error {
	switch len(args) {
	case 0:
		return fmt.Errorf("%s takes one lock's name, and none was given", cmd.CommandPath())
	case 1:
		return nil
	}
	return fmt.Errorf("%s takes one lock's name, and %d words were given: %q", cmd.CommandPath(), len(args), args)
}
