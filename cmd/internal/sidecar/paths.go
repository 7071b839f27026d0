//go:build linux || darwin

package sidecar

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/agent/daemon/datadir"
	"github.com/raftlock/raftlock/internal/yamldoc"
)

// resolvePaths expands "~" and resolves relative paths in all path settings.
func (f *flags) resolvePaths(s *pflag.FlagSet, file string) error {
	errs := []error{f.resolveDataDir(s, file), f.resolveSocket(s, file, "socket"), f.resolveSocket(s, file, "admin-socket")}
	for _, name := range files {
		errs = append(errs, f.resolveFile(s, file, name))
	}
	return errors.Join(errs...)
}

// files lists the settings that name a file, except for sockets.
var files = []string{"audit-log", "key-file", "policy-file", "tls-cert", "tls-key", "tls-ca", "token-file", "tenants-file", "tenants-cert", "tenants-key"}

// resolveFile makes a file setting's path absolute. If the setting is in the
// settings file, the path is relative to the directory of that file.
func (f *flags) resolveFile(s *pflag.FlagSet, file, name string) error {
	flag := s.Lookup(name)
	path := flag.Value.String()
	if path == "" {
		return nil
	}
	path, err := homePath(path)
	if err == nil {
		path, err = f.absolutePath(name, file, path)
	}
	if err != nil {
		return fmt.Errorf("%s: %s %w", f.origins[name], name, err)
	}
	return flag.Value.Set(path)
}

// resolveDataDir makes data-dir absolute, and rejects ambiguous paths: an agent that starts
// with the wrong, empty directory could bootstrap a second cluster (split brain). A
// relative path in the settings file is relative to that file. If the working directory
// differs from the file's, the path must already hold an agent's state.
//
// Earlier releases took the path literally, even "~", relative to the working directory. If
// that location holds an agent's state, the agent keeps using it.
func (f *flags) resolveDataDir(s *pflag.FlagSet, file string) error {
	flag := s.Lookup("data-dir")
	text, path, origin := flag.Value.(*setting).text, flag.Value.String(), f.origins["data-dir"]
	if text == "" || path == "" {
		return nil
	}
	before, err := filepath.Abs(text)
	if err != nil {
		return err
	}
	path, err = homePath(path)
	relative := !filepath.IsAbs(path)
	meant := before
	if err == nil {
		meant, err = f.absolutePath("data-dir", file, path)
	}
	old, oldErr := datadir.HoldsState(before)
	current, currentErr := datadir.HoldsState(meant)
	switch failure := cmp.Or(currentErr, oldErr); {
	case err == nil && meant == before:
		if relative && origin == variable("data-dir") {
			f.addWarning("%s: %q is relative to the directory that the agent is started in. If it is started in another one, it will be a new agent. Write the whole path, %s", origin, text, meant)
		}
	case failure != nil && !old && !current:
		return fmt.Errorf("%s: data-dir %q: cannot find out where this agent's state is: %w", origin, text, failure)
	case old && err == nil && current:
		return fmt.Errorf("%s: data-dir %q can mean two directories, and both hold an agent's state: write the whole path, %s or %s", origin, text, meant, before)
	case old:
		f.addWarning("%s: data-dir %q: this agent's state is in %s and stays there. Write this whole path", origin, text, before)
		meant = before
	case err != nil:
		return fmt.Errorf("%s: data-dir %w", origin, err)
	case relative && !current:
		return fmt.Errorf("%s: data-dir %q is a relative path, and the agent is started in another directory than the file's: write the whole path, such as data-dir: %s", origin, text, meant)
	}
	return flag.Value.Set(meant)
}

// resolveSocket replaces "~" in the path of a socket by the home directory. A relative
// path is relative to the directory in which the agent is started, even if it comes from
// the file, because clients look for it there. It stays relative, because the kernel
// limits the length of the path.
func (f *flags) resolveSocket(s *pflag.FlagSet, file, name string) error {
	flag := s.Lookup(name)
	path, origin := flag.Value.String(), f.origins[name]
	if path == "" || flag.Value.(*setting).text == "" {
		return nil
	}
	path, err := homePath(path)
	if err != nil {
		return fmt.Errorf("%s: %s %w", origin, name, err)
	}
	whole, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	if beside, err := f.absolutePath(name, file, path); err == nil && !filepath.IsAbs(path) && beside != whole {
		f.addWarning("%s: %s %q is relative to the directory that the agent is started in, so it is %s now. Write the whole path", origin, name, path, whole)
	}
	return flag.Value.Set(path)
}

// absolutePath resolves a relative path against the settings file's directory if the
// setting comes from that file, and otherwise against the working directory.
func (f *flags) absolutePath(name, file, path string) (string, error) {
	if !filepath.IsAbs(path) && file != "" && strings.HasPrefix(f.origins[name], file+":") {
		path, f.besideFile = filepath.Join(filepath.Dir(file), path), append(f.besideFile, name)
	}
	return filepath.Abs(path)
}

func (f *flags) addWarning(format string, args ...any) {
	f.warnings = append(f.warnings, yamldoc.WithoutSecrets(fmt.Sprintf(format, args...)))
}

// homePath replaces "~" or "$HOME" at the beginning of a path by the home directory. A
// shell does not do that in a file, in --data-dir=~/x or between quotes.
func homePath(path string) (string, error) {
	for _, home := range []string{"~", "$HOME", "${HOME}"} {
		rest, found := strings.CutPrefix(path, home)
		if !found || rest != "" && rest[0] != '/' {
			continue
		}
		directory, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("%q: this user has no home directory (%w): write the whole path", path, err)
		}
		return filepath.Join(directory, rest), nil
	}
	if strings.HasPrefix(path, "~") || strings.HasPrefix(path, "$") { // ~user and other variables are not supported
		return "", fmt.Errorf("%q: only ~ and $HOME at the beginning of a path are replaced: write the whole path", path)
	}
	return path, nil
}
