package translate

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

// Every code that can reach an application is translated into a reason, and only the code
// OK becomes the reason OK.
func TestEveryCodeHasAReason(t *testing.T) {
	inner := map[command.Code]string{
		command.Code_CODE_UNSPECIFIED: "never answered",
		command.Code_CODE_VOID:        "asked again by the leader's side",
	}
	for n, name := range command.Code_name {
		code := command.Code(n)
		r, ok := ofCodes[code]
		if why := inner[code]; ok == (why != "") {
			t.Errorf("%s: has a reason: %v; inner because %q", name, ok, why)
		}
		if ok && (r.String() == "REASON_OK") != (code == command.Code_CODE_OK) {
			t.Errorf("%s says %s", name, r)
		}
	}
}

// ofEnds has an entry for every way in which an acquire can end.
func TestEveryGoneHasAReason(t *testing.T) {
	for n, name := range command.Gone_name {
		if _, ok := ofEnds[command.Gone(n)]; !ok && n != 0 {
			t.Errorf("%s has no reason", name)
		}
	}
}

// limitTexts has a text for every limit of the state machine. Only the leader knows a tenant's quota,
// so its text is passed on.
func TestEveryLimitIsExplained(t *testing.T) {
	for n, name := range command.Limit_name {
		text := Detail(&command.Result{Limit: command.Limit(n), Detail: "the leader's"})
		if want := n == 0 || command.Limit(n) == command.Limit_LIMIT_TENANT_MEMORY; (text == "the leader's") != want {
			t.Errorf("%s has the text %q", name, text)
		}
	}
}

func TestTooManyNeverSaysToRetryAtOnce(t *testing.T) {
	if got := TooMany("requests", "", 50*time.Microsecond); !strings.HasSuffix(got, "retry in 1ms") {
		t.Error(got)
	}
}
