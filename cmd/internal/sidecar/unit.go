//go:build linux || darwin

package sidecar

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/pflag"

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

// unitDirectories is systemd's search path for units, in which a later directory wins.
var unitDirectories = []string{
	"run/systemd/generator.late", "lib/systemd/system", "usr/lib/systemd/system", "usr/local/lib/systemd/system",
	"run/systemd/generator", "run/systemd/system", "etc/systemd/system",
	"run/systemd/generator.early", "run/systemd/system.control", "etc/systemd/system.control",
}

var (
	// unitComment matches a comment, which may stand within a continued line.
	unitComment = regexp.MustCompile(`(?m)^[ \t]*[#;].*\n?`)
	// unitLineEnds joins continued lines. A backslash that another one escapes continues none.
	unitLineEnds = strings.NewReplacer(`\\`, `\\`, "\\\n", " ")
)

// readUnit reads the section of a unit's type, such as [Service], with its drop-ins. It reads the files, because
// systemctl needs D-Bus unless root calls it. go-systemd's parser refuses files that systemd accepts.
func readUnit(name string) unitSettings {
	kind := strings.TrimPrefix(filepath.Ext(name), ".")
	files := map[string]string{}              // by the drop-in's name, or "" for the unit itself
	for _, of := range []string{kind, name} { // the unit's own drop-ins replace those for all units of its type
		for _, dir := range unitDirectories {
			path := filepath.Join(systemdRoot, dir, of)
			if of == name && pathExists(path) {
				files[""] = path
			}
			dropIns, _ := filepath.Glob(path + ".d/[^.]*.conf") // the pattern is valid
			for _, dropIn := range dropIns {
				files[filepath.Base(dropIn)] = dropIn
			}
		}
	}
	settings := unitSettings{}
	for _, key := range slices.Sorted(maps.Keys(files)) {
		text, _ := os.ReadFile(files[key]) // an unreadable file sets nothing
		settings.read(string(text), "["+strings.ToUpper(kind[:1])+kind[1:]+"]")
	}
	return settings
}

// read adds the settings below a header in one file. Like systemd, it skips a line that is no setting, and stops at a
// malformed header.
func (u unitSettings) read(text, header string) {
	text = strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(text) + "\n"
	section := ""
	for line := range strings.Lines(unitLineEnds.Replace(unitComment.ReplaceAllString(text, ""))) {
		line = strings.Trim(line, " \t\n")
		name, value, isSetting := strings.Cut(line, "=")
		name, value = strings.TrimRight(name, " \t"), strings.TrimLeft(value, " \t")
		switch {
		case strings.HasPrefix(line, "[") && !strings.HasSuffix(line, "]"):
			return
		case strings.HasPrefix(line, "["):
			section = line
		case section != header || !isSetting:
		case value == "":
			u[name] = nil
		default:
			u[name] = append(u[name], value)
		}
	}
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

// socketUnit is the unit that creates the application socket for raftlock.service.
const socketUnit = "raftlock.socket"

// useUnitsSocket makes a check see the socket's group as raftlock.service would, and returns the error that
// the service would get for it. A check has no socket from systemd, so it reads the unit.
func (f *flags) useUnitsSocket(settingsFile string) error {
	unit := readUnit(socketUnit)
	socket := unit.last("ListenStream")
	if socket == "" || !f.isForUnit(settingsFile) || !systemdRuns() {
		return nil
	}
	info, err := os.Stat(socket)
	if err != nil { // the unit does not run
		f.opt.UnitGroup = unit.last("SocketGroup")
		return nil
	}
	f.opt.UnitGroup = strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Gid))
	if f.opt.SocketGroup == "" {
		return nil
	}
	return f.opt.CheckActivatedGroup(socket)
}

// credentialsVariable names the directory in which a service manager puts the credentials of a
// service (systemd.exec(5)).
const credentialsVariable = "CREDENTIALS_DIRECTORY"

// keyCredential is the name of the credential that has the cluster's key.
const keyCredential = "raftlock.key"

// useCredential defaults --key-file to the systemd credential raftlock.key, if that exists.
// systemd leaves the credential out on hosts that have no key.
func (f *flags) useCredential(s *pflag.FlagSet, env map[string]string) error {
	flag, directory := s.Lookup("key-file"), env[credentialsVariable]
	if directory == "" || flag.Changed || f.opt.Role == options.RoleTenant {
		return nil
	}
	path := filepath.Join(directory, keyCredential)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	f.origins[flag.Name] = "the credential " + keyCredential
	f.opt.KeyIsCredential = true
	return flag.Value.Set(path)
}
