package roles

import "slices"

// bestVoters returns the best set of voters that can be made of the present ones and the given
// standbys, and its score.
//
// It tries only sets that differ from the current one by at most two servers; repeated calls
// reach the rest. One server is not enough, because an even number of voters adds no fault
// tolerance: going from three to four would look like no gain.
func (s Situation) bestVoters(standbys []Server) (best []Server, score []int) {
	now := s.with(Voter)
	all := slices.Concat(now, standbys)
	best, score = now, s.score(now, 0)
	set := make([]Server, 0, len(all))
	for i := range all {
		for j := i; j < len(all); j++ {
			set = set[:0] // the current voters, with the votes of servers i and j toggled
			for k, v := range all {
				if votes, changes := k < len(now), k == i || k == j; votes != changes {
					set = append(set, v)
				}
			}
			if x := s.score(set, min(j-i, 1)+1); slices.Compare(x, score) > 0 {
				best, score = slices.Clone(set), x
			}
		}
	}
	return best, score
}

// score rates a set of voters. changes is how many servers differ from the current set. Scores
// are compared lexicographically, and higher is better.
func (s Situation) score(set []Server, changes int) []int {
	_, most := largestZone(set)
	withoutZone := min(0, len(set)-most-majority(len(set)))
	worthMoving := withoutZone
	if slices.ContainsFunc(s.Servers, func(v Server) bool { return v.Role == Voter && v.unfit() }) {
		worthMoving = 0
	}
	return []int{
		min(0, s.Voters-len(set)),   // no more voters than wanted
		spare(set, s.alive),         // tolerate as many failures as possible
		-count(set, Server.hasToGo), // no voter that is lost, draining or a forwarder
		-count(set, s.overdue),      // no voter that delays a starting agent too long
		worthMoving,                 // survive the loss of a zone
		-changes,                    // as few changes as possible
		count(set, Server.fit),      // the rest are tie-breakers
		withoutZone,
		count(set, s.leads),
	}
}

// spare returns how many more voters may fail without losing the quorum, or a negative number if
// it is lost already. counts reports whether a voter is still up.
func spare(voters []Server, counts func(Server) bool) int {
	return count(voters, counts) - majority(len(voters))
}

// largestZone returns the zone with the most of these voters, and how many it has.
func largestZone(voters []Server) (zone string, most int) {
	in := map[string]int{}
	for _, v := range voters {
		if in[v.zone()]++; in[v.zone()] > most {
			zone, most = v.zone(), in[v.zone()]
		}
	}
	return zone, most
}

func majority(voters int) int { return voters/2 + 1 }
