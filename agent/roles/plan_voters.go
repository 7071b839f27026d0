package roles

import "slices"

// bestVoters returns the best set of voters that can be made of the present ones and the given
// standbys, and its score.
//
// It looks at the sets that differ from the present one by at most two servers: one replaced,
// or one or two more or fewer. Better sets beyond these are reached by several such changes.
// Two at once are needed because an even number of voters tolerates no more failures than the odd
// number below it: from three voters to five, the first step alone is no gain.
func (s Situation) bestVoters(standbys []Server) (best []Server, score []int) {
	now := s.with(Voter)
	all := slices.Concat(now, standbys)
	best, score = now, s.score(now, 0)
	set := make([]Server, 0, len(all))
	for i := range all {
		for j := i; j < len(all); j++ {
			set = set[:0] // the present voters, but i and j have changed sides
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

// score rates a set of voters that differs from the current one in changes servers. Scores are
// compared lexicographically, and higher is better.
func (s Situation) score(set []Server, changes int) []int {
	_, most := largestZone(set)
	withoutZone := min(0, len(set)-most-majority(len(set)))
	worthMoving := withoutZone
	if slices.ContainsFunc(s.Servers, func(v Server) bool { return v.Role == Voter && v.unfit() }) {
		worthMoving = 0
	}
	return []int{
		min(0, s.Voters-len(set)),   // no more voters than wanted
		spare(set, s.alive),         // as many as possible may fail
		-count(set, Server.hasToGo), // no voter that is lost, draining or a forwarder
		-count(set, s.overdue),      // nobody who keeps a starting agent waiting
		worthMoving,                 // a whole zone may fail
		-changes,                    // as few changes as possible
		count(set, Server.fit),      // the rest are tie-breakers
		withoutZone,
		count(set, s.leads),
	}
}

// spare returns how many more of the voters may fail before there is no majority. Voters for
// which counts returns false have failed already. If there is no majority now, the result is
// negative.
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
