package released

import (
	encoding "encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// jsonLines returns the messages of the JSON-lines protocol, their fields, and the reasons in gone and
// bye.
func jsonLines(root string) ([]offer, error) {
	table, err := rows(root, "protocol.md")
	var all []offer
	var op string
	for _, r := range table {
		direction, _, _ := strings.Cut(strings.TrimPrefix(r.columns, "| "), " |")
		switch direction {
		case "you send", "you get":
			if r.cells[0] != "" { // otherwise the row continues the one above
				op = "JSON lines, " + direction + " " + r.cells[0]
				all = append(all, offer{op, "exists"})
			}
			for _, field := range words(r.cells[1]) {
				if name := strings.Trim(field, "*"); name != field {
					all = append(all, offer{op, name + ", or absent"})
				} else if name != "" {
					all = append(all, offer{op, name})
				}
			}
		case "reason":
			for _, reason := range words(r.cells[0]) {
				all = append(all, offer{"JSON lines, reasons", reason + " in " + r.cells[1]})
			}
		}
	}
	return all, err
}

// A schema is the part of a JSON schema that names values.
type schema struct {
	Ref                     string `json:"$ref"`
	Properties, Definitions map[string]schema
}

// chartValues returns the names of the Helm chart's values, such as "storage.size".
func chartValues(root string) ([]offer, error) {
	text, err := os.ReadFile(filepath.Join(root, "deploy", "helm", "raftlock", "values.schema.json"))
	if err != nil {
		return nil, err
	}
	var whole schema
	if err := encoding.Unmarshal(text, &whole); err != nil {
		return nil, fmt.Errorf("read the chart's schema: %w", err)
	}
	var all []offer
	var walk func(prefix string, s schema)
	walk = func(prefix string, s schema) {
		if name, ok := strings.CutPrefix(s.Ref, "#/definitions/"); ok {
			s = whole.Definitions[name]
		}
		for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
			all = append(all, offer{"chart values", prefix + name})
			walk(prefix+name+".", s.Properties[name])
		}
	}
	walk("", whole)
	return all, nil
}

// javaThing begins each thing that javaAPI returns.
const javaThing = "Java "

var javaType = regexp.MustCompile(`^public .*?(class|interface) (\S+)(?: extends (.+?))?(?: implements (.+))? \{$`)

// javaExtends has the supertypes of other projects' types, because javap names only direct ones.
var javaExtends = map[string]string{
	"net.javacrumbs.shedlock.core.ExtensibleLockProvider": "net.javacrumbs.shedlock.core.LockProvider",
}

// javaAPI returns the public types of the Java client with their supertypes and members. "make
// java-driver" must have compiled them.
func javaAPI(root string) ([]offer, error) {
	args := []string{"-public"}
	err := filepath.WalkDir(filepath.Join(root, "sdk", "java", "target", "classes", "com"), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(entry.Name(), ".class") {
			args = append(args, path)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("find the classes that make java-driver compiles: %w", err)
	}
	out, err := exec.Command("javap", args...).Output()
	if err != nil {
		return nil, said("list the Java client", err)
	}
	short := strings.NewReplacer("  public ", "", "final ", "", "synchronized ", "", "java.lang.", "", "com.github.raftlock.", "", ";", "")
	var all []offer
	thing := "" // empty outside a public type
	for line := range strings.SplitSeq(string(out), "\n") {
		if m := javaType.FindStringSubmatch(line); m != nil {
			thing = javaThing + m[2]
			all = append(all, offer{thing, m[1]})
			for _, super := range strings.FieldsFunc(m[3]+","+m[4], func(r rune) bool { return r == ',' || r == ' ' }) {
				for ; super != ""; super = javaExtends[super] {
					all = append(all, offer{thing, "is " + short.Replace(super)})
				}
			}
		} else if line == "}" {
			thing = ""
		} else if thing != "" {
			all = append(all, offer{thing, short.Replace(line)})
		}
	}
	return all, nil
}
