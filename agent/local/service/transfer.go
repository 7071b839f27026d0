package service

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/errortext"
	"github.com/raftlock/raftlock/internal/finding"
)

// TransferLeader makes another voter the leader, and waits until this agent is connected to it.
func (d *Admin) TransferLeader(ctx context.Context, q *api.TransferLeaderRequest) (*api.TransferLeaderResponse, error) {
	ctx, cancel := Bounded(ctx)
	defer cancel()
	members, err := d.members(ctx)
	if err != nil {
		return nil, err
	}
	from, _, term, _ := d.s.a.LeaderLink()
	to, err := findVoter(members, q.Name)
	if err != nil {
		return nil, err
	}
	if to != "" && slices.ContainsFunc(d.s.cfg.Seen(), func(a Seen) bool { return a.ServerID == to && !a.Alive }) {
		return nil, notNow(q.Name + " does not answer, or is stopping; name another voter, or none")
	}
	now := from
	if to != from {
		// Log it first: the order can fail although it has caused an election.
		d.LogChange(ctx, slog.LevelInfo, "asking the leader to hand over", given("to", q.Name)...)
		refusal := d.order(ctx, &linkpb.Order{Order: &linkpb.Order_Transfer{Transfer: &linkpb.Transfer{To: to, Term: term}}})
		moved := func(*linkpb.MembersAnswer) bool {
			id, _, later, linked := d.s.a.LeaderLink()
			now = cmp.Or(id, from)
			return linked && (later > term || refusal != nil)
		}
		d.follow(ctx, moved)
		if now == from {
			return nil, cmp.Or(refusal, notNow("the leadership has not moved; raftlock status says who leads"))
		}
	}
	servers := byID(members.Servers)
	out := &api.TransferLeaderResponse{From: cmp.Or(servers[from].GetName(), from), To: cmp.Or(servers[now].GetName(), now), Slow: servers[now].GetSlow()}
	if to != "" && now != to {
		return nil, notNow(fmt.Sprintf("%s has won the election instead of %s; try again", out.To, q.Name))
	}
	preferred := slices.IndexFunc(members.Servers, func(m *linkpb.RaftServer) bool { return m.Voter && m.PreferLeader && !m.Leaving })
	if preferred >= 0 && !servers[now].GetPreferLeader() {
		out.Preferred = members.Servers[preferred].Name
	}
	return out, nil
}

// findVoter returns the server id of the voter with this name or id. For "" it returns "".
func findVoter(members *linkpb.MembersAnswer, name string) (id string, err error) {
	voters := slices.DeleteFunc(slices.Clone(members.Servers), func(m *linkpb.RaftServer) bool { return !m.Voter })
	if name == "" {
		if len(voters) < 2 {
			return "", notNow("there is only one voter; raftlock admin voters adds more")
		}
		return "", nil
	}
	var names []string
	for _, m := range voters {
		if (name == m.Name || isID(name, m.ServerId)) && (id == "" || !m.Silent) { // a wiped host's old server has its name too
			id = m.ServerId
		}
		names = append(names, finding.Called(m.Name, m.ServerId))
	}
	if id == "" {
		slices.Sort(names)
		return "", refused(api.Reason_REASON_NOT_FOUND, fmt.Sprintf("no voter is called %s; the voters are %s", errortext.Quote(name), strings.Join(names, ", ")))
	}
	return id, nil
}
