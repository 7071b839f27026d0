package linkpb

import (
	"maps"
	"slices"
)

// A Domain is a machine or a zone: its voters fail together.
// A critical one only causes a warning. It changes neither health, readiness nor drains, so that a
// cluster on one node works. Machines move no vote, and tenants are not told of them.
type Domain struct {
	Name string
	// Voters is the number of its voters, and Others that of the rest, whether or not they run.
	Voters, Others int
	// Critical: the voters elsewhere that count are no majority, so its loss would stop the cluster.
	// It is false in a cluster of one voter, which nobody expects to survive a failure.
	Critical bool
}

// Crowded reports whether the domain would be critical even if all voters counted.
func (d Domain) Crowded() bool { return d.Critical && d.Voters >= d.Others }

// Machines returns the machines that have voters, sorted by name. Only a leader's answer has any. A
// voter that names no machine is taken to have one of its own, which is not listed.
func (a *MembersAnswer) Machines() []Domain { return a.domains((*RaftServer).GetMachine) }

// Zones is like Machines, for zones.
func (a *MembersAnswer) Zones() []Domain { return a.domains((*RaftServer).GetZone) }

func (a *MembersAnswer) domains(nameOf func(*RaftServer) string) []Domain {
	var all tally
	named := make(map[string]tally)
	for _, m := range a.GetServers() {
		if !m.Voter {
			continue
		}
		all = all.with(m)
		if name := nameOf(m); name != "" {
			named[name] = named[name].with(m)
		}
	}
	var out []Domain
	for _, name := range slices.Sorted(maps.Keys(named)) {
		here := named[name]
		out = append(out, Domain{
			Name: name, Voters: here.voters, Others: all.voters - here.voters,
			Critical: all.voters > 1 && here.answering > 0 && all.counted-here.counted <= all.voters/2,
		})
	}
	return out
}

// tally counts a group of voters.
type tally struct{ voters, answering, counted int }

func (t tally) with(voter *RaftServer) tally {
	t.voters++
	if !voter.Silent {
		t.answering++
	}
	if voter.Counts() {
		t.counted++
	}
	return t
}
