package consensus

// This file decides whether a pre-vote or a vote counts. It reads no clock, asks nobody and stores nothing:
// election.go gathers the facts, and applies the verdict. With facts that were not gathered, nothing counts.
//
// Tests: the tables in election_test.go, and TestVerdictsGiveTheirReasons.

// verdict says whether a pre-vote or a vote counts, and why.
type verdict string

const (
	countsVerified   verdict = "the log is verified"
	countsUnverified verdict = "a log is unverified, and no newer log was found, or the wait for one is over"

	notRequested    verdict = "the candidate has just stepped down, or is closing"
	noReply         verdict = "the request has failed"
	voterRefuses    verdict = "the voter has refused"
	voterUnknown    verdict = "the voter has not said whether its log is verified"
	voterElecting   verdict = "the voter is in another election"
	voterWaits      verdict = "the unverified voter waits for a newer log, or for a majority"
	searchWaits     verdict = "for the unverified voter, the candidate waits for a newer log, or for a majority"
	ownLogUnknown   verdict = "the candidate is starting"
	candidateWaits  verdict = "the unverified candidate waits for a newer log, or for a majority"
	needsUnusedTerm verdict = "a majority with an unverified log needs a term that was never used"
	needsVerified   verdict = "the term may have been used, so only verified votes count"
)

func (v verdict) counts() bool { return v == countsVerified || v == countsUnverified }

// reply is what became of Raft's request.
type reply int

const (
	replyNotRequested reply = iota
	replyFailed
	replyRefused
	// replyStale is a pre-vote that was refused only because the voter has missed a promotion (stalevoter.go).
	replyStale
	replyGranted
)

func (r reply) agrees() bool { return r == replyGranted || r == replyStale }

// judgeVoter has the rules that pre-votes and votes share. status is what the voter says of its log.
func judgeVoter(r reply, status LogStatus) verdict {
	switch {
	case r == replyFailed:
		return noReply
	case r == replyRefused:
		return voterRefuses
	case !r.agrees():
		return notRequested
	case status == LogVerified:
		return countsVerified
	case status == LogBestKnown:
		return countsUnverified
	case status == LogSuspect:
		return voterWaits
	}
	return voterUnknown
}

// preVoteFacts is what a candidate knows about one pre-vote.
type preVoteFacts struct {
	reply reply
	// voter and electing are the voter's answer to the question whether its vote counts.
	voter    LogStatus
	electing bool
	// search is the candidate's own search for a newer log, on behalf of an unverified voter. That voter may not
	// know how far away the new members are.
	search searchResult
	// own is the status of the candidate's log.
	own LogStatus
}

// searchResult is the result of a candidate's search for a newer log.
type searchResult int

const (
	searchNotMade searchResult = iota
	searchMustWait
	searchFoundNone
	// searchLeftToOwn means that the candidate is unverified too, so preVoteFacts.own has the result.
	searchLeftToOwn
)

// ofVoter judges the pre-vote as far as the voter is concerned.
func (f preVoteFacts) ofVoter() verdict {
	v := judgeVoter(f.reply, f.voter)
	switch {
	case v.counts() && f.electing:
		return voterElecting
	case v == countsUnverified && f.search != searchFoundNone && f.search != searchLeftToOwn:
		return searchWaits
	}
	return v
}

// verdict judges the pre-vote. The library counts the candidate's own without asking, so a candidate that must
// not vote for itself counts nobody else's.
func (f preVoteFacts) verdict() verdict {
	v := f.ofVoter()
	switch {
	case !v.counts() || f.own == LogVerified:
		return v
	case f.own == LogBestKnown:
		return countsUnverified
	case f.own == LogSuspect:
		return candidateWaits
	}
	return ownLogUnknown
}

// tally has the pre-votes of one ballot that have counted, however long the ballot takes.
type tally struct{ verified, unverified int }

// add returns the tally with one more pre-vote that counts, and the last word on that pre-vote. If the candidate
// would win with an unverified log, it has to start over in a term that was never used (newterm.go).
func (t tally) add(v verdict, majority int, termUnused bool) (tally, verdict) {
	if v == countsVerified {
		t.verified++
	} else {
		t.unverified++
	}
	wins := 1+t.verified+t.unverified >= majority // with the candidate's own
	if wins && t.unverified > 0 && !termUnused {
		return t, needsUnusedTerm
	}
	return t, v
}

// voteFacts is what a candidate knows about one vote.
type voteFacts struct {
	reply reply
	// voter is the voter's answer to the question whether its vote counts.
	voter LogStatus
	start electionStart
	// termUnused is true if the election's term was never used before (newterm.go).
	termUnused bool
}

// electionStart is how an election began.
type electionStart int

const (
	// startEarly is an election without a pre-vote, after the leader was lost (deadleader.go, nonvoter.go).
	startEarly electionStart = iota
	startPreVote
	// startHandOver is a leadership transfer.
	startHandOver
)

// verdict judges the vote. An unverified voter may have voted in this term before, and forgotten that. So its vote
// counts only after a pre-vote for an unused term, or if the leader of the term before has handed over.
func (f voteFacts) verdict() verdict {
	v := judgeVoter(f.reply, f.voter)
	firstInTerm := f.start == startHandOver || f.start == startPreVote && f.termUnused
	if v == countsUnverified && !firstInTerm {
		return needsVerified
	}
	return v
}
