package cli

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	input "github.com/raftlock/raftlock/internal/typed"
)

// readNumbersAsTheAgent makes all numeric flags of cmd and its subcommands read a number as the agent does.
// pflag alone would take 010 for 8.
func readNumbersAsTheAgent(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "int", "int32":
			f.Value = numberFlag{f.Value}
		case "uint64":
			f.Value = tokenFlag{f.Value}
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, sub := range cmd.Commands() {
		readNumbersAsTheAgent(sub)
	}
}

type numberFlag struct{ pflag.Value }

func (f numberFlag) Set(text string) error {
	n, err := input.Int(text)
	if err != nil {
		return err
	}
	if f.Type() == "int32" && n != int64(int32(n)) {
		return fmt.Errorf("%d is out of range: give a 32-bit integer", n)
	}
	return f.Value.Set(strconv.FormatInt(n, 10))
}

type tokenFlag struct{ pflag.Value }

func (f tokenFlag) Set(text string) error {
	token, err := input.Token(text)
	if err != nil {
		return err
	}
	return f.Value.Set(strconv.FormatUint(token, 10))
}

// exitStatusFlag is a flag whose value becomes the exit status.
type exitStatusFlag int

func (f *exitStatusFlag) Set(text string) error {
	status, err := strconv.ParseUint(text, 10, 8) // numberFlag has made it decimal
	if err != nil {
		return fmt.Errorf("exit status must be between 0 and 255, got %s", text)
	}
	*f = exitStatusFlag(status)
	return nil
}

func (f *exitStatusFlag) String() string { return strconv.Itoa(int(*f)) }

func (*exitStatusFlag) Type() string { return "int" }
