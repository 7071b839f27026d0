package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// changesOf reads changes of the lock "a", such as "3 FREED ann 7 SHARED LOST": the second, what
// happened, the owner, the token, and any mode, reason or state of the process.
func changesOf(text string) (out []*raftlockv1.Change) {
	for line := range strings.SplitSeq(text, ";") {
		c, what := &raftlockv1.Change{Lock: "a", Holder: &raftlockv1.Holder{Agent: "n1"}}, ""
		if _, err := fmt.Sscan(line, &c.UnixNanos, &what, &c.Holder.Owner, &c.Holder.Token); err != nil {
			continue
		}
		c.UnixNanos *= 1e9
		c.What = raftlockv1.Change_What(raftlockv1.Change_What_value["WHAT_"+what])
		for _, word := range strings.Fields(line)[4:] {
			c.Mode += raftlockv1.Mode(raftlockv1.Mode_value["MODE_"+word])
			c.Reason += raftlockv1.Reason(raftlockv1.Reason_value["REASON_"+word])
			c.Holder.Process += raftlockv1.Process(raftlockv1.Process_value["PROCESS_"+word])
		}
		out = append(out, c)
	}
	return out
}

func TestHistoryPairsChanges(t *testing.T) {
	for _, c := range []struct{ name, past, current, want string }{
		{"a handoff", "1 TAKEN ann 7; 2 ASKED ann 7; 3 FREED ann 7 EXPIRED; 3 TAKEN ben 8", "0 TAKEN ben 8", "ann 7 1 3 2s EXPIRED; ben 8 3 - - still held"},
		{"an unknown start", "3 FREED ann 7 RELEASED", "", "ann 7 ? 3 ? RELEASED"},
		{"held all the time", "", "0 TAKEN ann 7", "ann 7 ? - - still held"},
		{"freed during the list", "3 FREED ann 7 RELEASED", "0 TAKEN ann 7; 0 FREED ann 7 RELEASED", "ann 7 ? 3 ? RELEASED"},
		{"revoked, then lost", "1 TAKEN ann 7; 2 REVOKED ann 7; 3 FREED ann 7 LOST", "", "ann 7 1 3 2s REVOKED"},
		{"being revoked", "2 REVOKED ann 7", "0 TAKEN ann 7", "ann 7 ? - - still held"},
		{"one sharer is revoked", "1 TAKEN ann 7 SHARED; 2 TAKEN ben 7 SHARED; 3 REVOKED ben 7 SHARED; 4 FREED ben 7 SHARED RELEASED; 5 FREED ann 7 SHARED RELEASED",
			"0 TAKEN cho 7 SHARED", "cho 7 (shared) ? - - still held; ann 7 (shared) 1 5 4s RELEASED; ben 7 (shared) 2 4 2s REVOKED"},
		{"shared with itself", "1 TAKEN ann 7 SHARED", "0 TAKEN ann 7 SHARED; 0 TAKEN ann 7 SHARED", "ann 7 (shared) ? - - still held; ann 7 (shared) 1 - - still held"},
		{"readers of one session overlap", "1 TAKEN ann 7 SHARED; 2 TAKEN ann 7 SHARED; 3 FREED ann 7 SHARED RELEASED; 4 FREED ann 7 SHARED LOST; 5 TAKEN ann 7 SHARED; 6 FREED ann 7 SHARED RELEASED",
			"", "ann 7 (shared) ? 3 ? RELEASED; ann 7 (shared) ? 4 ? LOST; ann 7 (shared) 5 6 1s RELEASED"},
		{"one of them is left", "1 TAKEN ann 7 SHARED; 2 TAKEN ann 7 SHARED; 3 FREED ann 7 SHARED RELEASED", "0 TAKEN ann 7 SHARED", "ann 7 (shared) ? 3 ? RELEASED; ann 7 (shared) ? - - still held"},
		{"one is older than the history", "1 TAKEN ann 7 SHARED; 2 FREED ann 7 SHARED RELEASED", "0 TAKEN ann 7 SHARED", "ann 7 (shared) ? - - still held; ann 7 (shared) ? 2 ? RELEASED"},
		{"they end together", "1 TAKEN ann 7 SHARED; 2 TAKEN ann 7 SHARED; 3 FREED ann 7 SHARED EXPIRED; 3 FREED ann 7 SHARED EXPIRED", "", "ann 7 (shared) 1 3 2s EXPIRED; ann 7 (shared) 2 3 1s EXPIRED"},
		{"they begin together", "1 TAKEN ann 7 SHARED; 1 TAKEN ann 7 SHARED; 3 FREED ann 7 SHARED RELEASED", "0 TAKEN ann 7 SHARED", "ann 7 (shared) 1 3 2s RELEASED; ann 7 (shared) 1 - - still held"},
		{"a permit", "1 TAKEN ann 7 PERMIT; 2 FREED ann 7 PERMIT LOST", "", "ann 7 (permit 0) 1 2 1s LOST"},
		{"converted twice", "1 CONVERTED ann 8 SHARED; 2 CONVERTED ann 9", "0 TAKEN ann 9", "ann ? ? 1 ? CONVERTED; ann 8 (shared) 1 2 1s CONVERTED; ann 9 2 - - still held"},
		{"kept", "1 TAKEN ann 7; 2 KEPT ann 7 EXPIRED; 5 FREED ann 7 GONE RELEASED", "", "ann 7 1 2 1s EXPIRED, kept until 5"},
		{"still kept", "2 KEPT ann 7 RELEASED", "0 KEPT ann 7 GONE", "ann 7 ? 2 ? RELEASED, still kept"},
		{"kept all the time", "", "0 KEPT ann 7 GONE", "ann 7 ? ? ? ?, still kept"},
		{"only the end of a minimum time", "5 FREED ann 7 GONE RELEASED", "", "ann 7 ? ? ? ?, kept until 5"},
		{"the next leader's clock is behind", "5 TAKEN ann 7; 3 FREED ann 7 RELEASED; 3 TAKEN ben 8", "0 TAKEN ben 8", "ann 7 5 3 ? RELEASED; ben 8 3 - - still held"},
	} {
		var out strings.Builder
		h := history{Since: time.Unix(0, 0), Holds: holdsOf(changesOf(c.past), changesOf(c.current))}
		err := h.print(&out, time.Unix(9, 0).UTC())
		withoutCommands := regexp.MustCompile(`(?m) +-$`).ReplaceAllString(out.String(), "")
		rows := regexp.MustCompile(`(?m)^NAME.*\n|^a |n1|00:00:0|\n\nThe history reaches back to 1970-01-01 00:00:00 UTC \(9s ago\).*\n`).ReplaceAllString(withoutCommands, "")
		if got := strings.Join(strings.Fields(strings.ReplaceAll(rows, "\n", ";")), " "); err != nil || got != c.want {
			t.Errorf("%s: %q, want %q (%v)", c.name, got, c.want, err)
		}
	}
}

// recital answers each watch with the same responses.
type recital struct {
	raftlockv1.UnimplementedRaftLockServer
	responses []*raftlockv1.WatchResponse
	err       error
}

func (r recital) Watch(_ *raftlockv1.WatchRequest, to raftlockv1.RaftLock_WatchServer) error {
	for _, response := range r.responses {
		if err := to.Send(response); err != nil {
			return err
		}
	}
	return r.err
}

func TestHistoryAnswers(t *testing.T) {
	type responses = []*raftlockv1.WatchResponse
	nothing := responses{{SinceUnixNanos: new(int64(1e9))}}
	for _, c := range []struct {
		name, flag string
		agent      recital
		code       int
		want       string
	}{
		{"pages after a second beginning", "--json", recital{responses: responses{
			{Changes: changesOf("0 TAKEN gone 1")}, {Missed: true},
			{Changes: changesOf("4 FREED ann 7 LOST"), SinceUnixNanos: new(int64(3e9))},
			{Changes: changesOf("3 TAKEN ann 7"), SinceUnixNanos: new(int64(1e9))},
		}}, 0, `{ "since": "1970-01-01T00:00:01Z", "holds": [ { "lock": "a", "owner": "ann", "agent": "n1", "token": 7, "held": false, ` +
			`"from": "1970-01-01T00:00:03Z", "to": "1970-01-01T00:00:04Z", "ended": "LOST" } ] }`},
		{"a guess", "--json", recital{responses: responses{
			{Changes: changesOf("4 FREED ann 7 SHARED LOST; 3 TAKEN ann 7 SHARED; 2 TAKEN ann 7 SHARED"), SinceUnixNanos: new(int64(1e9))},
		}}, 0, `"from": "1970-01-01T00:00:02Z", "to": "1970-01-01T00:00:04Z", "ended": "LOST", "from_guessed": true`},
		{"nothing, as JSON", "--json", recital{responses: nothing}, 0, `"holds": []`},
		{"nothing", "a", recital{responses: nothing}, 0, "Earlier holds are not known."},
		{"a broken stream", "a", recital{responses: nothing, err: status.Error(codes.Unavailable, "broken")}, 69, "broken"},
		{"a bad prefix", "caf\xe9", recital{}, 64, "UTF-8"},
	} {
		code, out, errs := typed("history", c.flag, "--socket", serve(t, c.agent), "--timeout", "1m")
		if code != c.code || !strings.Contains(strings.Join(strings.Fields(out+errs), " "), c.want) {
			t.Errorf("%s: status %d, %s%s", c.name, code, out, errs)
		}
	}
}
