package reference

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// Calls runs an example in a shell and returns the arguments of each call of the
// program. The shell does not run the program: a function with the program's name only
// writes its arguments down. No other program can be found in that shell. dir is the
// directory in which it runs, and where the notes are.
func Calls(dir, program, example string) (calls [][]string, err error) {
	notes := filepath.Join(dir, "notes")
	cmd := exec.Command("/bin/bash", "-c", program+` () { printf '%s\0' "$@" $'\n' >> "$NOTES"; echo 7; }`+"\n"+example)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=/nonexistent", "NOTES=" + notes, "BUILD=7", "token=7"}
	// An example may also call other programs. They are not found, so an error here is
	// expected.
	_ = cmd.Run()
	text, err := os.ReadFile(notes)
	if err != nil {
		return nil, fmt.Errorf("%q calls nothing: %w", example, err)
	}
	for call := range bytes.SplitSeq(bytes.TrimSuffix(text, []byte("\n\x00")), []byte("\n\x00")) {
		calls = append(calls, strings.Split(strings.TrimSuffix(string(call), "\x00"), "\x00"))
	}
	return calls, os.Remove(notes)
}

// Examples checks the examples of a program and of all its commands, and reports a test
// error for each call that the program would refuse. It returns the number of calls.
// root must make a new command line each time, because each check changes the one that
// it uses.
func Examples(t testing.TB, program string, root func() *cobra.Command) (seen int) {
	t.Helper()
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		if cmd.Example != "" {
			calls, err := Calls(t.TempDir(), program, cmd.Example)
			if err != nil {
				t.Error(err)
			}
			for _, args := range calls {
				seen++
				if err := Taken(root(), args); err != nil {
					t.Errorf("%s %q: %v", program, args, err)
				}
			}
		}
		for _, below := range cmd.Commands() {
			walk(below)
		}
	}
	walk(root())
	return seen
}

// Taken returns an error if a program with this command line would refuse the
// arguments. It does not run anything. root cannot be used again afterwards.
func Taken(root *cobra.Command, args []string) error {
	cmd, rest, err := root.Find(args)
	if err != nil {
		return err
	}
	if err := cmd.ParseFlags(rest); err != nil {
		return err
	}
	if !cmd.Runnable() {
		return errors.New("this command needs a subcommand")
	}
	for _, err := range []error{cmd.ValidateArgs(cmd.Flags().Args()), cmd.ValidateRequiredFlags(), cmd.ValidateFlagGroups()} {
		if err != nil {
			return err
		}
	}
	return nil
}
