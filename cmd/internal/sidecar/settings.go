//go:build linux || darwin

package sidecar

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/internal/typed"
)

const (
	envPrefix = "RAFTLOCK_"
	// defaultFile is read if it exists, unless --config names another file.
	defaultFile = "/etc/raftlock/sidecar.yaml"
)

// The flags are the only list of settings: each flag can also be set by an environment
// variable and by a key of the file. The exceptions below only make
// sense for a single invocation.
var (
	notInEnvironment = []string{"help", "version", "test", "demo"}
	notInFile        = []string{"help", "version", "config", "dev", "dev-dir", "test", "demo"}
)

// emptyIsAValue is the one setting for which an empty text differs from the default.
const emptyIsAValue = "prefix"

// origins maps each setting to its source, such as a flag, a variable or file:line.
// Settings left at their default have no entry.
type origins map[string]string

// record stores the origin of each setting that was given since the last call.
func (o origins) record(s *pflag.FlagSet, origin func(flag string) string) {
	s.VisitAll(func(f *pflag.Flag) {
		if f.Changed && o[f.Name] == "" {
			o[f.Name] = origin(f.Name)
		}
	})
}

// addOrigin puts the variable, or the line of the file, before an error about a setting that came from there.
func (o origins) addOrigin(err error) error {
	about, _ := errors.AsType[typed.FlagError](err)
	origin := o[strings.TrimPrefix(about.Flag, "--")]
	if origin == "" || strings.HasPrefix(origin, "--") {
		return err
	}
	return fmt.Errorf("%s: %w", origin, err)
}

// addOrigins calls addOrigin for each error of a list that errors.Join has made. err may be nil.
func (o origins) addOrigins(err error) (all error) {
	list, joined := err.(interface{ Unwrap() []error })
	if !joined {
		return o.addOrigin(err)
	}
	for _, err := range list.Unwrap() {
		all = errors.Join(all, o.addOrigins(err))
	}
	return all
}

// load sets each flag that was not given on the command line. It takes the value from the
// environment variable or, if there is none, from the file. It returns the path of the
// file, or "" if none was read, and warnings about settings that are ignored. It
// returns all errors at once.
func load(s *pflag.FlagSet, env map[string]string, from origins, standard string) (path string, remarks []string, err error) {
	from.record(s, func(flag string) string { return "--" + flag })
	remarks, err = setFromEnvironment(s, env)
	from.record(s, variable)
	path, text, reading := readFile(s, standard)
	if reading != nil {
		return "", remarks, errors.Join(err, reading)
	}
	err = errors.Join(err, setFromFile(s, path, text, from))
	misspelt, unprotected := findMisspelt(s, env)
	return path, append(remarks, misspelt...), errors.Join(err, unprotected)
}

// setFromEnvironment sets every flag that was not given on the command line and has an
// environment variable.
func setFromEnvironment(s *pflag.FlagSet, env map[string]string) (remarks []string, err error) {
	var errs []error
	s.VisitAll(func(f *pflag.Flag) {
		if f.Changed || slices.Contains(notInEnvironment, f.Name) {
			return
		}
		name := variable(f.Name)
		value, set := env[name]
		switch {
		case tidy(value) == "" && (!set || f.Name != emptyIsAValue):
		case isServiceVariable(name, value):
			remarks = append(remarks, fmt.Sprintf("%s=%s is ignored: Kubernetes sets it for a Service named %s. To end this, put enableServiceLinks: false into the pod's spec",
				name, value, strings.TrimSuffix(strings.ReplaceAll(strings.ToLower(name), "_", "-"), "-port")))
		default:
			if err := f.Value.Set(value); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", name, err))
				return
			}
			f.Changed = true
		}
	})
	return remarks, errors.Join(errs...)
}

// serviceVariable matches the service-link variables that Kubernetes and Docker inject into
// containers, such as RAFTLOCK_SERVICE_HOST.
var serviceVariable = regexp.MustCompile(`_SERVICE_(HOST|PORT)|_PORT_[0-9]+_(TCP|UDP|SCTP)|_PORT=(tcp|udp|sctp)://`)

func isServiceVariable(name, value string) bool {
	return serviceVariable.MatchString(name + "=" + value)
}

// protective lists the settings without which an agent works, but gives more access, keeps no record, or
// takes other locks than were meant.
var protective = []string{"policy-file", "socket-group", "audit-log", "prefix"}

// findMisspelt returns warnings about variables that are not settings, but have a similar name. They may be
// another program's, so one is an error only if it resembles a protective setting that is not given.
func findMisspelt(s *pflag.FlagSet, env map[string]string) (remarks []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(env)) {
		value := env[name]
		key, ours := strings.CutPrefix(name, envPrefix)
		flag := strings.ReplaceAll(strings.ToLower(key), "_", "-")
		if !ours || s.Lookup(flag) != nil || flag == "token" /* raftlock run sets it */ || isServiceVariable(name, value) {
			continue
		}
		if instead := ourSettings(flag, names(s, notInEnvironment), variable); instead != "" {
			remarks = append(remarks, fmt.Sprintf("%s is ignored: no setting has this name. %s", name, instead))
		} else if near := typed.Nearest(flag, names(s, notInEnvironment)); slices.Contains(protective, near) && !s.Changed(near) && value != "" {
			err = errors.Join(err, fmt.Errorf("%s: no setting has this name: write %s, or unset it", name, variable(near)))
		} else if near != "" {
			remarks = append(remarks, fmt.Sprintf("%s is ignored: no setting has this name. Did you mean %s?", name, variable(near)))
		}
	}
	return remarks, err
}

// names returns the names of all visible flags, except those in except.
func names(s *pflag.FlagSet, except []string) (found []string) {
	s.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && !slices.Contains(except, f.Name) {
			found = append(found, f.Name)
		}
	})
	return found
}

func variable(flag string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// readFile reads the file that --config names. Without --config, it reads the standard
// file if that exists, but not with --dev.
func readFile(s *pflag.FlagSet, standard string) (path string, text []byte, err error) {
	path, named := s.Lookup("config").Value.String(), s.Changed("config")
	if !named && s.Lookup("dev").Value.String() != "true" {
		path = standard
	}
	if path == "" {
		return "", nil, nil
	}
	if whole, err := homePath(path); err == nil {
		path = whole
	}
	text, err = readBounded(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !named:
		return "", nil, nil
	case err != nil:
		return "", nil, fmt.Errorf("--config: %w; name a file that can be read, or --config= for none", err)
	}
	return path, text, nil
}

// fileBytesMax is a generous size limit for the settings file.
const fileBytesMax = 1 << 20

func readBounded(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", path)
	case info.Size() > fileBytesMax:
		return nil, fmt.Errorf("%s has %d bytes, but at most %d are allowed", path, info.Size(), fileBytesMax)
	}
	return os.ReadFile(path)
}
