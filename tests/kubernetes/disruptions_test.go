//go:build kubernetes

package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// notCached is how soon after the pods run a lock must work. It proves that nobody has waited for
// the DNS cache, which takes 30 s, and leaves room for a busy machine.
const notCached = 20 * time.Second

func TestFirstLock(t *testing.T) {
	s := newSite(t, "test-first")
	start := time.Now()
	s.sh("helm install raftlock deploy/helm/raftlock -n $NS --create-namespace --set trial=true")
	locked := s.firstLock("raftlock-0")
	running := s.sincePodsRun(5, locked)
	t.Logf("the first lock came %s after helm install began, and %s after the pods ran", locked.Sub(start).Round(100*time.Millisecond), running)
	if running > notCached {
		t.Errorf("that is more than %s", notCached)
	}
	s.awaitReady(5)
	s.moveAllVoters() // no sidecar is there through which they could find each other
}

// moveAllVoters gives all voters new addresses at once, while DNS has the old ones cached.
func (s *site) moveAllVoters() {
	s.Helper()
	s.sh("k delete pods --wait=false " + voters)
	var pods []string // the new ones: an old one may take longer to end
	s.await(patience, func() error {
		if pods = strings.Fields(s.sh("k get pods " + voters + ` | awk '$3 == "Running" { print $1 }'`)); len(pods) < 3 {
			return fmt.Errorf("only %v run", pods)
		}
		return nil
	})
	locked := s.firstLock(pods[0])
	s.awaitReady(5)
	running := s.sincePodsRun(3, locked)
	s.Logf("all voters have moved: locks work %s after a majority runs", running)
	if running > notCached {
		s.Errorf("that is more than %s", notCached)
	}
}

func TestNewAddresses(t *testing.T) {
	s := newSite(t, "test-addresses")
	s.install()
	s.startWorkers(3, 30*time.Second) // no lease is renewed while Kubernetes makes the new pods
	s.moveAllVoters()
	s.noLockWasLost()
}

func TestRollingUpdate(t *testing.T) {
	s := newSite(t, "test-update")
	s.install()
	s.startWorkers(3, defaultTTL)
	s.sh("k rollout restart statefulset raftlock; k rollout status statefulset raftlock --timeout 5m")
	s.noLockWasLost()
}

// replacePod evicts a pod as soon as the budget allows it, and returns when it is gone.
func (s *site) replacePod(pod string, withVolume bool) {
	s.Helper()
	uid := s.sh("k get pod -o jsonpath={.metadata.uid} " + pod)
	if withVolume {
		s.sh("k delete pvc --wait=false data-" + pod)
	}
	s.until(evict(pod, false))
	s.until(fmt.Sprintf(`test "$(k get pod -o jsonpath={.metadata.uid} %s)" != %s`, pod, uid))
}

// As a drain of one node after the other does, this waits for nothing but the budget.
func TestEvictions(t *testing.T) {
	s := newSite(t, "test-evictions")
	s.install()
	s.startWorkers(3, defaultTTL)
	for _, withVolume := range []bool{false, true} {
		start := time.Now()
		for i := range 3 { // a majority
			pod := fmt.Sprint("raftlock-", i)
			s.until(evict(pod, true))
			s.must(s.hasVoters(5))
			s.replacePod(pod, withVolume)
		}
		s.awaitReady(5)
		t.Logf("three evictions took %s (new volumes: %t)", time.Since(start).Round(time.Second), withVolume)
	}
	s.must(s.hasVoters(5))
	s.noLockWasLost()
}

// Workers ignore SIGTERM. When the grace period ends, kubelet stops the sidecar first.
func TestKilledApplication(t *testing.T) {
	s := newSite(t, "test-killed")
	s.install()
	for range 3 {
		s.startWorkers(5, time.Hour)
		s.sh("k delete deployment worker --cascade=foreground")
		if held := s.sh("agent raftlock-0 ls"); strings.Contains(held, "own/") {
			t.Fatalf("the pods are gone, and their locks are not:\n%s", held)
		}
	}
}

func TestCrashingSidecar(t *testing.T) {
	s := newSite(t, "test-crashes")
	s.install()
	s.startWorkers(3, time.Minute) // the page says that this covers three crashes in a row
	pod := s.sh("k get pods -o jsonpath={.items[0].metadata.name} " + workers)
	signal := "k exec " + pod + ` -c app -- sh -c 'kill -%s $(pidof raftlock-sidecar)'`
	for range 3 {
		s.sh(fmt.Sprintf(signal, "KILL"))
		s.Logf("the longest pause between two grants so far: %s", s.checkWorkers(3))
	}

	// This sidecar cannot say goodbye.
	s.sh(fmt.Sprintf(signal, "STOP") + "; agent raftlock-0 members | grep " + pod + "; k delete pod " + pod)
	deleted := time.Now()
	s.until("members=$(agent raftlock-0 members); ! grep " + pod + " <<<$members")
	t.Logf("it left the members %s after its pod was gone", time.Since(deleted).Round(time.Second))
}
