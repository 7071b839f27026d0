//go:build kubernetes

package kubernetes

// The values file that the manual tells people to keep, and the installation with it.

import (
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/raftlock/raftlock/tests/released"
)

const valuesFile = "raftlock-values.yaml"

// writeValues writes the file of the manual. Pairs of strings say what to replace in it.
func (s *site) writeValues(pairs ...string) {
	s.Helper()
	s.write(valuesFile, s.steps("kubernetes.md", "Write a values file", pairs...)[0])
}

// installPrevious installs the chart and the image of the previous release, without a values file.
func (s *site) installPrevious(flags string) {
	s.Helper()
	r := released.Previous()
	chart, err := filepath.Abs(r.ChartFile("../.."))
	s.must(err)
	s.sh("helm install raftlock '" + chart + "' -n $NS --create-namespace --set image.tag=" + r.Version + " " + flags)
	s.found()
}

// saveValues writes the file for a release that was installed without one, as upgrade.md says.
func (s *site) saveValues() {
	s.Helper()
	s.sh("helm get values raftlock -n $NS -o yaml >" + valuesFile)
}

// editValues merges YAML into the file. A null deletes its key.
func (s *site) editValues(changes string) {
	s.Helper()
	var values, changed map[string]any
	s.must(yaml.Unmarshal([]byte(s.read(filepath.Join(s.dir, valuesFile))), &values))
	s.must(yaml.Unmarshal([]byte(changes), &changed))
	text, err := yaml.Marshal(merged(values, changed))
	s.must(err)
	s.write(valuesFile, string(text))
}

func merged(values, changes map[string]any) map[string]any {
	if values == nil {
		values = make(map[string]any)
	}
	for key, change := range changes {
		switch change := change.(type) {
		case nil:
			delete(values, key)
		case map[string]any:
			old, _ := values[key].(map[string]any)
			values[key] = merged(old, change)
		default:
			values[key] = change
		}
	}
	return values
}

// changeValues edits the file, applies it, and waits for the rollout.
func (s *site) changeValues(changes string) {
	s.Helper()
	s.editValues(changes)
	s.follow("kubernetes-operate.md", "Change the values")
}

// installWaiting installs the chart with the manual's file, without its layout and its tenant, and with these changes.
func (s *site) installWaiting(changes string) {
	s.Helper()
	s.writeValues()
	s.editValues("{nodes: null, tenants: null}")
	s.editValues(changes)
	s.follow("kubernetes.md", "Install the chart")
}

// installWithValues also founds the cluster.
func (s *site) installWithValues(changes string) {
	s.Helper()
	s.installWaiting(changes)
	s.found()
}

// awaitRunning waits until all voters' pods run, whether they are Ready or not.
func (s *site) awaitRunning() {
	s.Helper()
	s.until(`test $(k get pods ` + voters + ` --no-headers | grep -c Running) = $(k get statefulset raftlock -o jsonpath={.spec.replicas})`)
}

// found follows the manual from the pods' start to a healthy cluster.
func (s *site) found() {
	s.Helper()
	s.awaitRunning()
	s.answerYes(s.steps("kubernetes.md", "Found the cluster")[0])
	s.follow("kubernetes.md", "Check that it works")
	s.wantJoinOnly()
}

// answerYes runs a command that founds the cluster at a terminal, and answers its question.
func (s *site) answerYes(command string) {
	s.Helper()
	s.write("found.sh", command)
	if out := s.sh("script --quiet --return --command 'bash found.sh' /dev/null <<<yes"); !strings.Contains(out, "which has a leader") {
		s.Fatalf("%s: want a cluster that has a leader, got:\n%s", command, out)
	}
}

// wantJoinOnly fails unless every voter has the setting.
func (s *site) wantJoinOnly() {
	s.Helper()
	s.sh(`for i in $(seq 0 $(($(k get statefulset raftlock -o jsonpath={.spec.replicas}) - 1))); do
		k exec raftlock-$i -- raftlock-sidecar config show | grep '^join-only: true'
	done`)
}
