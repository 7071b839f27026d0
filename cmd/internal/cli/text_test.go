package cli

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// If the arguments are wrong, the error names the help of the command that was typed.
func TestWrongUseNamesTheWayOn(t *testing.T) {
	for _, c := range []struct{ typed, want string }{
		{"hold deploy", "--pid is missing: the process for which the lock is held, such as $$; raftlock hold --help shows the usage"},
		{"hold --pid abc deploy", `invalid argument "abc" for "--pid" flag: "abc" is not a whole number: write digits alone, as in 5; raftlock hold --help shows the usage`},
		{"run --permits many p -- true", `"many" for "--permits" flag: "many" is not a whole number: write digits alone, as in 5; raftlock run --help shows the usage`},
		{"release p --owner me --token abc", `"abc" for "--token" flag: "abc" is not a token: give the whole number that acquire returned; raftlock release --help shows the usage`},
		{"run -- sh -c true", "then --, then a command: raftlock run nightly-report -- ./report.sh; raftlock run --help shows the usage"},
		{"run hello --tyr -- true", "unknown flag: --tyr; raftlock run --help shows the usage"},
		{"--sokcet /s", "unknown flag: --sokcet; raftlock --help shows the usage"},
		{"acquire a --owner me --ttl 100d", "--ttl must be between 200ms and 24h0m0s, got 2400h0m0s"},
		{"renew a --token 1 --ttl -1", "--ttl must be between 200ms and 24h0m0s, got -1s"},
		{"acquire a --owner me -E 300", `--conflict-exit-code" flag: exit status must be between 0 and 255, got 300; raftlock acquire --help shows the usage`},
		{"acquire a --owner me --priority 99999999999", `"99999999999" for "--priority" flag: 99999999999 is out of range: give a 32-bit integer; raftlock acquire --help shows the usage`},
		{"acquire a --owner me --shared=ja", `"ja" for "--shared" flag: must be true or false; raftlock acquire --help shows the usage`},
		{"acquire a --owner me --shared true", `got 2 arguments: ["a" "true"]; raftlock acquire --help shows the usage`},
		{"admin drain --revoke-after -1", "--revoke-after must not be negative, got -1s"},
		{"demo --page 127.0.0.1:99999", `--page must be "off" or a loopback host:port (such as 127.0.0.1:8080), got "127.0.0.1:99999"`},
		{"list", "did you mean raftlock ls?"},
	} {
		if code, _, errs := typed(strings.Fields(c.typed)...); code != 64 || !strings.HasSuffix(errs, c.want+"\n") {
			t.Errorf("%s: %d, %q, want %q", c.typed, code, errs, c.want)
		}
	}
}

func TestAHugeValueIsNotRepeated(t *testing.T) {
	word, words := strings.Repeat("n", 100_000), strings.Repeat(`n "n `, 20_000)
	for _, args := range [][]string{{word}, {"get", "--" + word}, {"acquire", "a", "--ttl=" + words}, {"get", words, words}} {
		if code, _, errs := typed(args...); code != 64 || len(errs) > 400 || !strings.Contains(errs, "...") {
			t.Errorf("%.50q: %d, %.500q", args, code, errs)
		}
	}
}

func TestALongPathIsNamedInFull(t *testing.T) {
	path := strings.Repeat("/directory", 100) + "/backup"
	if _, _, errs := typed("snapshot", "inspect", path); !strings.Contains(errs, path+": ") {
		t.Errorf("got %q, want the whole path", errs)
	}
}

func TestASocketPathThatIsTooLongNamesTheLimit(t *testing.T) {
	socket := "/" + strings.Repeat("x", 107)
	for _, args := range [][]string{{"get", "a", "--timeout", "50ms", "--socket", socket}, {"admin", "init", "--admin-socket", socket}} {
		if code, _, errs := typed(args...); code != 69 || !strings.Contains(errs, "108 bytes, but a socket path may have at most 10") || strings.Contains(errs, "running") {
			t.Errorf("%q: %d, %q", args, code, errs)
		}
	}
}

func TestErrorsAreForPeople(t *testing.T) {
	dial := &net.OpError{Op: "dial", Net: "unix", Addr: &net.UnixAddr{Name: "/s"}, Err: errors.New("connect: no such file")}
	for err, want := range map[error]string{
		errors.New("status: lost"): "status: lost",
		fmt.Errorf("get: %w; go", status.Error(codes.Unavailable, "no such list")): "get: no such list; go",
		fmt.Errorf("call: %w; go", dial):                                           "call: dial unix /s: connect: no such file; go",
		errors.New("one\ntwo"):                                                     "\n  one\n  two",
	} {
		if got := cleanError(err); got != want {
			t.Errorf("%q: %q, want %q", err, got, want)
		}
	}
}

func TestTypedTextCannotControlTheTerminal(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, args := range []string{"--ESC", "get a -ESC", "get a --socket ESC --timeout 1ms", "tenant hash ESC", "snapshot inspect ESC", "admin voters 3 --admin-socket ESC"} {
		_, out, errs := typed(strings.Fields(strings.ReplaceAll(args, "ESC", "\x1b[2J\u009b"))...)
		if strings.ContainsAny(out+errs, "\x1b\u009b") || !strings.Contains(errs, `\x1b`) {
			t.Errorf("%s: %q, %q", args, out, errs)
		}
	}
}
