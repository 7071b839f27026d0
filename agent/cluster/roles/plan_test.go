package roles

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// rule is an example of what Next does. The cluster is written like this:
//
//	n1 n2 n3(away 10m) / n4 n5(behind) / n6@a
//
// First come the voters, and the first one leads. Then come the standbys, and then the other
// agents. n6 is in zone a. Each server is well and has caught up, unless it says otherwise.
type rule struct {
	name    string
	cluster string
	voters  int    // how many the target is
	steps   string // all that Next wants, one after another
}

var replacing = []rule{
	{"a voter that is away for long is replaced: remove, then promote", "n1 n2 n3(away 10m) / n4", 3, "remove n3, promote n4"},
	{"so is one that is lost", "n1 n2 n3(lost, away 5s) / n4", 3, "remove n3, promote n4"},
	{"it also goes before the cluster grows", "n1 n2 n3(away 10m) / n4 n5", 5, "remove n3, promote n4"},
	{"two of five are replaced one after the other", "n1 n2 n3 n4(away 10m) n5(away 10m) / n6 n7", 5, "remove n4, promote n6, remove n5, promote n7"},
	{"a promotion that does not raise the majority needs no removal", "n1 n2 n3 n4(away 10m) / n5", 5, "promote n5"},
	{"a new leader finishes a replacement", "n1 n2 / n4", 3, "promote n4"},
	{"two voters stay if the standby fails after the removal", "n1 n2 / n4(away 2s)", 3, ""},
	{"a dead voter is replaced before one that leaves", "n1 n2(leaving) n3(away 10m) / n4 n5", 3, "remove n3, promote n4, promote n5, remove n2"},
	{"a voter that comes back in time stays", "n1 n2 n3(away 9m) / n4 n5", 3, ""},
	{"a voter is not replaced for lagging", "n1 n2 n3(behind 1h) / n4", 3, ""},
	{"only a standby that has caught up is promoted", "n1 n2 n3(away 10m) / n4(behind)", 3, ""},
	{"a lost voter goes at once, so that a new server at its address can join", "n1 n2 n3(lost, away 5s) / / n9(at n3)", 3, "remove n3, add n9, promote n9"},
	{"two dead voters of five are removed: three of three are safer", "n1 n2 n3 n4(away 10m) n5(away 10m)", 5, "remove n4, remove n5"},
	{"one dead voter of five stays: four of four are no safer", "n1 n2 n3 n4 n5(away 10m)", 5, ""},
	{"without a majority in contact nothing changes", "n1 n2(away 10m) n3(away 10m) / n4 n5", 3, ""},
}

var leaving = []rule{
	{"a voter that leaves is replaced", "n1 n2 n3(leaving) / n4", 3, "promote n4, remove n3"},
	{"it stays if the cluster would bear fewer failures without it", "n1 n2 n3(leaving)", 3, ""},
	{"a leader that leaves hands over first, and the next leader replaces it", "n1(leaving) n2 n3 / n4", 3, "hand over n1, promote n4, remove n1"},
	{"if that failed, the leader removes itself in the end", "n1(leaving, handed over) n2 n3 / n4", 3, "promote n4, remove n1"},
	{"a single voter first needs another one", "n1(leaving) / n2", 1, "promote n2, hand over n1, remove n1"},
	{"a leader that leaves stays until another voter can lead", "n1(leaving) n2(behind)", 1, ""},
	{"a dead voter goes before one that leaves", "n1 n2 n3 n4(leaving) n5(away 10m)", 5, "remove n5, remove n4"},
	{"the voters that are left must be a majority", "n2(leaving) n1(leaving) n3(away 5m)", 1, ""},
}

var numbers = []rule{
	{"a cluster grows by two voters at a time", "n1 / / n2 n3 n4 n5 n6", 5, "add n2, add n3, promote n2, promote n3, add n4, add n5, promote n4, promote n5, add n6"},
	{"one more voter alone would make it no safer", "n1 / n2 n3(behind)", 3, ""},
	{"a cluster shrinks, and its leader stays", "n1 n2 n3", 1, "remove n2, remove n3, add n2, add n3"},
	// A new leader may find a replacement half done. It does not know for how long a voter
	// has really been away.
	{"of one voter too many, the one that is away goes", "n1 n2 n3(away 1m) n4", 3, "remove n3"},
	{"but first each voter has a minute to come back", "n1 n2 n3(away 59s) n4", 3, ""},
	{"and to catch up", "n1 n2 n3 n4(behind)", 3, ""},
}

var zones = []rule{
	{"a standby in the right zone takes the place", "n1@a n2@b n3@c(away 10m) / n4@a n5@c", 3, "remove n3, promote n5"},
	{"a standby in the right zone takes over from a drain", "n1@a n2@b n3@c(leaving) / n4@a n5@c", 3, "promote n5, remove n3"},
	{"a replacement in the wrong zone is better than none", "n1@a n2@b n3@c(away 10m) / n4@a", 3, "remove n3, promote n4"},
	{"voters move so that any zone may fail", "n1@a n2@a n3@b / n4@c", 3, "promote n4, remove n2, add n2"},
	{"they move only while all are well", "n1@a n2@a n3@b(away 5s) / n4@c", 3, ""},
	{"they move only if it helps", "n1@a n2@a n3@b / n4@b n5@a", 3, ""},
	{"standbys come from the zones with the fewest members", "n1@a n2@b n3@c / / n4@a n5@a n6@b n7@c", 3, "add n4, add n6"},
	{"a third standby gets ready if only it helps", "n1@a n2@a n3@b / n4@a n5@b / n6@b n7@c", 3, "add n7, promote n7, remove n2"},
}

var standbysRules = []rule{
	{"two standbys are ready", "n1 / / n2 n3 n4", 1, "add n2, add n3"},
	{"a standby that is away is replaced soon", "n1 / n2(away 1m, running) n3(away 59s, running) / n4 n5", 1, "remove n2, add n4"},
	{"one whose agent is gone gives way at once", "n1 / n2(away 2s) n3(away 2s) / n4", 1, "remove n2, add n4"},
	{"so is one that leaves", "n1 / n2(leaving) n3 / n4(leaving) n5", 1, "remove n2, add n5"},
	{"a sole voter keeps its last standby", "n1 / n2(away 99h)", 1, ""},
	{"also if it is to have more voters", "n1 / n2(away 99h)", 3, ""},
	{"it keeps both while neither answers", "n1 / n2(away 99h) n3(away 99h)", 1, ""},
	{"until one answers", "n1 / n2(away 99h) n3", 1, "remove n2"},
	{"or another agent can replace them", "n1 / n2(away 99h) n3(away 99h) / n4", 1, "remove n2, remove n3, add n4"},
	{"an agent that leaves cannot", "n1 / n2(away 99h) n3(leaving) / n4(leaving)", 1, "remove n3"},
	{"an administrator can remove the last standby", "n1 / n2(lost, away 5s)", 1, "remove n2"},
	{"three voters do not keep theirs", "n1 n2 n3 / n4(away 1m)", 3, "remove n4"},
	{"one that does not catch up gives way to others", "n1 / n2(behind 10m) n3(behind 9m) / n4(behind 10m) n5", 1, "remove n2, add n5"},
}

var addresses = []rule{
	{"a new address is written down first", "n1 n2(at x) n3(away 10m) / n4", 3, "move n2, remove n3, promote n4"},
	{"two servers have exchanged their addresses", "n1 n2(at n3) n3(at n2)", 3, "move n3, move n2, move n3"},
	{"a server has the address of one that is away", "n1 n2(at n3) n3(away 5m)", 3, "move n3, move n2"},
	{"two agents say that they have the same address", "n1 n2(at n3) n3", 3, ""},
	{"a new server waits until its address is free", "n1 n2 n3(away 5m) / / n4(at n3)", 3, ""},
}

func TestReplacing(t *testing.T) { check(t, replacing) }
func TestLeaving(t *testing.T)   { check(t, leaving) }
func TestNumbers(t *testing.T)   { check(t, numbers) }
func TestZones(t *testing.T)     { check(t, zones) }
func TestStandbys(t *testing.T)  { check(t, standbysRules) }
func TestAddresses(t *testing.T) { check(t, addresses) }

func check(t *testing.T, rules []rule) {
	for _, r := range rules {
		t.Run(r.name, func(t *testing.T) {
			if steps := story(parse(t, r.cluster, r.voters)); steps != r.steps {
				t.Errorf("%s\ngot:  %s\nwant: %s", r.cluster, steps, r.steps)
			}
		})
	}
}

func TestReplaceAfterCanBeOff(t *testing.T) {
	s := parse(t, "n1 n2 n3(away 999h) / n4", 3)
	s.ReplaceAfter = 0
	if steps := story(s); steps != "" {
		t.Error(steps)
	}
}

// story returns all steps that follow, if they succeed and nothing else happens.
func story(s Situation) string {
	var steps []string
	for step, ok := Next(s); ok && len(steps) < 20; step, ok = Next(s) {
		steps = append(steps, step.Kind.String()+" "+step.Server.Name)
		s = s.after(step)
	}
	return strings.Join(steps, ", ")
}

var written = regexp.MustCompile(`/|(\w+)(?:@(\w+))?(?:\(([^)]*)\))?`)

// parse reads a cluster as rule shows it.
func parse(t *testing.T, cluster string, voters int) Situation {
	s := Situation{Voters: voters, ReplaceAfter: 10 * time.Minute, ReplaceSooner: true}
	role := Voter
	for _, found := range written.FindAllStringSubmatch(cluster, -1) {
		if found[0] == "/" {
			role--
			continue
		}
		v := Server{ID: found[1], Name: found[1], Zone: found[2], Address: found[1], Role: role, Counts: true, Has: 1}
		if role != None {
			v.Configured = v.Address
		}
		for _, is := range strings.Split(found[3], ", ") {
			what, value, _ := strings.Cut(is, " ")
			d, _ := time.ParseDuration(value)
			switch what {
			case "":
			case "away":
				v.Away = d
			case "behind":
				v.Counts, v.Behind = false, d
			case "stuck":
				v.Counts, v.Stuck = false, true
			case "awaited":
				v.Awaited = d
			case "running":
				v.Running = true
			case "lacks":
				v.Has = 0
			case "settling":
				s.Settling = true
			case "at":
				v.Address = value
			case "lost":
				v.Lost = true
			case "leaving":
				v.Leaving = true
			case "forwarder":
				v.Forwarder = true
			case "handed":
				s.HandedOver = true
			default:
				t.Fatalf("%s: what is %q?", cluster, is)
			}
		}
		s.Servers = append(s.Servers, v)
	}
	s.Leader = s.Servers[0].ID
	return s
}

func TestOutlook(t *testing.T) {
	const alone = "the cluster stops if n1 fails: it is to have 1 voter, and a standby cannot take over without a majority; "
	for _, c := range []struct {
		cluster string
		voters  int
		lines   []string
	}{
		{"n1 n2 n3 / n4", 3, nil},
		{"n1 n2 n3(away 9s) / n4", 3, nil},
		{"n1 n2 n3(away 4m10s) / n6", 3, []string{"n3 has been gone for at least 4m; n6 takes its place in 6m"}},
		{"n1 n2 n3(away 9m50s) / n6", 3, []string{"n3 has been gone for at least 9m; n6 takes its place in 10s"}},
		{"n1 n2 n3(away 12m) / / n6(behind)", 3, []string{"n3 has been gone for at least 12m; n6 takes its place when it has caught up"}},
		{"n1 n2 n3(away 10s, awaited 5s) / n6(away 20s, running)", 3, []string{"n3 has been gone for at least 10s; n6 takes its place"}},
		{"n1 n2 n3(away 40s)", 3, []string{"n3 has been gone for at least 40s, and no other agent could take its place"}},
		{"n1 n2 n3(away 10m)", 3, []string{"n3 has been gone for at least 10m, and no other agent can take its place; start another one"}},
		{"n1 n2 n3(lost, away 5s) / n4", 3, []string{"n3 is permanently lost; n4 takes its place"}},
		{"n1 n2(leaving) n3 / n4", 3, []string{"n2 is being drained; n4 takes its place"}},
		{"n1 n2(forwarder) n3 / n4", 3, []string{"n2 may not vote any more (--role forwarder); n4 takes its place"}},
		{"n1 n2(leaving) n3", 3, []string{"n2 is being drained, and no other agent can take its place; start another one"}},
		{"n1 n2 n3", 1, []string{"n2 loses its vote: the target is 1 voter", "n3 loses its vote: the target is 1 voter"}},
		{"n1 / n2 / n3(behind)", 3, []string{"n2 becomes a voter", "n3 becomes a voter when it has caught up"}},
		{"n1 n2 / n4", 3, []string{"n4 becomes a voter"}},
		{"n1 / n2(away 99h)", 1, nil},
		{"n1 / n2", 3, []string{"two hosts tolerate no failure; a small third one would help, but not one with --role forwarder"}},
		{"n1 n2", 3, []string{"two hosts tolerate no failure; a small third one would help, but not one with --role forwarder"}},
		{"n1 n2 n3 / n4", 5, []string{"there are agents for 4 of 5 voters; start more without --role forwarder, or lower the number with raftlock admin voters"}},
		{"n1@a n2@a n3@b / n4@c", 3, []string{"n2 is in a zone with too many voters; n4 takes its place"}},
		{"n1@a n2@a n3@b", 3, []string{"the cluster stops if zone a fails; an agent in a new zone would help"}},
		{"n1@a n2@a n3@a", 3, nil},
		{"n1", 1, nil},
		{"n1 / n2 n3", 1, []string{alone + "run raftlock admin voters 3"}},
		{"n1 / n2", 1, []string{alone + "add a third host that may vote, and run raftlock admin voters 3"}},
		{"n1 / n2 n3(away 20s)", 1, []string{alone + "add a third host that may vote, and run raftlock admin voters 3"}},
	} {
		t.Run(c.cluster, func(t *testing.T) {
			if lines := Outlook(parse(t, c.cluster, c.voters)).Sentences(); !slices.Equal(lines, c.lines) {
				t.Errorf("got %q, want %q", lines, c.lines)
			}
		})
	}
}
