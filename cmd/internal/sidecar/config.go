//go:build linux || darwin

package sidecar

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"
	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/internal/typed"
)

// newConfig returns the commands that check or show the settings and do not start the
// agent.
func newConfig(f *flags, prepare func(*cobra.Command) (path string, err error)) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Check or show the settings, without starting the agent",
		Long: `Check or show the settings, without starting the agent. Give the same flags,
variables and file as for a start.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	check := &cobra.Command{
		Use:   "check [flags]",
		Short: "Report all invalid settings (exit status 64)",
		Long: `Reports all invalid settings, with exit status 64. Run by root, it also fails if the user of
raftlock.service cannot use a file that the service would open. A file that is named on the
command line is a draft: only its content counts.`,
		Example:           "  raftlock-sidecar config check --config ./sidecar.yaml",
		Args:              noArguments,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			path, err := prepare(cmd)
			if err != nil {
				return err
			}
			s := f.findService(path)
			denied := f.checkDataDirPlace(path, s != nil)
			if s != nil {
				f.opt.ServiceGroup, denied = int(s.Gid), errors.Join(denied, f.checkAccess(s, cmd.Flags(), path))
			}
			_, err = f.logger(cmd.ErrOrStderr())
			err = errors.Join(err, f.useUnitsSocket(path), f.validate(), denied)
			f.printWarnings(cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			const verdict = ": ok\n"
			read := slices.DeleteFunc([]string{path, f.opt.PolicyFile, f.opt.TenantPort.File}, func(file string) bool { return file == "" })
			_, err = fmt.Fprint(cmd.OutOrStdout(), cmp.Or(typed.Printable(strings.Join(read, verdict)), "no file was read; flags and variables"), verdict)
			return asFailure(err)
		},
	}
	show := &cobra.Command{
		Use:   "show [flags]",
		Short: "Print all settings and their sources, as YAML for --config",
		Example: `  raftlock-sidecar config show
  RAFTLOCK_EXPECT=3 raftlock-sidecar config show --config ./sidecar.yaml`,
		Args:              noArguments,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			path, err := prepare(cmd)
			if err != nil {
				return err
			}
			f.printWarnings(cmd.ErrOrStderr())
			text, err := yaml.Marshal(settingsAsYAML(cmd.Flags(), path, f.origins))
			if err == nil {
				_, err = cmd.OutOrStdout().Write(text)
			}
			return asFailure(err)
		},
	}
	cmd.AddCommand(check, show)
	return cmd
}

// checkDataDirPlace returns an error if a start could not create the data directory, together with the missing
// ones above it. A file may be for another user's agent, so for it this user's lack of rights is only a warning.
func (f *flags) checkDataDirPlace(settingsFile string, forService bool) error {
	dir, origin := f.opt.DataDir, f.origins["data-dir"]
	if origin == "" || dir == "" {
		return nil
	}
	nearest := dir
	for _, err := os.Lstat(nearest); err != nil && nearest != filepath.Dir(nearest); _, err = os.Lstat(nearest) {
		nearest = filepath.Dir(nearest)
	}
	if info, err := os.Stat(nearest); err == nil && !info.IsDir() || errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: data-dir %s: %s is not a directory: give another path", origin, dir, nearest)
	}
	denied := unix.Access(nearest, unix.W_OK|unix.X_OK)
	switch {
	case denied == nil, forService: // checkAccess knows which directories systemd creates
	case !strings.HasPrefix(origin, settingsFile+":"):
		return fmt.Errorf("%s: data-dir %s: this user cannot write to %s (%w): create the directory for this user, or give another path", origin, dir, nearest, denied)
	case nearest != dir:
		f.addWarning("%s: data-dir %s: this user cannot create it in %s (%v): create the directory for the agent's user", origin, dir, nearest, denied)
	}
	return nil
}

// printWarnings prints the warnings that the agent would log at startup.
func (f *flags) printWarnings(to io.Writer) {
	for _, remark := range f.warnings {
		_, _ = fmt.Fprintf(to, "warning: %s\n", typed.Printable(remark))
	}
}

// settingsAsYAML returns the settings as YAML, with the origin of each in a comment.
func settingsAsYAML(s *pflag.FlagSet, path string, from origins) *yaml.Node {
	doc := &yaml.Node{Kind: yaml.MappingNode, HeadComment: "file read: " + cmp.Or(typed.Printable(path), "none")}
	s.VisitAll(func(f *pflag.Flag) {
		if slices.Contains(notInFile, f.Name) || f.Name == emptyIsAValue && !f.Changed {
			return
		}
		value := valueOf(f)
		value.LineComment = cmp.Or(typed.Printable(from[f.Name]), "default")
		doc.Content = append(doc.Content, yamlString(f.Name), value)
	})
	return doc
}

func valueOf(f *pflag.Flag) *yaml.Node {
	if items, ok := f.Value.(*list); ok {
		value := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, word := range *items.to {
			value.Content = append(value.Content, yamlString(word))
		}
		return value
	}
	value := yamlString(f.Value.String())
	switch {
	case f.Value.Type() == "bool":
		value.Tag = "!!bool"
	case f.Value.Type() != "string" && value.Value != "" && strings.Trim(value.Value, "0123456789") == "":
		value.Tag = "!!int"
	}
	return value
}

func yamlString(s string) *yaml.Node {
	n := &yaml.Node{}
	n.SetString(s)
	return n
}
