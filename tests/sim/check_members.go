package sim

import (
	"fmt"
	"time"
)

// membersCheck checks the changes of Raft's members. No change may leave fewer voters that can
// answer than a majority: such a cluster would be unavailable. And every member must know all
// commands of the cluster's version.
type membersCheck struct{ calm *calm }

func (c membersCheck) name() string { return "members" }

// noticedWithin is how long a leader may take to notice that a voter does not answer.
const noticedWithin = 3 * time.Second

func (c membersCheck) see(at time.Duration, o any) string {
	switch o := o.(type) {
	case outdated:
		return fmt.Sprintf("the program of %s is too old for the cluster's version", o.member)
	case rearranged:
		if o.answer <= o.voters/2 && at-c.calm.since > noticedWithin {
			return fmt.Sprintf("%s changes the members (%s), and then only %d of %d voters can answer", o.leader, o.change, o.answer, o.voters)
		}
	}
	return ""
}
