package processes

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/internal/spans"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestCommandsContinueThePipelinesTrace(t *testing.T) {
	needs.Long(t)
	r := newReceiver(t)
	_, at := tracedCluster(t, r)
	const id, step = "0123456789abcdef0123456789abcdef", "0123456789abcdef"
	for kind, value := range map[string]string{
		"sampled":   "00-" + id + "-" + step + "-01",
		"unsampled": "00-" + id + "-" + step + "-00",
		"invalid":   "00-" + id + "-é\n-01",
	} {
		cli := func(args ...string) string {
			return at.leader.typesWith(t, []string{"TRACEPARENT=" + value}, args...).exits(0)
		}
		if got := cli("run", kind+"/run", "--", "printenv", "TRACEPARENT"); got != value+"\n" {
			t.Errorf("the command inherits %q, want %q", got, value)
		}
		cli("release", kind+"/plain", "--owner", "job", "--token", strings.TrimSpace(cli("acquire", kind+"/plain", "--owner", "job")))
		job := exec.CommandContext(t.Context(), "sleep", "600")
		must(t, job.Start())
		cli("hold", kind+"/hold", "--wait", "1m", "--ttl", "10m", "--pid", strconv.Itoa(job.Process.Pid))
		_, _ = job.Process.Kill(), job.Wait()
	}
	want := []string{"Acquire", "Acquire", "Release", "Release", "serve", "serve"}
	until(t, formTime, "every request is traced, and only the sampled ones below the step", func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		var below, alone []string
		for _, s := range spans.Trees(r.took) {
			name := strings.TrimPrefix(s.Name, "raftlock.v1.RaftLock/")
			if fmt.Sprintf("%x%x", s.TraceId, s.ParentSpanId) == id+step {
				below = append(below, name)
			} else if slices.Contains(want, name) {
				alone = append(alone, name)
			}
		}
		if slices.Sort(below); !slices.Equal(below, want) || len(alone) != 2*len(want) {
			return fmt.Errorf("below the step: %v; in traces of their own: %v", below, alone)
		}
		return nil
	})
}
