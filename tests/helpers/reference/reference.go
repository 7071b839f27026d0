// Package reference writes the reference page of a command from the command itself, so
// that the page always says the same as --help. It is for the tests of cmd/internal/cli and
// cmd/internal/sidecar. They fail if a page in docs/ differs from what this package would write
// now. "make generate" runs the same tests, but lets them write the pages.
//
// The same commands and flags always give the same text. The package does not check
// that the text is true. It starts no goroutine.
package reference

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// UpdateEnv is the environment variable that makes Fresh write the page.
const UpdateEnv = "RAFTLOCK_UPDATE_REFERENCE"

// Page has what differs from one page to another.
type Page struct {
	// Intro is the text after the title.
	Intro string
	// Defaults has texts for flags whose default differs from host to host. They
	// replace the default. The key is the name of the flag.
	Defaults map[string]string
	// Variable returns the name of a flag's environment variable, or "" if it has none. It is nil if all
	// flags are without one.
	Variable func(flag string) string
	// ExamplesCheckedBy is the name of the test that checks the examples without
	// running them.
	ExamplesCheckedBy string
}

// Fresh compares the page at path with the text that it must have. Its errors end with
// what to do. If the variable UpdateEnv is set, Fresh writes the page instead.
func Fresh(path, want string) error {
	if os.Getenv(UpdateEnv) != "" {
		return os.WriteFile(path, []byte(want), 0o644)
	}
	got, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("%w; make generate writes it", err)
	}
	if string(got) != want {
		return fmt.Errorf("%s is stale: make generate", path)
	}
	return nil
}

// Markdown returns the page for root and all its subcommands.
func (p Page) Markdown(root *cobra.Command) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s\n\n<!-- written by make generate from the program's own help -->\n\n%s\n\n", root.Name(), strings.TrimSpace(p.Intro))
	p.command(&b, root)
	return strings.TrimRight(b.String(), "\n") + "\n"
}

func (p Page) command(b *strings.Builder, cmd *cobra.Command) {
	if cmd.HasParent() {
		fmt.Fprintf(b, "## %s\n\n", cmd.CommandPath())
		if !strings.HasPrefix(cmd.Long, cmd.Short) {
			fmt.Fprintf(b, "%s.\n\n", cmd.Short)
		}
	}
	prose(b, cmd.Long)
	if cmd.Runnable() && cmd.HasParent() && cmd.Use != cmd.Name() { // without arguments, the heading says it all
		fmt.Fprintf(b, "Usage: `%s`\n\n", cmd.UseLine())
	}
	if cmd.Example != "" {
		fmt.Fprintf(b, "<!-- checked by: %s -->\n```sh\n%s\n```\n\n", p.ExamplesCheckedBy, unindented(cmd.Example))
	}
	p.flags(b, cmd)
	for _, below := range cmd.Commands() {
		if !below.Hidden && below.Name() != "help" && below.Name() != "completion" {
			p.command(b, below)
		}
	}
}

// prose writes a text of the help. Lines that begin with two spaces go on with an item of a
// list ("- "), or else are part of a table and keep their form.
func prose(b *strings.Builder, text string) {
	listing, item := false, false
	for line := range strings.SplitSeq(strings.TrimSpace(text)+"\n", "\n") {
		indented := strings.HasPrefix(line, "  ")
		item = strings.HasPrefix(line, "- ") || item && indented
		indented = indented && !item
		switch {
		case indented && !listing:
			b.WriteString("\n```text\n")
		case !indented && listing:
			b.WriteString("```\n")
		}
		if listing = indented; !indented {
			line = strings.NewReplacer("<", "&lt;", "*", `\*`).Replace(line)
		}
		b.WriteString(line + "\n")
	}
}

func unindented(text string) string {
	lines := strings.Split(strings.Trim(text, "\n"), "\n")
	for i := range lines {
		lines[i] = strings.TrimPrefix(lines[i], "  ")
	}
	return strings.Join(lines, "\n")
}

func (p Page) flags(b *strings.Builder, cmd *cobra.Command) {
	var rows []string
	shared := false // with the program itself, whose table is at the top of the page
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		switch {
		case f.Hidden || f.Name == "help" || f.Name == "version":
		case cmd.HasParent() && cmd.Root().Flags().Lookup(f.Name) == f:
			shared = true
		default:
			rows = append(rows, p.row(f))
		}
	})
	if shared {
		fmt.Fprintf(b, "It takes the flags of `%s`.\n\n", cmd.Root().Name())
	}
	if len(rows) == 0 {
		return
	}
	head, rule := "| flag | default | meaning |", "| --- | --- | --- |"
	if p.Variable != nil {
		head, rule = "| flag | variable | default | meaning |", "| --- | --- | --- | --- |"
	}
	fmt.Fprintf(b, "%s\n%s\n%s\n\n", head, rule, strings.Join(rows, "\n"))
}

func (p Page) row(f *pflag.Flag) string {
	kind, usage := pflag.UnquoteUsage(f)
	cells := []string{"`--" + strings.TrimSpace(f.Name+" "+kind) + "`"}
	if p.Variable != nil {
		variable := p.Variable(f.Name)
		if variable != "" {
			variable = "`" + variable + "`"
		}
		cells = append(cells, variable)
	}
	standard, other := p.Defaults[f.Name]
	if !other {
		switch standard = f.DefValue; standard {
		case "", "[]", "0", "0s", "false":
			standard = ""
		default:
			standard = "`" + standard + "`"
		}
	}
	cells = append(cells, standard, usage)
	for i := range cells {
		cells[i] = strings.ReplaceAll(strings.ReplaceAll(cells[i], "|", `\|`), "\n", " ")
	}
	return strings.ReplaceAll("| "+strings.Join(cells, " | ")+" |", "  |", " |")
}
