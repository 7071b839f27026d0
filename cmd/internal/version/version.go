// Package version says which version of RaftLock a program is.
package version

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
)

// Release builds set these with -ldflags -X.
var release, commit string

// Info is what "version --json" prints.
type Info struct {
	Version string `json:"version"`
	Commit  string `json:"commit"`
	Go      string `json:"go"`
}

// String returns the version as "version" prints it after the program's name.
func (v Info) String() string { return fmt.Sprintf("%s (%s, %s)", v.Version, v.Commit, v.Go) }

// Get returns the version of this program: the first available of the release version, the module
// version, the commit and "devel".
func Get() Info {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		build = &debug.BuildInfo{}
	}
	return of(release, build)
}

func of(release string, build *debug.BuildInfo) Info {
	var module, revision string
	if build.Main.Version != "(devel)" {
		module = build.Main.Version
	}
	for _, s := range build.Settings {
		if s.Key == "vcs.revision" {
			revision = s.Value
		}
	}
	return Info{
		Version: cmp.Or(release, module, revision, "devel"),
		Commit:  cmp.Or(revision, commit, "unknown commit"),
		Go:      runtime.Version(),
	}
}
