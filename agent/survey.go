package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/errortext"
	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/link/linkpb"
)

const (
	// namedMax is how many agents one message lists.
	namedMax = 7
	// electionOverdue is how long a majority may need to elect a leader. Log verification can take 10 s of it, or more on slow disks.
	electionOverdue = 15 * time.Second
)

// Survey returns the named members for raftlock status, and adds blocked ports and sick hosts to
// members.Outlook. If no leader is reachable, Survey asks the voters directly, and sets Silent on
// any that do not answer. obstacle says why this host cannot get locks, if Reach does not explain
// it.
func (a *Agent) Survey(ctx context.Context, leader string) (members *linkpb.MembersAnswer, obstacle string) {
	members = a.Members(ctx, leader)
	if members == nil {
		members = &linkpb.MembersAnswer{}
	}
	var causes []string
	leaderless := a.ClusterID() != "" && a.Reach() != api.Reason_REASON_OK
	if leaderless {
		causes, obstacle = a.surveyWithoutLeader(ctx, members, leader != "")
	} else {
		causes, obstacle = append(a.detourOutlook(), a.blockedPorts(members)...), a.diskObstacle(members, a.router.Leader().ServerID)
	}
	if a.addressLost() {
		causes = nil // they would blame the firewall for what Doing explains
	} else if outer := a.cfg.Addressing.Outer; outer != "" && a.seemsUnreachable(members) {
		causes = slices.Insert(causes, 0, outer)
	}
	for _, m := range members.Servers {
		m.Name = a.nameOfMember(m)
		if m.Stalled = m.Stalled || m.ServerId == a.ServerID() && a.vitals.DiskHangs(); m.Stalled {
			causes = append(causes, "the disk of "+m.Name+" hangs")
		}
		if leaderless && m.ServerId == a.ServerID() && !m.Stalled && !m.Slow { // only a leader sets Slow
			if delay := a.vitals.DiskDelay(); delay > linkpb.WriteMax {
				causes = append(causes, slowDisk(m.Name, delay))
			}
		}
		if m.Voter && !m.Counts() && !m.Silent && !m.Stalled { // those two show as missing
			causes = append(causes, m.Name+" does not count: "+m.WhyNotCounted())
		}
		causes = append(causes, ailments(m, members.StateBytes)...)
	}
	members.TenantProblems = a.tenantProblems(members)
	for _, p := range members.TenantProblems {
		causes = append(causes, p.Text)
	}
	if problem := a.gossipProblem(); problem != "" && !slices.Contains(causes, problem) {
		causes = append(causes, problem)
	}
	if ca := textOf(a.cfg.ExpiringCA); ca != "" {
		causes = append(causes, strings.ToValidUTF8(ca, "?"))
	}
	members.Outlook = append(causes, members.Outlook...)
	if advice := a.cfg.Bootstrap.ExpectWarning(int(members.Voters)); advice != "" {
		members.Warnings = append(members.Warnings, advice)
	}
	return members, obstacle
}

func slowDisk(name string, delay time.Duration) string {
	return fmt.Sprintf("the disk of %s is slow: a write takes %v", name, delay.Round(time.Millisecond))
}

// ailments says what is wrong with the host of a member that answers.
func ailments(m *linkpb.RaftServer, stateBytes uint64) (causes []string) {
	v := m.Vitals
	disk, cpu := time.Duration(v.GetDiskDelayNanos()).Round(time.Millisecond), time.Duration(v.GetCpuDelayNanos()).Round(time.Millisecond)
	switch {
	case !m.Slow || m.Stalled:
	case disk > 2*cpu: // waiting for a CPU prolongs a write too
		causes = append(causes, slowDisk(m.Name, disk))
	default:
		causes = append(causes, fmt.Sprintf("%s is short of CPU time: its agent waits %v for a CPU", m.Name, cpu))
	}
	switch {
	case v.GetDiskFault() != "":
		causes = append(causes, fmt.Sprintf("the disk of %s refuses writes: %s", m.Name, v.DiskFault))
	case v != nil && health.IsLow(stateBytes, v.StateMaxBytes):
		causes = append(causes, fmt.Sprintf("the disk of %s is nearly full: it has room for %s of locks and sessions, and they take %s",
			m.Name, typed.Size(*v.StateMaxBytes), typed.Size(stateBytes)))
	}
	return causes
}

// blockedPorts describes the members that answer either the leader or gossip, but not both.
func (a *Agent) blockedPorts(members *linkpb.MembersAnswer) (causes []string) {
	for _, m := range members.Servers {
		newest := membership.Addresses(a.cfg.Gossip, m.ServerId, m.Address)[0]
		switch name := a.nameOfMember(m); {
		case m.Slow: // that explains why it misses answers
		case m.ServerId == a.ServerID() && a.router.Leader().Relay != "": // so does detourOutlook
		case m.Silent && m.ServerId == a.ServerID() && a.cfg.Addressing.Loopback != "":
			causes = append(causes, a.cfg.Addressing.Loopback)
		case m.Silent && isLoopback(newest) && !isLoopback(a.cfg.Address):
			causes = append(causes, onLoopback(name, newest))
		case !a.aliveInGossip(m.ServerId):
			// Software is set only if the list came from the leader. gossipProblem covers the leader itself.
			if m.Software != "" && m.ServerId != a.router.Leader().ServerID && !m.Silent && !m.Unlinked {
				causes = append(causes, name+" answers the leader, but gossip does not hear it"+checkGossipPort)
			}
		case m.Silent:
			causes = append(causes, fmt.Sprintf("the leader gets no answer from %s at %s%s", name, m.Address, checkAddress))
		case m.Unlinked:
			causes = append(causes, name+" answers the leader, but has no connection to it"+checkPeerPort)
		}
	}
	return causes
}

// This advice is for a host that answers at only one of its ports. A host that has just stopped
// or started looks the same for some seconds, and so does one that is too overloaded to report that.
const (
	checkPeerPort   = "; if this persists, check the firewall (TCP, the peer port) and the load on both hosts" + checkPath
	checkAddress    = "; if this persists, check that the agent still listens at that address, the firewall (TCP, the peer port) and the load on both hosts" + checkPath
	checkGossipPort = "; if this persists, check the firewall (UDP and TCP, the gossip port) and the load on both hosts" + checkPath
	checkPath       = ", and look for lost packets or a full link"
)

// surveyWithoutLeader is askVoters, except in the first seconds of a large cluster's failover. Then it asks only
// the router's informant, because the probes of thousands of hosts would delay the election.
func (a *Agent) surveyWithoutLeader(ctx context.Context, members *linkpb.MembersAnswer, linked bool) (causes []string, obstacle string) {
	informant, only := a.router.ChooseInformant()
	if !only {
		return a.askVoters(ctx, members, linked)
	}
	if len(members.Servers) == 0 {
		theirs, _ := a.askMembers(ctx, informant) // after an error, the status lists no members
		members.Servers = theirs.GetServers()
	}
	return nil, ""
}

// askVoters asks every possible voter who the leader is, and sets Silent on members that do not
// answer. It takes the member list from the newest log, because this agent's may be missing or out of date.
// A linked agent keeps its list, which has the leader's findings.
func (a *Agent) askVoters(ctx context.Context, members *linkpb.MembersAnswer, linked bool) (causes []string, obstacle string) {
	asking, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	addresses := a.router.Voters()
	question := &linkpb.Term{Election: true}
	answers := membership.Each(addresses, func(at string) *linkpb.Answer {
		r, _ := a.cfg.Network.Ask(asking, at, &linkpb.Question{From: a.cfg.Name, Question: &linkpb.Question_Term{Term: question}})
		return r // nil after an error
	})
	answered, newest := map[string]bool{a.ServerID(): true}, a.raft.AnswerTerm(ctx, question)
	newestLog, informed := logEndOf(newest), ""
	for i, r := range answers {
		if r.GetClusterId() != a.ClusterID() {
			continue
		}
		answered[r.ServerId] = true
		t := r.GetTerm()
		if !t.GetMember() {
			continue
		}
		if t.Term > newest.Term || t.Term == newest.Term && t.LeaderId != "" {
			newest = t
		}
		if logEndOf(t).Compare(newestLog) > 0 || informed == "" && len(members.Servers) == 0 {
			newestLog, informed = logEndOf(t), addresses[i]
		}
	}
	if informed != "" && (!linked || len(members.Servers) == 0) {
		if theirs, _ := a.askMembers(ctx, informed); len(theirs.GetServers()) > 0 { // otherwise the list stays as it is
			members.Servers = theirs.Servers
		}
	}
	for _, m := range members.Servers {
		m.Silent = !answered[m.ServerId]
	}
	var blocked []membership.Member
	for _, m := range a.cfg.Gossip.Members() {
		if !m.Dead && m.ClusterID == a.ClusterID() && !answered[m.ServerID] && slices.Contains(addresses, m.Address) {
			blocked = append(blocked, m)
		}
	}
	if len(blocked) > 0 {
		cause := a.whyNoAnswer(blocked)
		if len(members.Servers) == 0 {
			return nil, cause // without a member list, no voter is known to be down
		}
		causes = append(causes, cause)
	}
	if id := newest.LeaderId; id != "" && !answered[id] {
		obstacle = fmt.Sprintf("cannot connect to the leader %s at %s", cmp.Or(a.nameOf(id), id), newest.LeaderAddress)
	} else if id == "" && a.Sessions().ReachAge() >= electionOverdue {
		obstacle = stuckElection(members.Servers)
		if len(members.Servers) == 0 && (newest.Member || informed != "") && newestLog == (consensus.LogEnd{}) {
			obstacle = "no voter that answers has a log: see docs/repair.md#if-the-cluster-never-had-a-leader"
		}
	}
	return causes, obstacle
}

// whyNoAnswer describes agents that gossip hears, but that this agent cannot ask. It suspects a firewall only for
// those that have not failed authentication.
func (a *Agent) whyNoAnswer(agents []membership.Member) string {
	var refused, silent, causes []string
	reason := ""
	for _, m := range agents {
		who, problem := m.Name+" at "+m.Address, ""
		if a.cfg.Addressing.DialProblem != nil {
			problem = a.cfg.Addressing.DialProblem(m.Address)
		}
		if problem == "" {
			silent = append(silent, who)
		} else {
			refused, reason = append(refused, who), cmp.Or(reason, problem)
		}
	}
	if len(refused) > 0 {
		cause := errortext.ForeignTarget + refused[0] + ": " + reason
		if len(refused) > 1 {
			cause += fmt.Sprintf(" (and %d more)", len(refused)-1)
		}
		causes = append(causes, cause)
	}
	if len(silent) > 0 {
		causes = append(causes, "this agent gets no answer from "+someOf(silent)+checkPeerPort)
	}
	return strings.Join(causes, "; ")
}

func logEndOf(t *linkpb.TermAnswer) consensus.LogEnd {
	return consensus.LogEnd{Term: t.GetLogEnd().GetTerm(), Index: t.GetLogEnd().GetIndex()}
}

// stuckElection describes a cluster that has long had no leader. It is empty unless most voters answer.
func stuckElection(servers []*linkpb.RaftServer) string {
	voters, answering := 0, 0
	for _, m := range servers {
		if !m.Voter {
			continue
		}
		voters++
		if !m.Silent {
			answering++
		}
	}
	if answering <= voters/2 {
		return ""
	}
	return fmt.Sprintf("%d of %d voters answer, but elect no leader: see docs/repair.md#if-a-majority-answers-but-elects-no-leader", answering, voters)
}

// diskObstacle names the agents whose hung disks keep the leader from granting locks. It is empty
// if the leader and a majority of voters can write.
func (a *Agent) diskObstacle(members *linkpb.MembersAnswer, leader string) string {
	var stalled []string
	voters, working := 0, 0
	for _, m := range members.GetServers() {
		switch {
		case !m.Voter:
			continue
		case m.Stalled && m.ServerId == leader:
			return "the disk of the leader " + a.nameOfMember(m) + " hangs"
		case m.Stalled:
			stalled = append(stalled, a.nameOfMember(m))
		case !m.Silent:
			working++
		}
		voters++
	}
	if len(stalled) == 0 || working > voters/2 {
		return ""
	}
	return "too few voters can write, because the disk hangs on " + someOf(stalled)
}

// gossipProblem says what keeps gossip from working. It is empty if no problem is known.
func (a *Agent) gossipProblem() string {
	symptom := a.gossipSymptom()
	if symptom == "" || a.addressLost() { // Doing reports a lost address
		return ""
	}
	return cmp.Or(a.loopbackProblem(), symptom)
}

// gossipSymptom says how gossip fails, on the assumption that a firewall is the cause.
func (a *Agent) gossipSymptom() string {
	if a.cfg.UDPProblem != nil {
		if problem := a.cfg.UDPProblem(); problem != "" {
			return problem
		}
	}
	if id := a.router.Leader().ServerID; id != "" && id != a.ServerID() && a.Reach() == api.Reason_REASON_OK && !a.aliveInGossip(id) {
		return "the leader " + cmp.Or(a.nameOf(id), id) + " answers, but gossip does not hear it" + checkGossipPort
	}
	return ""
}

// aliveInGossip reports whether gossip shows the agent of a Raft server as alive.
func (a *Agent) aliveInGossip(serverID string) bool {
	return slices.ContainsFunc(a.cfg.Gossip.Members(), func(m membership.Member) bool { return m.ServerID == serverID && !m.Dead })
}

// nameOfMember returns the name of a member's agent, or its server id if nobody knows the name.
func (a *Agent) nameOfMember(m *linkpb.RaftServer) string {
	if m.Name != "" {
		return m.Name
	}
	return cmp.Or(a.nameOf(m.ServerId), m.ServerId)
}

func someOf(names []string) string {
	if len(names) > namedMax {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namedMax], ", "), len(names)-namedMax)
	}
	return strings.Join(names, ", ")
}
