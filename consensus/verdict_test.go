package consensus

import "testing"

func TestVerdictsGiveTheirReasons(t *testing.T) {
	const granted, verified, unverified = replyGranted, LogVerified, LogBestKnown
	for _, c := range []struct {
		facts interface{ verdict() verdict }
		want  verdict
	}{
		{preVoteFacts{}, notRequested},
		{preVoteFacts{reply: replyFailed}, noReply},
		{preVoteFacts{reply: replyRefused, voter: verified, own: verified}, voterRefuses},
		{preVoteFacts{reply: granted, own: verified}, voterUnknown},
		{preVoteFacts{reply: granted, voter: 99, own: verified}, voterUnknown},
		{preVoteFacts{reply: granted, voter: LogSuspect, own: verified}, voterWaits},
		{preVoteFacts{reply: granted, voter: verified, electing: true, own: verified}, voterElecting},
		{preVoteFacts{reply: granted, voter: unverified, own: verified}, searchWaits},
		{preVoteFacts{reply: granted, voter: unverified, search: searchMustWait, own: verified}, searchWaits},
		{preVoteFacts{reply: granted, voter: verified}, ownLogUnknown},
		{preVoteFacts{reply: granted, voter: unverified, search: searchLeftToOwn, own: LogSuspect}, candidateWaits},
		{preVoteFacts{reply: granted, voter: verified, own: verified}, countsVerified},
		{preVoteFacts{reply: replyStale, voter: verified, own: verified}, countsVerified},
		{preVoteFacts{reply: granted, voter: verified, own: unverified}, countsUnverified},
		{preVoteFacts{reply: granted, voter: unverified, search: searchFoundNone, own: verified}, countsUnverified},

		{voteFacts{}, notRequested},
		{voteFacts{reply: granted}, voterUnknown},
		{voteFacts{reply: granted, voter: LogSuspect, start: startHandOver}, voterWaits},
		{voteFacts{reply: granted, voter: verified}, countsVerified},
		{voteFacts{reply: granted, voter: unverified}, needsVerified},
		{voteFacts{reply: granted, voter: unverified, start: startEarly, termUnused: true}, needsVerified},
		{voteFacts{reply: granted, voter: unverified, start: startPreVote}, needsVerified},
		{voteFacts{reply: granted, voter: unverified, start: startPreVote, termUnused: true}, countsUnverified},
		{voteFacts{reply: granted, voter: unverified, start: startHandOver}, countsUnverified},
	} {
		if got := c.facts.verdict(); got != c.want {
			t.Errorf("%T%+v: %s, want: %s", c.facts, c.facts, got, c.want)
		}
	}
}
