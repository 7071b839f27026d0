package tenants

import (
	"fmt"

	"go.yaml.in/yaml/v3"

	"github.com/raftlock/raftlock/internal/yamldoc"
)

// prefixTypos are valid prefixes. They keep their meaning, because sidecars may hold locks under them.
var prefixTypos = []yamldoc.Typo{
	yamldoc.NewTypo(`(?i)^(all|any|everything|true|yes)$`, "is only a prefix: for all locks, write locks: all"),
	yamldoc.NewTypo(`(?i)^(none|null|~|false|no)$`, "is a prefix like any other: to allow nothing, remove the tenant's tokens and namespace"),
	yamldoc.NewTypo(`[,;|，、]|\S +\S`, "is one prefix: for several, write locks: [a/, b/]"),
	yamldoc.NewTypo(`[\pZ\p{Cf}]`, "has a space or an invisible character: remove it"),
	yamldoc.NewTypo(`^[/-]`, "begins with a slash or a dash: write locks: [a/]"),
	yamldoc.NewTypo(`[*?$^#{}\[\]\\"'\p{Pi}\p{Pf}]`, "is taken literally: a prefix has no patterns, variables, comments or quotes"),
}

// A line may have a login token in place of its hash.
var fileFormat = yamldoc.Format{Secret: true, Typos: []yamldoc.Typo{
	yamldoc.NewTypo(`^\s*[a-z-]+(:\S|\s*=)`, "needs a colon and a space after its key"),
	yamldoc.NewTypo(`^\s*locks: +\[?\*\]?\s*$`, "has a pattern: for all locks, write locks: all"),
}}

// suspectPrefix adds a remark if a tenant's prefix is probably a mistake.
func (f *file) suspectPrefix(tenant string, prefix *yaml.Node) {
	advice := yamldoc.AdviceFor(prefix.Value, prefixTypos)
	if prefix.Value == tenant {
		advice = fmt.Sprintf("has no slash at its end, so it also covers names such as %s2/report", tenant)
	}
	if advice != "" {
		f.remarks = append(f.remarks, fmt.Sprintf("%s:%d: %.80q in the locks of %s %s", f.path, prefix.Line, prefix.Value, tenant, advice))
	}
}
