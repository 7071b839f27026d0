// Package succession decides when a leader hands over, and to which voter.
//
// Each [Reason] is a row of one table, with its delay, its demands on a successor and its rule for
// retries. [Successors] ranks the voters that meet the demands, in the same order for every reason.
// [History] limits how often a server tries.
//
// The package reads no clock, sends nothing and starts no goroutine: package replica collects the
// facts and makes the transfer. No lock's safety depends on it, because the successor still has to
// win an election.
package succession

import "time"

// Reason says why a leader hands over.
type Reason int

// The reasons for a hand-over.
const (
	Stop        Reason = iota // the leader's agent is stopping
	Drain                     // it is being drained, or may no longer vote
	Order                     // transfer-leader without a name
	NamedOrder                // transfer-leader with a name
	Preference                // another voter has --prefer-leader
	Slow                      // the leader is much slower than a majority
	Full                      // its disk has no room, while a majority's disks have
	Unreadable                // it cannot read the snapshot that a follower needs
	Unreachable               // a firewall separates it from most voters
)

// Retry says when a reason may cause another transfer. Each one holds up commits.
type Retry int

// The rules for retries.
const (
	AtOnce      Retry = iota // at once, but no more often than there are voters
	OnRequest                // when the administrator asks again
	NextTerm                 // not in this term
	WithBackOff              // after a pause that doubles, also if the transfer succeeded
)

// Check says what the leader asks the successor just before the transfer.
type Check int

// The checks of a successor.
const (
	// HasApplied waits until it has applied the log, because a new leader grants nothing before that.
	// A voter that counts may still need long for the last burst of entries.
	HasApplied Check = iota
	// Answers only makes sure that it runs.
	Answers
	// Nothing is for voters that have just answered another question.
	Nothing
)

const (
	// ailingFor is how long a leader must be slow or full. If all hosts become so at once, their reports
	// agree well within that time.
	ailingFor = 10 * time.Second
	// PreferredAfter is how long a preferred voter must first meet the demands. Each election restarts
	// all leases, so a flapping host must not cause one at each return. It outlasts any back-off.
	PreferredAfter = backOffMax
)

var rules = [...]struct {
	text    string
	delay   time.Duration // how long the reason must last; see History.Due
	demands []demand
	check   Check
	retry   Retry
}{
	Stop:        {"this agent is stopping", 0, []demand{answers}, Answers, AtOnce},
	Drain:       {"this agent is being drained, or may no longer vote", 0, []demand{stays, counts}, HasApplied, NextTerm},
	Order:       {"an administrator asked for it", 0, []demand{counts}, HasApplied, AtOnce},
	NamedOrder:  {"an administrator asked for it", 0, []demand{stays, counts}, HasApplied, OnRequest},
	Preference:  {"that voter has --prefer-leader", PreferredAfter, []demand{preferred, stays, counts, notSlow, connects}, HasApplied, NextTerm},
	Slow:        {"this host's disk or CPU is slow", ailingFor, []demand{faster, stays, counts, notSlow}, HasApplied, WithBackOff},
	Full:        {"this host's disk is nearly full, or refuses writes", ailingFor, []demand{reports, stays, counts, notSlow}, HasApplied, WithBackOff},
	Unreadable:  {"this host cannot read the snapshot that a follower needs", ailingFor, []demand{stays, counts}, HasApplied, WithBackOff},
	Unreachable: {"most voters cannot connect to this host", 0, []demand{connects}, Nothing, WithBackOff},
}

// String returns the reason as the leader logs it.
func (why Reason) String() string { return rules[why].text }

// Check returns what the leader asks a successor.
func (why Reason) Check() Check { return rules[why].check }

// Retry returns the rule for another transfer.
func (why Reason) Retry() Retry { return rules[why].retry }

// Reasons returns the reasons that a leader finds in its own condition, the most urgent first. The
// other reasons are events.
func Reasons(leader Voter) (found []Reason) {
	if leader.Slow {
		found = append(found, Slow)
	}
	if leader.NoRoom {
		found = append(found, Full)
	}
	if leader.Unreadable {
		found = append(found, Unreadable)
	}
	if !leader.Preferred {
		found = append(found, Preference)
	}
	return found
}

// A demand returns whether a voter meets it, and what to say if not.
type demand func(Voter) (met bool, otherwise string)

func answers(v Voter) (bool, string)   { return !v.Silent, "it does not answer" }
func counts(v Voter) (bool, string)    { return v.NotCounted == "", v.NotCounted }
func stays(v Voter) (bool, string)     { return !v.Leaving, "it is being drained, or may no longer vote" }
func notSlow(v Voter) (bool, string)   { return !v.Slow, "its disk or CPU is slow" }
func faster(v Voter) (bool, string)    { return v.Faster, "it is not much faster than the leader" }
func reports(v Voter) (bool, string)   { return v.Reports, "it does not report the room on its disk" }
func preferred(v Voter) (bool, string) { return v.Preferred, "it does not have --prefer-leader" }
func connects(v Voter) (bool, string) {
	return !v.Blocked, "its connections to other voters are blocked"
}
