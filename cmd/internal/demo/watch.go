package demo

import (
	"context"
	"fmt"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	askEvery    = 200 * time.Millisecond
	askPatience = 3 * time.Second
)

// statusAnswer is the result of one status request.
type statusAnswer struct {
	agent  string
	err    error
	status raftlock.Status
}

// pollStatus polls one agent's status until ctx ends.
func pollStatus(ctx context.Context, a Agent, found chan<- statusAnswer) {
	client, err := raftlock.NewClient(raftlock.WithSocket(a.Socket))
	if err != nil {
		select {
		case found <- statusAnswer{agent: a.Name, err: err}:
		case <-ctx.Done():
		}
		return
	}
	defer client.Close()
	tick := time.NewTicker(askEvery)
	defer tick.Stop()
	for {
		asking, cancel := context.WithTimeout(ctx, askPatience)
		status, err := client.Status(asking)
		cancel()
		select {
		case found <- statusAnswer{agent: a.Name, err: err, status: status}:
		case <-ctx.Done():
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// clusterState is the state of the cluster as the agents report it. It turns status
// changes into lines to print.
type clusterState struct {
	want       int // the number of agents
	serving    map[string]bool
	role       map[string]string
	quorum     map[string]bool
	leader     string
	term       uint64
	ready      bool
	quorumLost bool // no agent that answers has a quorum
}

func newClusterState(want int) *clusterState {
	return &clusterState{want: want, serving: map[string]bool{}, role: map[string]string{}, quorum: map[string]bool{}}
}

// update adds the result of one status request and returns the lines to print.
func (p *clusterState) update(s statusAnswer) (lines []string) {
	say := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if s.err != nil {
		if p.serving[s.agent] {
			say("%s answers no more", s.agent)
		}
		delete(p.serving, s.agent)
		delete(p.quorum, s.agent)
		return append(lines, p.checkQuorum()...)
	}
	if !p.serving[s.agent] {
		p.serving[s.agent] = true
		say("%s serves (%d of %d)", s.agent, len(p.serving), p.want)
	}
	p.quorum[s.agent] = s.status.HasQuorum
	for _, n := range s.status.Nodes {
		if n.Name == s.agent && n.Role != "" && n.Role != "unknown" && n.Role != p.role[n.Name] {
			if p.ready {
				say("%s is a %s now", n.Name, n.Role)
			}
			p.role[n.Name] = n.Role
		}
	}
	if l := s.status.LeaderName; l != "" && s.status.Term >= p.term && (l != p.leader || s.status.Term > p.term) {
		if s.status.HasQuorum {
			p.leader, p.term = l, s.status.Term
			say("%s leads (term %d)", l, p.term)
		}
	}
	return append(lines, p.checkQuorum()...)
}

// forget drops the last reported status of a killed agent.
func (p *clusterState) forget(agent string) {
	delete(p.serving, agent)
	delete(p.quorum, agent)
}

// checkQuorum notes when the whole cluster is ready. After that, it returns a line when
// the quorum is lost, and another when it is back.
func (p *clusterState) checkQuorum() (lines []string) {
	quorums := 0
	for _, has := range p.quorum {
		if has {
			quorums++
		}
	}
	if !p.ready {
		p.ready = len(p.serving) == p.want && quorums == p.want
		return nil
	}
	switch cut := quorums == 0; {
	case cut && !p.quorumLost:
		lines = append(lines, "no leader: nobody gets a lock, and those that are held last until they expire")
	case !cut && p.quorumLost:
		lines = append(lines, "there is a leader again")
	}
	p.quorumLost = quorums == 0
	return lines
}
