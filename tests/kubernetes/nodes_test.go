//go:build kubernetes

package kubernetes

// These tests drain nodes and switch them off, so they run one at a time, before all others.

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// production is the layout in the values file of the manual.
const production = "nodes: {noMajority: true}"

// A layout is a row of the table in docs/kubernetes.md, with the fewest nodes that the row allows.
type layout struct {
	nodes, voters, mayDie int
	volumes, values       string
}

var layoutRow = regexp.MustCompile(`(?m)^\| (\d) [^|]*\| (\w+)[^|]* \| ([^|]*) \| (.*) \|$`)

func layouts(t *testing.T) (all []layout) {
	s := &site{T: t}
	table := s.section("kubernetes.md", "Choose a layout")
	for _, row := range layoutRow.FindAllStringSubmatch(table, -1) {
		nodes, err := strconv.Atoi(row[1])
		s.must(err)
		values := strings.NewReplacer("` and `", "\n", "`", "").Replace(row[3])
		l := layout{nodes: nodes, voters: 5, mayDie: 1, volumes: row[2], values: values}
		if strings.Contains(l.values, "voters: 3") {
			l.voters = 3
		}
		if strings.Contains(row[4], "any two nodes") {
			l.mayDie = 2
		}
		all = append(all, l)
	}
	if rows := strings.Count(table, "\n|") - 2; len(all) != rows {
		t.Fatalf("%d of the table's %d rows were understood", len(all), rows)
	}
	return all
}

func TestNodesOfEachLayout(t *testing.T) {
	for _, l := range layouts(t) {
		name := fmt.Sprint(l.nodes, "-", l.volumes)
		t.Run(name, func(t *testing.T) {
			s := newSiteOnNodes(t, "test-layout-"+name, l.nodes)
			if l.nodes == 1 {
				s.tryOneNode()
			} else {
				s.tryLayout(l)
			}
		})
	}
}

func (s *site) tryOneNode() {
	s.follow("kubernetes.md", "A trial")
	s.firstLock("raftlock-0")
	s.awaitWarning("node1")
	s.power("crash", "node1")
	start := time.Now()
	s.power("boot", "node1")
	s.Logf("the first lock came %s after the node was switched on again", s.firstLock("raftlock-0").Sub(start).Round(time.Second))
	s.awaitReady(5)

	// The value for production stalls a rollout here.
	s.saveValues()
	s.editValues(production)
	s.sh("helm upgrade raftlock deploy/helm/raftlock -n $NS -f " + valuesFile)
	s.until("k get pod raftlock-4 -o jsonpath={.status.conditions} | grep 'topology spread'")
	const others = "k get pod raftlock-{0..3} -o 'jsonpath={.items[*].metadata.uid}'"
	before := s.sh(others)
	s.changeValues("nodes: null")
	if s.sh(others) != before {
		s.Error("taking the value out has restarted other voters")
	}
	s.refuses("kubectl drain node1 --ignore-daemonsets --delete-emptydir-data --timeout 15s", "disruption budget")
}

func (s *site) tryLayout(l layout) {
	s.installForProduction(l.values + "\nstorage: {className: " + l.volumes + "}")
	s.wantNoMajority(l.voters)
	s.placeWorkers(s.nodes())
	for _, node := range s.nodes() {
		s.drain(node)
		s.wantNoMajority(l.voters)
	}
	s.Logf("while each node was drained, the longest pause between two grants was %s", s.checkWorkers(l.nodes))
	s.awaitNoWarning()

	// The fullest node stays dead. Where the nodes differ, each of the others dies and returns first.
	nodes := s.placement().nodes()
	if l.voters != l.nodes {
		for _, node := range nodes[1:] {
			s.surviveDeath(node)
			s.power("boot", node)
			s.until("agent raftlock-0 status")
			s.wantNoMajority(l.voters)
		}
	}
	dead := nodes[:l.mayDie]
	s.surviveDeath(dead...)

	before := s.placement()
	s.takeOutOfService("degraded", dead...)
	for i := range dead {
		s.power("boot", fmt.Sprint("node", l.nodes+1+i))
	}
	if l.volumes == "local" {
		for _, node := range dead {
			s.replaceVolumes(before[node]...)
		}
	}
	s.follow("dead-node.md", "Check that it works")
	s.wantNoMajority(l.voters)
	s.must(s.hasVoters(l.voters))
	s.checkWorkers(l.nodes - len(dead))
}

// With two nodes in one zone and one in another, the spread over zones draws three voters to one node.
func TestNodesInUnevenZones(t *testing.T) {
	s := newSiteOnNodes(t, "test-zones", 3)
	s.sh("kubectl label node node1 node2 topology.kubernetes.io/zone=a; kubectl label node node3 topology.kubernetes.io/zone=b")
	s.installForProduction(production)
	s.wantNoMajority(5)
	s.placeWorkers(s.nodes())
	for _, node := range []string{"node1", "node3"} {
		s.drain(node)
		s.wantNoMajority(5)
	}
	s.changeValues("zones: {required: true}")
	s.wantJoinOnly()
	s.wantNoMajority(5)
	if p := s.placement(); len(p["node3"]) != 2 {
		t.Errorf("the zones are not even: %v", p)
	}
	s.noLockWasLost()
}

// An install of the previous release has two of three voters on one node, with local volumes, and keeps its old values.
func TestNodesAfterAnUpgrade(t *testing.T) {
	s := newSiteOnNodes(t, "test-crowded", 3)
	s.sh("kubectl cordon node3")
	s.installPrevious("--set voters=3,storage.className=local")
	s.sh("kubectl uncordon node3")
	s.startWorkers(3, defaultTTL)
	s.upgrade("--reuse-values") // the new chart with the old image
	s.wantJoinOnly()
	s.must(s.hasVoters(3))
	s.upgrade("--reuse-values --set image.tag=0.18.0")
	before := s.placement()
	crowded := before.nodes()[0]
	s.awaitWarning(crowded)

	s.saveValues()
	s.editValues(production)
	change, wait, _ := strings.Cut(s.steps("kubernetes-operate.md", "Change the values")[0], "\n")
	s.sh(change)
	stuck := before[crowded][1] // a rollout begins with the last pod
	s.until("k get pod " + stuck + " -o jsonpath={.status.conditions} | grep 'topology spread'")
	s.replaceVolumes(stuck)
	s.sh(wait)
	s.wantJoinOnly()
	s.wantNoMajority(3)
	s.awaitNoWarning()
	s.noLockWasLost()
}

func TestNodesDieWithTheMajority(t *testing.T) {
	for _, volumes := range []string{"movable", "local"} {
		t.Run(volumes, func(t *testing.T) {
			s := newSiteOnNodes(t, "test-majority-"+volumes, 3)
			s.sh("kubectl cordon node3")
			s.install("--set storage.className=" + volumes)
			s.sh("kubectl uncordon node3")
			before, cluster := s.placement(), s.status().ClusterID
			dead := before.nodes()[0]
			live := before.survivor(dead)
			token := s.newToken()
			s.awaitWarning(dead)

			s.power("crash", dead)
			s.takeOutOfService("no quorum", dead)
			tainted := time.Now()
			if volumes == "local" {
				s.recoverAmong(before[before.nodes()[1]]...)
				s.replaceVolumes(before[dead]...)
			}
			t.Logf("the first lock came %s after the taint", s.firstLock(live).Sub(tainted).Round(time.Second))
			s.follow("dead-node.md", "Check that it works")
			s.must(s.hasVoters(5))
			s.wantTokenAbove(token)
			if now := s.status().ClusterID; volumes == "movable" && now != cluster {
				t.Errorf("the cluster %s became %s", cluster, now)
			}
			s.power("boot", dead)
			s.follow("dead-node.md", "The node is repaired", "<NODE>", dead)
			s.sh("agent raftlock-0 status")
		})
	}
}

// installForProduction follows the manual with these values for the layout, and a tenant for the workers.
func (s *site) installForProduction(values string) {
	s.Helper()
	tenant := s.namespace + "-shop"
	s.claim(tenant)
	s.sh("kubectl create namespace " + tenant)
	s.workersIn = []string{tenant}
	s.writeValues(production, values, "shop", tenant)
	s.follow("kubernetes.md", "Install the chart")
	s.found()
	s.awaitPolicy(tenant, "tenant")
}

func (s *site) upgrade(flags string) {
	s.Helper()
	s.sh("helm upgrade raftlock deploy/helm/raftlock -n $NS " + flags + "; k rollout status statefulset raftlock --timeout 5m")
}

// awaitWarning waits until a healthy cluster's status warns of that node, and names the cure.
func (s *site) awaitWarning(node string) {
	s.Helper()
	s.until("status=$(agent raftlock-0 status); grep 'stops if machine " + node + " fails' <<<$status; grep choose-a-layout <<<$status")
}

func (s *site) awaitNoWarning() {
	s.Helper()
	s.until("status=$(agent raftlock-0 status); ! grep 'stops if machine' <<<$status")
}

// drain drains a node while it has the leader. It uncordons the node only when the scheduler has
// judged every evicted voter, as after real maintenance.
func (s *site) drain(node string) {
	s.Helper()
	s.leadFrom(node)
	steps := s.steps("kubernetes-operate.md", "Drain a node", "<NODE>", node)
	s.sh(steps[0])
	s.until(`test $(k get pods ` + voters + ` -o jsonpath='{..conditions[?(@.type=="PodScheduled")].status}' | wc -w) = \
		$(k get statefulset raftlock -o jsonpath={.spec.replicas})`)
	s.sh(steps[1])
}

// surviveDeath crashes nodes, of which the first has the leader, and fails if a worker on another
// node loses a lock. The dead nodes have no worker, because its turn would last for a whole TTL.
func (s *site) surviveDeath(dead ...string) {
	s.Helper()
	others := slices.DeleteFunc(s.nodes(), func(node string) bool { return slices.Contains(dead, node) })
	s.leadFrom(dead[0])
	s.placeWorkers(others)
	p := s.placement()
	term := s.statusOf(p.survivor(dead...)).Term
	s.power("crash", dead...)
	time.Sleep(defaultTTL) // only then has every lease from before the crash been renewed or lost
	s.checkWorkers(len(others))
	s.Logf("%v died with the leader, of %v: the longest pause between two grants was %s, and the term rose by %d",
		dead, p, s.checkWorkers(len(others)), s.statusOf(p.survivor(dead...)).Term-term)
}

// takeOutOfService follows the steps for dead nodes up to the taint. The status must have that
// verdict, and lead to these steps.
func (s *site) takeOutOfService(verdict string, dead ...string) {
	s.Helper()
	s.sh("kubectl wait --for condition=Ready=Unknown --timeout 5m node " + strings.Join(dead, " "))
	look := s.steps("dead-node.md", "Find the dead node and its voters", "<LIVE_POD>", s.placement().survivor(dead...))[0]
	s.refuses(look, "(?s)NotReady.*"+verdict+`.*dead-node\.md`)
	for _, node := range dead {
		s.follow("dead-node.md", "Mark the node as out of service", "<NODE>", node)
	}
}

// recoverAmong starts a recovery in the first of these pods that has the newest copy of the locks.
func (s *site) recoverAmong(pods ...string) {
	s.Helper()
	var err error
	for _, pod := range pods {
		_, err = s.try(s.steps("dead-node.md", "Local volumes without a quorum: recover", "<LIVE_POD>", pod)[0])
		if err == nil || !strings.Contains(err.Error(), "newer copy") {
			break
		}
	}
	s.must(err)
}

func (s *site) replaceVolumes(pods ...string) {
	s.Helper()
	for _, pod := range pods {
		s.until("k get pod " + pod + " | grep Pending")
		s.follow("dead-node.md", "Local volumes: replace them", "<DEAD_POD>", pod)
	}
}
