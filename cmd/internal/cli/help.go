package cli

import (
	"slices"

	"github.com/spf13/cobra"
)

// helpTemplate starts the help with the command's Short text, which cobra's default template omits
// if there is a Long text. The program's own help ends with the exit statuses.
func helpTemplate() string {
	return `{{.Short}}.
{{with .Long}}
{{.}}
{{end}}
{{.UsageString}}{{if not .HasParent}}
` + exitsText() + `
{{end}}`
}

// groups are the sections of the list of commands. cobra lists the rest as "Additional Commands".
var groups = []struct {
	title    string
	commands []string
}{
	{"Take a lock:", []string{"acquire", "ask", "fence", "hold", "release", "renew", "run"}},
	{"Look at locks and the cluster:", []string{"get", "history", "ls", "members", "status", "top", "trace", "watch"}},
	{"Operate the cluster:", []string{"admin", "snapshot", "tenant"}},
	{"Try it out:", []string{"bench", "demo"}},
}

func groupCommands(root *cobra.Command) {
	for _, group := range groups {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, cmd := range root.Commands() {
			if slices.Contains(group.commands, cmd.Name()) {
				cmd.GroupID = group.title
			}
		}
	}
}
