//go:build kubernetes

package kubernetes

// How a cluster begins on the other paths than that of TestPage.

import (
	"strings"
	"testing"
	"time"
)

// livenessVerdict is longer than the liveness probe needs to restart a container that fails it from the start.
const livenessVerdict = 2 * time.Minute

// Voters wait for as long as nobody founds the cluster. In a trial, they found it themselves.
func TestWaitingVoters(t *testing.T) {
	s := newSite(t, "test-waiting")
	s.installWaiting("voters: 3")
	s.awaitRunning()
	time.Sleep(livenessVerdict)
	const states = "k get pods -o 'jsonpath={..restartCount} {..containerStatuses[0].ready}'"
	if got, want := s.sh(states), "0 0 0 false false false"; got != want {
		t.Errorf("the pods' restarts and readiness are %q, want %q", got, want)
	}
	s.refuses("agent raftlock-0 status", "raftlock admin init")

	// Any first voter takes the command, and only once.
	s.sh("agent raftlock-2 admin init --yes")
	s.follow("kubernetes.md", "Check that it works")
	s.refuses("agent raftlock-0 admin init --yes", "exit code 1")

	first := s.status().ClusterID
	s.sh(loseEveryVolume)
	s.awaitRunning()
	s.editValues("trial: true")
	s.sh("helm upgrade raftlock deploy/helm/raftlock -n $NS -f " + valuesFile + "; k delete pods " + voters)
	s.awaitReady(3)
	if now := s.status().ClusterID; now == first || now == "" {
		t.Errorf("the cluster is %q, want another than %q", now, first)
	}
}

// Argo CD renders the chart, and applies the result at every sync.
func TestRenderedChart(t *testing.T) {
	s := newSite(t, "test-rendered")
	const (
		page = "install-other.md"
		sync = "helm template raftlock deploy/helm/raftlock -n $NS -f " + valuesFile + " | k apply -f -"
	)
	printed := strings.Fields(s.follow(page, "Create the Secrets"))
	pin := printed[len(printed)-1]
	s.writeValues("shop", "test-rendered-shop")
	s.editValues(s.steps(page, "Sync the chart", "<PIN>", pin)[0] + "voters: 3\nnodes: null")
	s.sh(sync)
	s.found()
	cluster := s.status().ClusterID

	s.editValues("podAnnotations: {synced: twice}")
	s.sh(sync + "; k rollout status statefulset raftlock --timeout 5m")
	s.wantJoinOnly()
	if now := s.status().ClusterID; now != cluster {
		t.Errorf("after the second sync, the cluster is %q, want %q", now, cluster)
	}
}

// The manifests wait for the command even without a kustomization.
func TestManifestsAsReleased(t *testing.T) {
	s := newSite(t, "test-defaults")
	s.sh(`kubectl create namespace $NS
		raftlock-sidecar key new | k create secret generic raftlock --from-file raftlock.key=/dev/stdin
		k apply -f deploy/kubernetes/voters.yaml`)
	s.found()
	s.firstLock("raftlock-0")
}

// emptyNode is a pod that empties the node agents' directory on the node NODE.
const emptyNode = `
apiVersion: v1
kind: Pod
metadata: {name: empty-NODE}
spec:
  nodeName: NODE
  restartPolicy: Never
  containers:
    - name: empty
      image: raftlock-worker
      imagePullPolicy: IfNotPresent
      command: [sh, -c, "rm -r /data/*"]
      securityContext: {runAsUser: 0}
      volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, hostPath: {path: /var/lib/raftlock-node-again}}]
`

// Node agents remember a cluster that was uninstalled, until their directories are emptied.
func TestNodesRememberAnUninstalledCluster(t *testing.T) {
	s := newSiteOnNodes(t, "test-again", usualNodes)
	const (
		values    = "{voters: 3, nodeAgents: {enabled: true, suffix: -again}}"
		uninstall = "helm uninstall raftlock -n $NS; k delete pods --all; k delete pvc --all"
		agents    = "k rollout status daemonset raftlock-node --timeout 5m"
	)
	s.installWithValues(values)
	s.sh(agents + "; " + uninstall)

	s.installWaiting(values)
	s.until("(agent raftlock-0 status || true) | grep 'no quorum'")
	s.refuses("agent raftlock-0 admin init --yes", "exit code 1")
	s.sh(uninstall)

	for _, node := range s.nodes() {
		s.write("empty.yaml", strings.ReplaceAll(emptyNode, "NODE", node))
		s.sh("k create -f empty.yaml; k wait pod/empty-" + node + " --for jsonpath={.status.phase}=Succeeded --timeout 2m")
	}
	s.installWithValues(values)
	s.sh(agents)
}
