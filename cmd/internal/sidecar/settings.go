//go:build linux || darwin

package sidecar

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/internal/yamldoc"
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

// addOrigins calls addOrigin for each error of a list that errors.Join has made, and caps the list. err may be nil.
func (o origins) addOrigins(err error) error {
	var all []error
	var add func(error)
	add = func(err error) {
		if list, joined := err.(interface{ Unwrap() []error }); joined {
			for _, err := range list.Unwrap() {
				add(err)
			}
		} else if err != nil {
			all = append(all, o.addOrigin(err))
		}
	}
	add(err)
	return yamldoc.Join("settings", all)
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
	unknown, unprotected := unknownVariables(s, env)
	return path, append(remarks, unknown...), errors.Join(err, unprotected)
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
				name, value, strings.TrimSuffix(flagName(name), "-port")))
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

// deriveExpect sets expect to the number of names in initial, unless expect was given. A list of another
// length than a cluster can start with is left for Validate to refuse. So is a single name: if a template
// gave each host its own name there, each could found a cluster alone.
func (f *flags) deriveExpect() {
	if voters := len(f.opt.Initial); f.origins["expect"] == "" && voters > 1 && options.CanStartWith(voters) {
		f.opt.Expect, f.origins["expect"] = voters, "follows from initial"
	}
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

// forClients lists the variables that are no settings, but that the CLI or the SDKs set or read.
var forClients = []string{"RAFTLOCK_LOCK", "RAFTLOCK_PERMIT", "RAFTLOCK_RUNS", "RAFTLOCK_SIDECAR", "RAFTLOCK_TOKEN"}

// unknownVariables returns warnings about variables that have our prefix, but are not settings. They may be
// another program's, so one is an error only if it resembles a protective setting that is not given.
func unknownVariables(s *pflag.FlagSet, env map[string]string) (remarks []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(env)) {
		key, ours := strings.CutPrefix(name, envPrefix)
		if !ours || env[name] == "" || slices.Contains(forClients, name) || isServiceVariable(name, env[name]) || s.Lookup(flagName(key)) != nil && name == variable(flagName(key)) {
			continue
		}
		near := similar(flagName(key), names(s, notInEnvironment))
		if len(near) == 1 && slices.Contains(protective, near[0]) && !s.Changed(near[0]) {
			err = errors.Join(err, fmt.Errorf("%s: no setting has this name: write %s, or unset it", name, variable(near[0])))
			continue
		}
		for i := range near {
			near[i] = variable(near[i])
		}
		remarks = append(remarks, fmt.Sprintf("%s is ignored: no setting has this name%s", name, didYouMean(near)))
	}
	return remarks, err
}

// takenLiterally matches the placeholders of shells and templates, and characters that are rare in a value
// unless they were meant as a separator, a comment or a quotation mark.
var takenLiterally = regexp.MustCompile(`[$^%{}<>()|;#"'“”‘’，；、` + "`" + `]|@\w+@|__[A-Z_]+__|\s/|,$|^[^\[]*\]|\[[^\]]*$`)

// warnOfLiterals adds a warning for each setting that was probably not meant literally. Running clusters
// may have such names and zones, so they are neither refused nor changed.
func (f *flags) warnOfLiterals(s *pflag.FlagSet) {
	s.VisitAll(func(flag *pflag.Flag) {
		if value := flag.Value.String(); flag.Changed && !slices.Contains(notInFile, flag.Name) && takenLiterally.MatchString(value) {
			f.addWarning("%s: %s %q is taken literally: variables are not replaced here, and punctuation and comments are part of the value", f.origins[flag.Name], flag.Name, value)
		}
	})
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

// flagName returns the flag that a name stands for: Data_Dir and --data-dir mean data-dir too.
func flagName(name string) string {
	return strings.TrimLeft(strings.ReplaceAll(strings.ToLower(strings.TrimSpace(name)), "_", "-"), "-")
}

func variable(flag string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// isSocket reports whether clients use the flag's environment variable too, to find their
// agent.
func isSocket(flag string) bool { return flag == "socket" || flag == "admin-socket" }
