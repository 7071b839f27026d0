//go:build kubernetes

package kubernetes

// What tests do to the nodes of cluster.sh, and how they see where the voters run.

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// clusterState is the directory of the throw-away cluster. It is empty in any other cluster.
var clusterState = os.Getenv("RAFTLOCK_CLUSTER_STATE")

// usualNodes is how many nodes the throw-away cluster has between tests.
const usualNodes = 3

// newSiteOnNodes is newSite for a test that has the cluster to itself, with that many nodes.
func newSiteOnNodes(t *testing.T, namespace string, nodes int) *site {
	if clusterState == "" {
		needs.LeaveOut(t, "the cluster of cluster.sh, whose nodes may be drained and switched off")
	}
	cluster := &site{T: t}
	t.Cleanup(func() {
		cluster.setNodes(usualNodes)
		cluster.sh(`for node in $(kubectl get nodes -o name); do
			kubectl patch $node -p '{"metadata": {"labels": {"topology.kubernetes.io/zone": null}}, "spec": {"unschedulable": null, "taints": null}}'
		done`)
	})
	cluster.setNodes(nodes)
	return newSerialSite(t, namespace)
}

// power boots or crashes nodes.
func (s *site) power(verb string, nodes ...string) {
	s.Helper()
	if out, err := exec.Command("./cluster.sh", append([]string{verb, clusterState}, nodes...)...).CombinedOutput(); err != nil {
		s.Fatalf("%s %v: %v\n%s", verb, nodes, err, out)
	}
}

func (s *site) nodes() []string {
	s.Helper()
	return strings.Fields(s.sh("kubectl get nodes -o 'jsonpath={.items[*].metadata.name}'"))
}

// hasThreeNodes reports whether the cluster is large enough for nodes.noMajority.
func (s *site) hasThreeNodes() bool {
	s.Helper()
	return clusterState != "" || strings.Count(s.sh("kubectl get nodes -o custom-columns=:spec.taints"), "<none>") >= 3
}

// setNodes makes the first nodes run, and removes all others.
func (s *site) setNodes(count int) {
	s.Helper()
	var wanted []string
	for i := range count {
		wanted = append(wanted, fmt.Sprint("node", i+1))
	}
	for _, node := range s.nodes() {
		if !slices.Contains(wanted, node) {
			s.power("crash", node)
			s.sh("kubectl delete node " + node)
		}
	}
	s.power("boot", wanted...)
}

// A placement has the voters' pods by their node.
type placement map[string][]string

func (s *site) placement() placement {
	s.Helper()
	p := make(placement)
	for line := range strings.Lines(s.sh("k get pods --no-headers -o custom-columns=:spec.nodeName,:metadata.name " + voters)) {
		fields := strings.Fields(line)
		p[fields[0]] = append(p[fields[0]], fields[1])
	}
	return p
}

// nodes returns the nodes that have voters, the fullest first.
func (p placement) nodes() []string {
	nodes := slices.Sorted(maps.Keys(p))
	slices.SortStableFunc(nodes, func(a, b string) int { return len(p[b]) - len(p[a]) })
	return nodes
}

// survivor returns a voter that is on none of these nodes.
func (p placement) survivor(dead ...string) string {
	return p[slices.DeleteFunc(p.nodes(), func(node string) bool { return slices.Contains(dead, node) })[0]][0]
}

// wantNoMajority waits for all voters, and fails if a node has most of them.
func (s *site) wantNoMajority(count int) {
	s.Helper()
	s.awaitReady(count)
	if p := s.placement(); len(p[p.nodes()[0]]) > count/2 {
		s.Fatalf("one node has the majority: %v", p)
	}
}

// leadFrom makes a voter of that node the leader.
func (s *site) leadFrom(node string) {
	s.Helper()
	s.until("agent raftlock-0 status && agent raftlock-0 admin transfer-leader " + s.placement()[node][0])
	s.until("agent raftlock-0 status")
}
