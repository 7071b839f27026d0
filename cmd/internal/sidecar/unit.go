//go:build linux || darwin

package sidecar

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/agent/daemon/options"
)

// systemdRoot is the directory below which systemd's files are. Tests replace it.
var systemdRoot = "/"

func systemdRuns() bool { return pathExists(filepath.Join(systemdRoot, "run/systemd/system")) }

// unitSettings has the values of each setting of a systemd unit, in order. An empty value resets the list.
type unitSettings map[string][]string

func (u unitSettings) last(name string) string {
	if values := u[name]; len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

func (u unitSettings) words(name string) []string { return strings.Fields(strings.Join(u[name], " ")) }

// readUnit reads a unit and its drop-ins. It reads the files, because systemctl needs D-Bus unless root calls it.
func readUnit(unit string) unitSettings {
	files := map[string]string{} // by the drop-in's name, or "" for the unit itself; a later directory wins
	for _, dir := range []string{"lib", "usr/lib", "usr/local/lib", "run", "etc"} {
		path := filepath.Join(systemdRoot, dir, "systemd/system", unit)
		if pathExists(path) {
			files[""] = path
		}
		dropIns, _ := filepath.Glob(path + ".d/*.conf") // the pattern is valid
		for _, dropIn := range dropIns {
			files[filepath.Base(dropIn)] = dropIn
		}
	}
	settings := unitSettings{}
	for _, key := range slices.Sorted(maps.Keys(files)) {
		text, _ := os.ReadFile(files[key]) // an unreadable file sets nothing
		for line := range strings.Lines(string(text)) {
			name, value, found := strings.Cut(line, "=")
			if name, value = strings.TrimSpace(name), strings.TrimSpace(value); value != "" {
				settings[name] = append(settings[name], value)
			} else if found {
				settings[name] = nil
			}
		}
	}
	return settings
}

// isForUnit reports whether the settings are for the agent that systemd runs. Those that name another socket are
// for another agent, unless they are in the service's own settings file.
func (f *flags) isForUnit(settingsFile string) bool {
	return !f.opt.Dev && (isDefaultFile(settingsFile) || f.opt.Socket == options.Default().Socket || f.opt.Socket == readUnit(socketUnit).last("ListenStream"))
}

// isDefaultFile reports whether path is the service's own settings file, however it is spelled.
func isDefaultFile(path string) bool {
	whole, err := filepath.Abs(path)
	return err == nil && whole == defaultFile
}
