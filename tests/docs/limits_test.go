package docs

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/uds"
	"github.com/raftlock/raftlock/uds/limit"
)

const limitsPage = "docs/limits.md"

// grouped writes a number as the page does, such as 4,096.
func grouped(n int) string {
	text := strconv.Itoa(n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// byteSize writes a size as the pages do, such as 64 KiB. It does not round.
func byteSize(n int) string {
	if n >= 1<<20 {
		return fmt.Sprint(float64(n)/(1<<20), " MiB")
	}
	return fmt.Sprint(float64(n)/(1<<10), " KiB")
}

// Each number on docs/limits.md is the one in the code.
func TestLimitsPageIsTheCode(t *testing.T) {
	count := func(file, name string) string { return grouped(sourceValue(t, file, name)) }
	size := func(file, name string) string { return byteSize(sourceValue(t, file, name)) }
	wait := time.Duration(sourceValue(t, "agent/local/service/plain.go", "plainWaitMax", bindings{"command.TTLNanosMax": int64(command.TTLNanosMax)}))
	share := fmt.Sprint(sourceValue(t, "uds/connections.go", "userMax", bindings{"most": 100}), "%")
	want := map[string]string{
		"name of a lock, an owner or a request id":      "1 to " + grouped(command.NameBytesMax) + " bytes",
		"metadata of a lock: names and values together": grouped(command.MetadataBytesMax) + " bytes",
		"name of a program":                             grouped(command.ProgramBytesMax) + " bytes",
		"TTL":                                           strconv.Itoa(command.TTLNanosMin/1e6) + " ms to " + strconv.Itoa(command.TTLNanosMax/3600e9) + " h",
		"time to wait for a lock":                       fmt.Sprint(wait.Hours(), " h"),
		"locks that one session holds or waits for":     grouped(command.WaitsAndHoldsMax),
		"holders of one lock":                           grouped(command.HoldersMax),
		"minimum time of a hold":                        strconv.Itoa(int(time.Duration(command.MinimumNanosMax)/(24*time.Hour))) + " days",
		"requests that wait for one lock":               grouped(command.WaitersMax),
		"sessions of one user on one host; each lock held or waited for":     grouped(command.SessionsMax),
		"requests of one session that the cluster has not answered yet":      count("sdk/go/session.go", "unansweredMax"),
		"processes that share one session":                                   grouped(command.ProcessesMax),
		"requests of one user in a second":                                   grouped(limit.RateDefault),
		"requests of one user at once, after a pause":                        grouped(limit.BurstDefault),
		"requests of one user that are under way, including those that wait": grouped(limit.ConcurrentDefault),
		"requests without a session that are under way, of all users":        count("agent/local/plain/call.go", "callsMax"),
		"unfinished gRPC calls of one user":                                  count("uds/calls.go", "userCallsMax"),
		"connections to a socket":                                            grouped(uds.ConnectionsDefault) + ", or a quarter",
		"connections of one user to a socket":                                strings.Replace(share, "75%", "three quarters", 1),
		"connections to `--http`":                                            count("agent/daemon/http.go", "httpConnections"),
		"unfinished requests and unread answers of one user":                 byteSize(limit.MemoryDefault),
		"the same, if they still grow":                                       byteSize(sourceValue(t, "uds/limit/memory.go", "closeAt", bindings{"limit": limit.MemoryDefault})),
		"fields in a message of gRPC":                                        count("uds/codec.go", "fieldsMax"),
		"body of a JSON request":                                             size("uds/httpapi/handler.go", "bodyBytesMax"),
		"headers of an HTTP request, with its path":                          byteSize(uds.HTTPHeaderBytesMax),
		"metadata of a gRPC call":                                            size("uds/server.go", "headerBytesMax"),
		"message of gRPC":                                                    byteSize(uds.MessageBytesMax),
		"locks in one page of a list":                                        count("uds/httpapi/reads.go", "limitMax"),
		"locks that a session of":                                            count("agent/local/lines/requests.go", "locksMax"),
		"line of":                                                            size("agent/local/lines/conn.go", "lineBytesMax") + " for `hello`, otherwise " + size("agent/local/lines/messages.go", "requestBytesMax"),
		"JSON lines that the client has not read":                            size("agent/local/lines/conn.go", "unsentBytesMax"),
		"file that `raftlock tenant hash`":                                   size("cmd/internal/cli/tenant.go", "tenantFileBytesMax"),
		"values in a YAML file":                                              count("internal/yamldoc/size.go", "valuesMax") + "; each " + count("internal/yamldoc/size.go", "valueBytes") + " bytes",
		"path of a socket":                                                   count("uds/os_native.go", "pathBytesMax") + " bytes",
		"handshakes at the peer and gossip ports":                            count("internal/handshakelimit/gate.go", "slotsMax") + ", or a quarter",
		"handshakes that are sending a certificate":                          count("agent/trust/unproved.go", "largeProofsMax"),
		"logins at the tenants":                                              count("internal/handshakelimit/gate.go", "loginsMax") + ", or a quarter",
	}
	_, limits, _ := strings.Cut(read(t, limitsPage), "\n## Locks\n") // the table above that has measurements
	_, handshakes, _ := strings.Cut(read(t, "agent/link/README.md"), "\n## Limits on handshakes\n")
	page := append(rows(limits), rows(handshakes)...)
	for name, number := range want {
		found, whole := false, regexp.MustCompile(`^`+regexp.QuoteMeta(number)+`[,.:;]?( |$)`)
		for _, row := range page {
			if strings.HasPrefix(row[0], name) && whole.MatchString(row[1]) {
				found = true
			}
		}
		if !found {
			t.Errorf("%s has no row %q with %q", limitsPage, name, number)
		}
	}
	if len(page) != len(want) {
		t.Errorf("%s has %d rows, and this test %d", limitsPage, len(page), len(want))
	}
}

// insideLimits are limits of the log's format. SDKs and agents stay within them by
// themselves, so users never notice them.
var insideLimits = []string{
	"EntryCommandsMax", "EntryBytesMax", "BootIDBytesMax", "AnswersMax", "AnswersHardMax", "AnswersResumeMax", "SinglesMax", "NamedMax", "PageNamedMax", "EndedMax",
	"TokenJumpMax", "LeadSecondsMax", "PlainRequestsMax",
}

// Each limit of the state machine must have a row on the page, or be in the list above.
func TestNoLimitIsForgotten(t *testing.T) {
	told := read(t, "tests/docs/limits_test.go")
	names := regexp.MustCompile(`(?m)^(?:\t|const )(\w+Max)\b[\w. ]*= `).FindAllStringSubmatch(read(t, "fsm/command/limits.go"), -1)
	if len(names) < 10 {
		t.Fatalf("only %d limits found", len(names))
	}
	for _, m := range names {
		if !strings.Contains(told, "command."+m[1]+")") && !slices.Contains(insideLimits, m[1]) {
			t.Errorf("%s is on no page", m[1])
		}
	}
}
