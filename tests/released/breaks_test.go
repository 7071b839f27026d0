package released

// Which changes of public names are allowed.

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// steps has the words of each text in backticks in the changelog's upgrade steps.
type steps [][]string

var (
	word      = regexp.MustCompile(`\w[\w-]*`)
	backticks = regexp.MustCompile("`+[^`]+`+")
)

// upgradeSteps reads the newest version's section, and in it what is below a heading that begins with "Upgrad".
func upgradeSteps(changelog string) (found steps) {
	_, newest, _ := strings.Cut(changelog, "\n## ")
	newest, _, _ = strings.Cut(newest, "\n## ")
	for _, part := range strings.Split(newest, "\n### ")[1:] {
		if strings.HasPrefix(part, "Upgrad") {
			for _, text := range backticks.FindAllString(part, -1) {
				found = append(found, word.FindAllString(text, -1))
			}
		}
	}
	return found
}

// have reports whether one text has the words of the name in a row.
func (s steps) have(name string) bool {
	want := word.FindAllString(name, -1)
	return len(want) > 0 && slices.ContainsFunc(s, func(text []string) bool {
		return strings.Contains(" "+strings.Join(text, " ")+" ", " "+strings.Join(want, " ")+" ")
	})
}

func needsStep(name string) string {
	return fmt.Sprintf("Put it back, or name `%s` below \"### Upgrade from %s\" in the newest section of CHANGELOG.md.", name, Previous().Version)
}

// A broken offer is gone or changed, and that is not allowed.
type broken struct {
	offer
	advice string
}

// breaks returns the offers of old that are missing now and may not be.
func breaks(old, now []offer, s steps) (all []broken) {
	for _, o := range missing(byBase(old), byBase(now)) {
		siblings := slices.DeleteFunc(slices.Clone(now), func(n offer) bool { return n.thing != o.thing })
		switch {
		case strings.HasPrefix(o.thing, "protobuf raftlock.command."):
			all = append(all, broken{o, "Put it back: stored logs have it."})
		case strings.HasPrefix(o.thing, "protobuf raftlock.link."): // only agents speak it, so users have no step to take
			number, _, _ := strings.Cut(o.part, " ")
			if slices.ContainsFunc(siblings, func(n offer) bool { return strings.HasPrefix(n.part, number+" ") }) {
				all = append(all, broken{o, "Take a new number: agents of the previous release would misread this one."})
			}
		case s.have(o.name()), len(siblings) == 0 && s.have(o.thingName()):
		default:
			all = append(all, broken{o, needsStep(o.name())})
		}
	}
	return all
}

// byBase makes one offer of each base of a Python class, so that it may gain a base but not lose one.
func byBase(offers []offer) (all []offer) {
	for _, o := range offers {
		bases, isClass := strings.CutPrefix(o.part, "is ")
		if !isClass || !strings.HasPrefix(o.thing, "Python ") {
			all = append(all, o)
			continue
		}
		for base := range strings.SplitSeq(bases, ", ") {
			all = append(all, offer{o.thing, "is " + base})
		}
	}
	return all
}

func TestAPythonClassMayGainABaseButNotLoseOne(t *testing.T) {
	fewer, more := []offer{{"Python E", "is A, C"}}, []offer{{"Python E", "is A, B, C"}}
	if got := breaks(fewer, more, nil); len(got) != 0 {
		t.Errorf("a new base gives %v", got)
	}
	if got := breaks(more, fewer, nil); len(got) != 1 || got[0].part != "is B" {
		t.Errorf("a lost base gives %v", got)
	}
}

// missing returns the offers that are in old but not in now.
func missing(old, now []offer) []offer {
	have := make(map[offer]bool)
	for _, o := range now {
		have[o] = true
	}
	return slices.DeleteFunc(slices.Clone(old), func(o offer) bool { return have[o] })
}

// closest returns the offer of today that has the same name as o, to show what o was changed to.
func closest(o offer, now []offer) string {
	for _, n := range now {
		if n.thing == o.thing && n.name() == o.name() {
			return n.part
		}
	}
	return "nothing of that name"
}

var (
	// aboutThing matches the parts that describe their thing, and have no name of their own.
	aboutThing = regexp.MustCompile(`^(exists|message|struct|interface|class|(counter|gauge|histogram)(,.*)?|is .*|(call|func)\(.*)$`)
	// partName skips a field's number and the word const.
	partName = regexp.MustCompile(`^(?:\d+ |const )?\W*?([\w-][\w.-]*)`)
	// javaName finds the name of a method or a field, which follows its type.
	javaName = regexp.MustCompile(`(\w+)(?:\(|$)`)
)

// name returns what a user calls the offer.
func (o offer) name() string {
	pattern := partName
	if strings.HasPrefix(o.thing, javaThing) {
		pattern = javaName
	}
	switch found := pattern.FindStringSubmatch(o.part); {
	case o.thing == "commands":
		return strings.TrimPrefix(o.part, "raftlock ")
	case found == nil || aboutThing.MatchString(o.part):
		return o.thingName()
	default:
		return found[1]
	}
}

// thingName returns what a user calls the command, route, type or metric that the offer is a part of.
func (o offer) thingName() string {
	if command, ok := strings.CutPrefix(o.thing, "flags of "); ok {
		return strings.TrimPrefix(command, "raftlock ")
	}
	return o.thing[strings.LastIndexAny(o.thing, " .")+1:]
}

// changedName returns the name in a line of apidiff, such as "- ./election.(*Election).Run: removed".
func changedName(line string) string {
	name, _, _ := strings.Cut(line, ": ")
	name, _, _ = strings.Cut(name, ",") // ", method set of ..."
	return name[strings.LastIndexAny(name, " ./")+1:]
}

func TestRemovalNeedsAnUpgradeStep(t *testing.T) {
	const (
		flags   = "flags of raftlock admin x: --a int, 5; --b"
		command = "commands: raftlock; raftlock admin x\n" + flags
		upgrade = "### Upgrade from 1.0.0\n\n"
	)
	for _, c := range []struct{ name, old, now, section, want string }{
		{"an addition", flags, flags + "; --c", "", ""},
		{"no step", flags, "flags of raftlock admin x: --a int, 5", upgrade + "Nothing.", "--b"},
		{"a step", flags, "flags of raftlock admin x: --a int, 5", upgrade + "Drop `admin x --b`.", ""},
		{"no backticks", flags, "flags of raftlock admin x: --a int, 5", upgrade + "Drop `--a` and --b and `--c`.", "--b"},
		{"a longer name", flags, "flags of raftlock admin x: --a int, 5", upgrade + "Drop `--b-c`.", "--b"},
		{"before the steps", flags, "flags of raftlock admin x: --a int, 5", "`--b` is gone.\n\n" + upgrade, "--b"},
		{"after the steps", flags, "flags of raftlock admin x: --a int, 5", upgrade + "### Other\n\n`--b` is gone.", "--b"},
		{"an older section", flags, "flags of raftlock admin x: --a int, 5", upgrade + "## 1.0.0\n\n" + upgrade + "Drop `--b`.", "--b"},
		{"a new default", flags, "flags of raftlock admin x: --a int, 6; --b", upgrade + "Run `admin x`.", "--a"},
		{"a new default with its step", flags, "flags of raftlock admin x: --a int, 6; --b", upgrade + "Set `a: 5`.", ""},
		{"a command", command, "commands: raftlock", upgrade + "Run `admin y`.", "admin x, --a, --b"},
		{"a command with its step", command, "commands: raftlock", upgrade + "Drop `raftlock admin x`.", ""},
		{"a stored field", "protobuf raftlock.command.v1.A: 1 lock string", "", upgrade + "Drop `A.lock`.", "lock"},
		{"a field between agents", "protobuf raftlock.link.v1.A: 1 a bool; 2 b bool", "protobuf raftlock.link.v1.A: 2 b bool", "", ""},
		{"its number used again", "protobuf raftlock.link.v1.A: 1 a bool", "protobuf raftlock.link.v1.A: 1 c bool", upgrade + "`a`", "a"},
	} {
		var names []string
		for _, b := range breaks(parse(c.old), parse(c.now), upgradeSteps("# Changes\n\n## 1.1.0\n\n"+c.section)) {
			names = append(names, b.name())
		}
		if got := strings.Join(names, ", "); got != c.want {
			t.Errorf("%s: the breaks are %q, want %q", c.name, got, c.want)
		}
	}
}

func TestOffersHaveTheNamesThatUsersKnow(t *testing.T) {
	for line, want := range map[string]string{
		"metric raftlock_waiters: gauge, s":                     "raftlock_waiters",
		"metric lock_release_total: how=released":               "how",
		"JSON POST /locks/renew: exists":                        "/locks/renew",
		"JSON GET /locks/{key}: ?stale=true":                    "stale",
		"protobuf raftlock.v1.Cancel: 1 target uint64":          "target",
		"chart values: storage.size":                            "storage.size",
		"Go sdk/go: const TTLMax time.Duration = 1":             "TTLMax",
		"Go sdk/go Page: struct":                                "Page",
		"Python Client.renew: call(name, owner)":                "renew",
		"Python Client.renew: ttl=None":                         "ttl",
		"Java com.github.raftlock.Lock: boolean isValid(int a)": "isValid",
	} {
		if got := parse(line)[0].name(); got != want {
			t.Errorf("%s has the name %q, want %q", line, got, want)
		}
	}
	for line, want := range map[string]string{
		"- ./election.(*Election).Run: removed":                "Run",
		"- (*Lock).Token, method set of *Named: removed":       "Token",
		"- Page: old is comparable, new is not":                "Page",
		"- package example.com/raftlock/sdk/go/guard: removed": "guard",
	} {
		if got := changedName(line); got != want {
			t.Errorf("%s has the name %q, want %q", line, got, want)
		}
	}
}

func TestChangedOfferIsShown(t *testing.T) {
	now := parse(format([]offer{{"flags of x", "--a int, 6"}, {"flags of x", "--new"}}))
	if a, b := closest(offer{"flags of x", "--a int, 5"}, now), closest(offer{"flags of x", "--b"}, now); a != "--a int, 6" || b != "nothing of that name" {
		t.Errorf("closest: %q, %q", a, b)
	}
}
