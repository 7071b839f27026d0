package processes

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Of twelve agents in three zones, voters die for good, one after another, under load.
// Each time another agent must take the place of the dead voter, so that the cluster can
// bear the next death. Nobody may lose a lock or wait for longer than an election takes,
// and tokens must rise. With seven deaths, only five agents are left in the end.
func TestDeadVotersAreReplaced(t *testing.T) {
	needs.Long(t)
	parallel(t)
	p := plan{agents: 12, expect: 5}
	c := newCluster(t, p)
	for _, a := range c.agents {
		a.news = []string{"--zone", a.zone(), "--replace-after", "5s"}
	}
	c.form(p)
	// One agent in each zone has applications, and lives.
	var spared []*agent
	for _, a := range c.roles().others {
		if !slices.ContainsFunc(spared, func(b *agent) bool { return a.zone() == b.zone() }) {
			spared = append(spared, a)
		}
	}
	w := c.witnessed(spared)
	var took []time.Duration
	for n := range number(t, "RAFTLOCK_DEATHS", 2) {
		r := c.roles()
		victims := append([]*agent{r.leader}, r.voters...)
		if n%2 == 1 {
			slices.Reverse(victims)
		}
		victim := victims[slices.IndexFunc(victims, func(a *agent) bool { return !slices.Contains(spared, a) })]
		led := ""
		if victim == r.leader {
			led = ", the leader,"
		}
		killed := clock()
		victim.Kill()
		until(t, 2*formTime, victim.Name+" is replaced", func() error { return c.repaired(spared[0], 5) })
		took = append(took, clock()-killed)
		pause := w.check(fmt.Sprintf("when %s died", victim.Name))
		figure(t, "%s%s died: five living voters after %s; longest pause of an application's locks: %s",
			victim.Name, led, round(clock()-killed), round(pause))
	}
	w.leave()
	figure(t, "from a voter's death to five living voters: %s", spread(took))
}

// zone returns the zone in which the agent's host stands.
func (a *agent) zone() string { return string("abc"[a.index%3]) }

// repaired returns an error if the cluster does not have the given number of voters, all
// of them alive, or if they could be spread better over the zones.
func (c *cluster) repaired(at *agent, voters int) error {
	st, err := at.status()
	if err != nil {
		return err
	}
	if err := c.serves(st, voters); err != nil {
		return err
	}
	voting, living := map[string]int{}, map[string]int{}
	for _, a := range c.agents {
		if a.up() {
			living[a.zone()]++
		}
	}
	for _, node := range st.Nodes {
		if node.Role != "voter" {
			continue
		}
		a := c.agent(node.Name)
		if !node.Alive || !a.up() {
			return fmt.Errorf("%s votes and is dead", node.Name)
		}
		voting[a.zone()]++
	}
	// most is the highest number of voters in a zone if they are spread as well as possible.
	most := 0
	for room := 0; room < voters; {
		most++
		room = 0
		for _, n := range living {
			room += min(n, most)
		}
	}
	for zone, n := range voting {
		if n > most {
			return fmt.Errorf("zone %s has %d voters: %v", zone, n, voting)
		}
	}
	return nil
}
