package docker

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// image is what a Dockerfile makes: a root file system and how to run it.
type image struct {
	root        string // where the file system is
	environment []string
	user        string
	entrypoint  []string
	healthcheck []string
	volumes     []string
}

// instructions are the Dockerfile's, each in a line.
func instructions(t *testing.T) (all []string) {
	t.Helper()
	text, err := os.ReadFile("Dockerfile")
	must(t, err)
	whole := ""
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "#") || line == "" {
			continue
		}
		if rest, goesOn := strings.CutSuffix(line, "\\"); goesOn {
			whole += rest
			continue
		}
		all, whole = append(all, whole+line), ""
	}
	return all
}

// build does what the Dockerfile says, in the way that needs no Docker: the
// first stage copies to a directory and runs its commands there, with /out beside
// it, and the second stage's copies go to the image's root. It takes root, for
// the owners of files.
func build(t *testing.T) *image {
	t.Helper()
	i := &image{root: filepath.Join(t.TempDir(), "root")}
	must(t, os.MkdirAll(i.root, 0o755))
	final := false
	for _, line := range instructions(t) {
		word, rest, _ := strings.Cut(line, " ")
		var err error
		switch {
		case word == "FROM":
			final = rest == "scratch"
		case !final && word == "WORKDIR":
			// It is source.
		case !final && word == "COPY":
			err = once(line, func() error { return copyIn(strings.Fields(rest)) })
		case !final && word == "RUN":
			err = once(line, func() error { return runIn(strings.ReplaceAll(rest, "/out/", out+"/")) })
		case !final:
			err = fmt.Errorf("not understood in the first stage")
		default:
			err = i.take(word, rest)
		}
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	return i
}

// source and out are the first stage's working directory and /out: directories of
// TestMain's, since nothing of it differs from one test to the next.
var source, out string

var done = map[string]bool{}

func once(line string, do func() error) error {
	if done[line] {
		return nil
	}
	done[line] = true
	return do()
}

// runIn runs a command of the first stage.
func runIn(command string) error {
	cmd := exec.Command("sh", "-c", command)
	cmd.Dir = source
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// copyIn is COPY of the first stage: everything that is not ignored.
func copyIn(words []string) error {
	if len(words) != 2 || words[0] != "." || words[1] != "." {
		return fmt.Errorf("not understood in the first stage")
	}
	cmd := exec.Command("sh", "-c",
		`cd ../.. && tar -c --anchored --exclude-from=.dockerignore -- * .[!.]* | tar -x -C "$0"`, source)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// take does one instruction of the last stage.
func (i *image) take(word, rest string) error {
	switch word {
	case "COPY":
		return i.copy(strings.ReplaceAll(rest, "/out/", out+"/"))
	case "ENV":
		i.environment = append(i.environment, strings.Fields(rest)...)
	case "USER":
		i.user = rest
	case "EXPOSE":
	case "VOLUME":
		return json.Unmarshal([]byte(rest), &i.volumes)
	case "ENTRYPOINT":
		return json.Unmarshal([]byte(rest), &i.entrypoint)
	case "HEALTHCHECK":
		_, command, _ := strings.Cut(rest, "CMD ")
		return json.Unmarshal([]byte(command), &i.healthcheck)
	default:
		return fmt.Errorf("not understood in the last stage")
	}
	return nil
}

// copy is COPY --from=build of a directory: its content goes into the target, and keeps its
// owners and modes unless an option sets them. As in BuildKit since Docker 28.1, the options also
// apply to every directory that has to be created on the way to the target.
func (i *image) copy(rest string) error {
	var places []string
	var options [][]string // as commands
	for _, word := range strings.Fields(rest) {
		switch name, value, _ := strings.Cut(word, "="); name {
		case "--from":
			if value != "build" {
				return fmt.Errorf("no stage %q", value)
			}
		case "--chown", "--chmod":
			options = append(options, []string{name[2:], value})
		default:
			places = append(places, word)
		}
	}
	if len(places) != 2 {
		return fmt.Errorf("from where to where is %q", places)
	}
	entries, err := os.ReadDir(places[0])
	if err != nil {
		return err
	}
	var commands [][]string
	applyOptions := func(args ...string) {
		for _, option := range options {
			commands = append(commands, slices.Concat(option, args))
		}
	}
	to := i.root
	for name := range strings.SplitSeq(places[1], "/") {
		to = filepath.Join(to, name)
		if _, err := os.Stat(to); name != "" && err != nil {
			commands = append(commands, []string{"mkdir", "--mode=0755", to})
			applyOptions(to)
		}
	}
	for _, entry := range entries {
		commands = append(commands, []string{"cp", "--archive", filepath.Join(places[0], entry.Name()), to})
		applyOptions("--recursive", filepath.Join(to, entry.Name()))
	}
	for _, command := range commands {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	}
	return nil
}

// Debian 12's Docker uses the classic builder.
func TestNothingNeedsBuildKit(t *testing.T) {
	needsBuildKit := regexp.MustCompile(`^(ADD|COPY|RUN) (--\S+ )*(--(chmod|exclude|link|mount|network|parents)|<<)`)
	for _, line := range instructions(t) {
		if needsBuildKit.MatchString(line) {
			t.Errorf("only BuildKit understands %s", line)
		}
	}
}

// "make release" makes the image without Docker, from image.json. It has to run as the image
// that the Dockerfile makes.
func TestReleasedImage(t *testing.T) {
	text, err := os.ReadFile("image.json")
	must(t, err)
	var released struct {
		User                  string
		Env, Entrypoint       []string
		ExposedPorts, Volumes map[string]struct{}
		Healthcheck           struct {
			Test                           []string
			Interval, Timeout, StartPeriod time.Duration
			Retries                        int
		}
	}
	must(t, json.Unmarshal(text, &released))
	h := released.Healthcheck
	check := fmt.Sprintf("HEALTHCHECK --interval=%v --timeout=%v --start-period=%v --retries=%d CMD ", h.Interval, h.Timeout, h.StartPeriod, h.Retries)
	i, ports, checked := &image{}, map[string]struct{}{}, false
	for _, line := range instructions(t) {
		switch word, rest, _ := strings.Cut(line, " "); word {
		case "FROM", "WORKDIR", "COPY", "RUN": // files
		case "EXPOSE":
			for port := range strings.FieldsSeq(rest) {
				ports[port] = struct{}{}
			}
		default:
			checked = checked || strings.HasPrefix(line, check)
			if err := i.take(word, rest); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
		}
	}
	if !checked {
		t.Errorf("the Dockerfile has no %q", check)
	}
	for what, pair := range map[string][2]any{
		"User":         {released.User, i.user},
		"Env":          {released.Env, i.environment},
		"Entrypoint":   {released.Entrypoint, i.entrypoint},
		"Healthcheck":  {released.Healthcheck.Test, append([]string{"CMD"}, i.healthcheck...)},
		"Volumes":      {slices.Sorted(maps.Keys(released.Volumes)), slices.Sorted(slices.Values(i.volumes))},
		"ExposedPorts": {released.ExposedPorts, ports},
	} {
		if !reflect.DeepEqual(pair[0], pair[1]) {
			t.Errorf("%s is %v in image.json, and %v in the Dockerfile", what, pair[0], pair[1])
		}
	}
}
