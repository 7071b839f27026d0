package trust

// This file reports the parts of key and certificate files that are ignored. They are no errors, because
// the rest of the file may be all that an agent needs.

import (
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/internal/filewatch"
	"github.com/raftlock/raftlock/internal/pemfile"
	"github.com/raftlock/raftlock/internal/typed"
)

// Warnings reads the files, and describes each part that cannot be used. Open reports unreadable files.
func (c Config) Warnings() []error { return append(c.keyWarnings(), c.certificateWarnings()...) }

func (c Config) keyWarnings() []error {
	return warningsOf(keysInComments, flagFile{"--key-file", c.KeyFile})
}

func (c Config) certificateWarnings() []error {
	return warningsOf(pemfile.Warnings, flagFile{"--tls-cert", c.Cert}, flagFile{"--tls-key", c.CertKey}, flagFile{"--tls-ca", c.CA})
}

// ServerCertificateWarnings is like Config.Warnings, for the files of OpenServerCertificate.
func ServerCertificateWarnings(certFile, keyFile string) []error {
	return warningsOf(pemfile.Warnings, flagFile{"--tenants-cert", certFile}, flagFile{"--tenants-key", keyFile})
}

// flagFile is a file, with the flag that names it.
type flagFile struct{ flag, path string }

// warningsOf checks each file once, even if several flags name it.
func warningsOf(check func(content string) []string, files ...flagFile) (warnings []error) {
	for i, file := range files {
		contents, err := filewatch.Read(file.path)
		if err != nil || slices.ContainsFunc(files[:i], func(f flagFile) bool { return f.path == file.path }) {
			continue
		}
		for _, warning := range check(contents[0]) {
			warnings = append(warnings, typed.Flagf(file.flag, "%s: %s", file.path, warning))
		}
	}
	return warnings
}

func logWarnings(log *slog.Logger, warnings []error) {
	for _, warning := range warnings {
		log.Warn("possible mistake in the key file or certificates", "reason", warning.Error())
	}
}

// appendedToComment matches a key that was appended to a comment without a final newline. A key that is
// commented out on purpose follows the #, a space, a quote or a label such as "old:".
var appendedToComment = regexp.MustCompile(`#.*[\pL\pN.!)]` + prefix + `[\w-]{48}`)

func keysInComments(content string) (warnings []string) {
	for i, line := range strings.Split(typed.Text(content), "\n") {
		if appendedToComment.MatchString(line) {
			warnings = append(warnings, fmt.Sprintf("a key in line %d is ignored, because it is part of a comment: put it on a line of its own, or delete it", i+1))
		}
	}
	return warnings
}
