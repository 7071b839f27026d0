package agent

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/api/health"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/typed"
)

const (
	// namedMax is how many agents one message lists.
	namedMax = 7
	// electionOverdue is how long a majority may need to elect a leader. Log verification can take 10 s of it, or more on slow disks.
	electionOverdue = 15 * time.Second
)

// Survey returns the named members for raftlock status, and adds blocked ports and sick hosts to
// the leader's findings. If no leader is reachable, Survey asks the voters directly, and sets Silent on
// any that do not answer. obstacle says why this host cannot get locks, if Reach does not explain it.
func (a *Agent) Survey(ctx context.Context, leader string) (members *linkpb.MembersAnswer, obstacle *finding.Finding) {
	members = cmp.Or(a.Members(ctx, leader), &linkpb.MembersAnswer{})
	var causes finding.List
	host := a.hostFindings()
	leaderless := a.ClusterID() != "" && a.Reach() != api.Reason_REASON_OK
	if leaderless {
		causes, obstacle = a.surveyWithoutLeader(ctx, members, leader != "")
	} else {
		causes.Add(a.detourOutlook())
		causes, obstacle = append(causes, a.blockedPorts(members, host)...), a.diskObstacle(members, a.router.Leader().ServerID)
	}
	gossip := a.gossipProblem(host)
	if a.leaderReached() != "" && (len(causes) > 0 || gossip != nil) { // an old connection still carries the locks
		causes.Add(finding.CannotConnect.From(host))
	}
	silent := slices.ContainsFunc(members.Servers, func(m *linkpb.RaftServer) bool { return m.Silent && m.ServerId == a.ServerID() })
	if outer := finding.OuterAddress.From(host); outer != nil && (gossip != nil || silent) { // behind a NAT it is normal
		causes = slices.Insert(causes, 0, outer)
	}
	for _, m := range members.Servers {
		m.Name = a.nameOfMember(m)
		if m.Stalled = m.Stalled || m.ServerId == a.ServerID() && a.vitals.DiskHangs(); m.Stalled {
			causes.Add(finding.DiskHangs.New(finding.Values{"agent": m.Name}))
		}
		if leaderless && m.ServerId == a.ServerID() && !m.Stalled && !m.Slow { // only a leader sets Slow
			if delay := a.vitals.DiskDelay(); delay > linkpb.WriteMax {
				causes.Add(finding.DiskSlow.New(finding.Values{"agent": m.Name, "delay": delay.Round(time.Millisecond)}))
			}
		}
		if m.Voter && !m.Counts() && !m.Silent && !m.Stalled { // those two show as missing
			causes.Add(finding.NotCounted.New(finding.Values{"agent": m.Name, "reason": m.WhyNotCounted()}))
		}
		if leaderless && m.Voter && m.Silent {
			if lost := lostDisk(m, a.cfg.Gossip.Members(), members.Servers, a.ClusterID()); lost != nil {
				causes, m.Name = append(causes, lost), lost.Values["agent"] // an emptied host knows only the voter's id
			}
		}
		causes.Add(ailments(m, members.StateBytes)...)
	}
	causes.Add(a.tenantProblems(members)...)
	causes.Add(gossip, finding.CAExpires.From(host))
	if a.settling() {
		for i, f := range causes {
			causes[i] = finding.WithoutGuess(f)
		}
	}
	explained := finding.UnderWay.In(causes) || obstacle != nil || a.recovery.Doing() != nil
	if a.justStarted() && a.bootstrap.ClusterID() != "" && a.leaderReached() == "" && !explained {
		causes.Add(finding.UnderWay.New(nil))
	}
	causes.Add(members.GetFindings()...)
	causes.Add(a.cfg.Bootstrap.ExpectWarning(int(members.Voters)))
	members.Findings = causes
	return members, obstacle
}

// lostDisk finds the agent that runs in place of a silent voter, under a new server id. Like raftlock admin recover, it
// goes by the voter's address only if nobody knows its name.
func lostDisk(voter *linkpb.RaftServer, agents []membership.Member, servers []*linkpb.RaftServer, clusterID string) *finding.Finding {
	for _, m := range agents {
		inPlace := m.Name == voter.Name || voter.Name == voter.ServerId && m.Address == voter.Address
		votes := slices.ContainsFunc(servers, func(s *linkpb.RaftServer) bool { return s.Voter && s.ServerId == m.ServerID })
		if inPlace && !votes && !m.Dead && m.ClusterID == clusterID && m.ServerID != "" {
			return finding.DiskLost.New(finding.Values{"agent": m.Name})
		}
	}
	return nil
}

// ailments says what is wrong with the host of a member that answers.
func ailments(m *linkpb.RaftServer, stateBytes uint64) (causes finding.List) {
	v := m.Vitals
	disk, cpu := time.Duration(v.GetDiskDelayNanos()).Round(time.Millisecond), time.Duration(v.GetCpuDelayNanos()).Round(time.Millisecond)
	switch {
	case !m.Slow || m.Stalled:
	case disk > 2*cpu: // waiting for a CPU prolongs a write too
		causes.Add(finding.DiskSlow.New(finding.Values{"agent": m.Name, "delay": disk}))
	default:
		causes.Add(finding.ShortOfCPU.New(finding.Values{"agent": m.Name, "delay": cpu}))
	}
	if v.GetDiskFault() != "" {
		causes.Add(finding.DiskRefuses.New(finding.Values{"agent": m.Name, "error": v.DiskFault}))
	}
	if v != nil && health.IsLow(stateBytes, v.StateMaxBytes) {
		causes.Add(finding.DiskNearlyFull.New(finding.Values{"agent": m.Name, "room": typed.Size(*v.StateMaxBytes), "size": typed.Size(stateBytes)}))
	}
	return causes
}

// blockedPorts describes the members that answer either the leader or gossip, but not both.
func (a *Agent) blockedPorts(members *linkpb.MembersAnswer, host finding.List) (causes finding.List) {
	for _, m := range members.Servers {
		newest := membership.Addresses(a.cfg.Gossip, m.ServerId, m.Address)[0]
		switch name := a.nameOfMember(m); {
		case m.Slow: // that explains why it misses answers
		case m.ServerId == a.ServerID() && a.router.Leader().Relay != "": // so does detourOutlook
		case m.Silent && m.ServerId == a.ServerID() && finding.LoopbackBind.In(host):
			causes.Add(finding.LoopbackBind.From(host))
		case m.Silent && isLoopback(newest) && !isLoopback(a.cfg.Address):
			causes.Add(finding.LoopbackMember.New(finding.Values{"agent": name, "address": newest}))
		case !a.aliveInGossip(m.ServerId):
			// Software is set only if the list came from the leader. gossipProblem covers the leader itself.
			if m.Software != "" && m.ServerId != a.router.Leader().ServerID && !m.Silent && !m.Unlinked {
				causes.Add(finding.UnheardMember.New(finding.Values{"agent": name}))
			}
		case m.Silent:
			causes.Add(finding.SilentMember.New(finding.Values{"agent": name, "address": m.Address}))
		case m.Unlinked:
			causes.Add(finding.UnlinkedMember.New(finding.Values{"agent": name}))
		}
	}
	return causes
}

// surveyWithoutLeader is askVoters, except in the first seconds of a large cluster's failover. Then it asks only
// the router's informant, because the probes of thousands of hosts would delay the election.
func (a *Agent) surveyWithoutLeader(ctx context.Context, members *linkpb.MembersAnswer, linked bool) (causes finding.List, obstacle *finding.Finding) {
	informant, only := a.router.ChooseInformant()
	if !only {
		return a.askVoters(ctx, members, linked)
	}
	if len(members.Servers) == 0 {
		theirs, _ := a.askMembers(ctx, informant) // after an error, the status lists no members
		members.Servers = theirs.GetServers()
	}
	return nil, nil
}

// askVoters asks every possible voter who the leader is, and sets Silent on members that do not
// answer. It takes the member list from the newest log, because this agent's may be missing or out of date.
// A linked agent keeps its list, which has the leader's findings.
func (a *Agent) askVoters(ctx context.Context, members *linkpb.MembersAnswer, linked bool) (causes finding.List, obstacle *finding.Finding) {
	asking, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	addresses := a.router.Voters()
	question := &linkpb.Term{Election: true}
	type result struct {
		answer *linkpb.Answer // nil after an error
		err    error
	}
	results := membership.Each(addresses, func(at string) result {
		r, err := a.cfg.Network.Ask(asking, at, &linkpb.Question{From: a.cfg.Name, Question: &linkpb.Question_Term{Term: question}})
		return result{r, err}
	})
	failures := map[string]error{}                          // by address
	answered := map[string]string{a.ServerID(): a.cfg.Name} // names by server id
	newest := a.raft.AnswerTerm(ctx, question)
	newestLog, informed, awaits := logEndOf(newest), "", a.recovery.AwaitsLeases().GetText()
	for i, result := range results {
		r := result.answer
		failures[addresses[i]] = result.err
		if r.GetClusterId() == "" || r.ClusterId == a.ClusterID() { // a restored voter tells no id until its wait is over
			awaits = cmp.Or(awaits, r.GetTerm().GetAwaits())
		}
		if r.GetClusterId() != a.ClusterID() {
			continue
		}
		answered[r.ServerId] = r.Agent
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
		m.Name, m.Silent = cmp.Or(m.Name, answered[m.ServerId]), answered[m.ServerId] == ""
	}
	var blocked []membership.Member
	for _, m := range a.cfg.Gossip.Members() {
		if !m.Dead && m.ClusterID == a.ClusterID() && answered[m.ServerID] == "" && slices.Contains(addresses, m.Address) {
			blocked = append(blocked, m)
		}
	}
	causes = a.whyNoAnswer(blocked, failures, a.settling())
	if len(blocked) > 0 && len(members.Servers) == 0 { // without a member list, no voter is known to be down
		if awaits != "" { // that explains all but a refused key or certificate
			return nil, finding.Because(finding.VotersUnreachable.Worded(awaits), finding.ForeignTarget.From(causes))
		}
		return nil, finding.Because(finding.VotersUnreachable.New(nil), causes...)
	}
	if !finding.RecoveryWait.Is(a.recovery.Doing()) {
		causes.Add(finding.UnderWay.Worded(awaits))
	}
	if id := newest.LeaderId; id != "" && answered[id] == "" {
		name, at := finding.Called(a.nameOf(id), id), newest.LeaderAddress
		if obstacle = finding.LeaderUnreachable.New(finding.Values{"agent": name, "address": at}); failures[at] != nil {
			obstacle = finding.LeaderFails.New(finding.Values{"agent": name, "address": at, "error": link.Cause(failures[at])})
		}
	} else if id == "" && a.Sessions().ReachAge() < electionOverdue {
		causes.Add(election(finding.Electing, members.Servers))
	} else if id == "" {
		if obstacle = election(finding.ElectionStuck, members.Servers); a.settling() { // the time went by without a majority
			obstacle = election(finding.ElectionLate, members.Servers)
		}
		if len(members.Servers) == 0 && (newest.Member || informed != "") && newestLog == (consensus.LogEnd{}) {
			obstacle = finding.NoLog.New(nil)
		}
	}
	return causes, obstacle
}

// whyNoAnswer describes agents that gossip hears, but that this agent cannot ask, with one finding for each error. It
// suspects a firewall only after a timeout, and not while the cluster is settling. failures has the errors, by address.
func (a *Agent) whyNoAnswer(agents []membership.Member, failures map[string]error, settling bool) (causes finding.List) {
	var refused []string
	silent, rows := map[string][]string{}, map[string]*finding.Row{} // by the error's words
	for _, m := range agents {
		who, err := m.Name+" at "+m.Address, failures[m.Address]
		if a.cfg.DialProblem != nil && a.cfg.DialProblem(m.Address) != "" {
			refused = append(refused, who+": "+a.cfg.DialProblem(m.Address))
			continue
		}
		cause, row := "", finding.NoAnswerYet // it has answered, but not as an agent of this cluster
		if err != nil {
			cause, row = link.Cause(err), finding.NoAnswer
		}
		if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() && !settling {
			row = finding.NoAnswerInTime
		}
		silent[cause], rows[cause] = append(silent[cause], who), row
	}
	if len(refused) > 0 {
		causes.Add(finding.ForeignTarget.New(finding.Values{"failure": finding.FirstOf(refused)}))
	}
	for _, cause := range slices.Sorted(maps.Keys(silent)) {
		causes.Add(rows[cause].New(finding.Values{"agents": someOf(silent[cause]), "errors": cause}))
	}
	return causes
}

func logEndOf(t *linkpb.TermAnswer) consensus.LogEnd {
	return consensus.LogEnd{Term: t.GetLogEnd().GetTerm(), Index: t.GetLogEnd().GetIndex()}
}

// election describes a cluster without a leader in the words of row. It is nil unless most voters answer.
func election(row *finding.Row, servers []*linkpb.RaftServer) *finding.Finding {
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
		return nil
	}
	return row.New(finding.Values{"answering": answering, "voters": voters})
}

// diskObstacle names the agents whose hung disks keep the leader from granting locks. It is nil
// if the leader and a majority of voters can write.
func (a *Agent) diskObstacle(members *linkpb.MembersAnswer, leader string) *finding.Finding {
	var stalled []string
	voters, working := 0, 0
	for _, m := range members.GetServers() {
		switch {
		case !m.Voter:
			continue
		case m.Stalled && m.ServerId == leader:
			return finding.LeaderDiskHangs.New(finding.Values{"agent": a.nameOfMember(m)})
		case m.Stalled:
			stalled = append(stalled, a.nameOfMember(m))
		case !m.Silent:
			working++
		}
		voters++
	}
	if len(stalled) == 0 || working > voters/2 {
		return nil
	}
	return finding.TooFewDisks.New(finding.Values{"agents": someOf(stalled)})
}

// gossipProblem says what keeps gossip from working. It returns nil if gossip shows no symptom.
func (a *Agent) gossipProblem(host finding.List) *finding.Finding {
	symptom := finding.UDPNotSent.From(host)
	if id := a.leaderReached(); symptom == nil && id != "" && id != a.ServerID() && !a.aliveInGossip(id) {
		symptom = finding.UnheardLeader.New(finding.Values{"agent": finding.Called(a.nameOf(id), id)})
	}
	if symptom == nil {
		return nil
	}
	return cmp.Or(a.loopbackProblem(host), symptom)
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

func someOf(names []string) string { return finding.Some(names, namedMax) }
