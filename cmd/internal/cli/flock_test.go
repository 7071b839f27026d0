package cli

import (
	"bufio"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// comparison is a script for bash, in which the command "lock" is flock(1) or raftlock run.
type comparison struct {
	name, script string
	// terminal: the script needs one. All others run with and without one.
	terminal bool
	// keys are pairs: when a line has the first text, the second is typed.
	keys []string
	// want is the output, with "|" between its lines.
	want string
	// If flock's output is another one, docs/shell-reference.md must have a row that begins with difference.
	flock, difference string
}

// prelude is what the scripts share. "idle" is a job that says when it has begun.
const prelude = `
state() { until grep -q "^State:.$2" /proc/$1/status; do sleep 0.01; done; }
survive() { set +m; trap : INT; } # or this shell would end with a job that Ctrl-C ends
idle='echo began; touch began; exec sleep 60'
export idle
`

var comparisons = []comparison{
	{name: "statuses", script: `lock true; echo $?; lock sh -c 'exit 3'; echo $?; lock sh -c 'kill $$'; echo $?; lock sh -c 'kill -INT $$'; echo $?`,
		want: "0|3|143|130"},
	{name: "arguments", script: `lock printf '%s.' '' 'a b' --try $'\xff' | od -An -c | tr -d ' \n'; echo`, want: ".ab.--try.377."},
	{name: "directory, mask and limits", script: `mkdir d; cd d; umask 027; ulimit -Sn 200; lock sh -c 'basename "$PWD"; umask; ulimit -n'`, want: "d|0027|200"},
	{name: "pipes on both sides", script: `seq 100000 | lock tac | tail -1; echo ${PIPESTATUS[*]}`, want: "1|0 0 0"},
	{name: "a reader that leaves", script: `lock yes | head -1; echo ${PIPESTATUS[*]}`, want: "y|141 0"},
	{name: "input that is not read", script: `printf 'a\nb\n' | { lock sh -c 'read x'; cat; }`, want: "b"},
	{name: "descriptors", script: `lock sh -c 'cat <&7; echo three >&3' 7<<<seven 3>&1; lock cat <(echo substituted)`, want: "seven|three|substituted"},
	{name: "the process group", script: `g='cut -d" " -f5,6 /proc/self/stat'; [ "$(sh -c "$g")" = "$(lock sh -c "$g")" ] && echo same`, want: "same"},
	{name: "process substitution", script: `seq 1000 > data; lock bash -c 'tee >(sleep 0.3; gzip > copy.gz) < data > /dev/null'; lock zcat copy.gz | wc -l`,
		want: "1000"},
	{name: "a child in the background", script: `lock sh -c '(sleep 0.3; echo child) &'; lock echo next`, want: "child|next"},
	{name: "nohup", script: `(trap '' HUP; exec lock bash -c 'touch began; await end; echo survived') & await began; kill -HUP $!; touch end; wait $!; echo $?`,
		want: "survived|0"},
	{name: "timeout around it", script: `timeout 60 lock sh -c "$idle" & await began; state $! S; kill -ALRM $!; wait $!; echo $?; lock echo free`, want: "began|124|free"},
	{name: "timeout inside", script: `lock timeout 0.05 sleep 60; echo $?`, want: "124"},
	{name: "TERM to the job", script: `set -m; lock sh -c "$idle" & await began; kill %1; wait $!; echo $?; lock echo free`, want: "began|143|free"},
	{name: "KILL to the job", script: `set -m; lock sh -c "$idle" & await began; kill -KILL %1; wait $!; echo $?; lock echo free`, want: "began|137|free"},
	{name: "INT to a script", script: `set -m; bash -c 'lock sh -c "$idle"; echo next' & await began; kill -INT %1; wait $!; echo $?`, want: "began|130"},
	{name: "HUP to a script", script: `set -m; bash -c 'lock sh -c "$idle"; echo next' & await began; kill -HUP %1; wait $!; echo $?`, want: "began|129"},
	{name: "TERM to a stopped job", script: `set -m; lock sh -c "$idle" & await began; kill -TSTP %1; state $! T; kill -- -$!; kill -CONT -- -$! 2> /dev/null; lock echo free`,
		want: "began|free"},

	{name: "reads the terminal", terminal: true, script: `lock sh -c 'echo ready; read x; echo "got $x"'; read y; echo "shell got $y"`,
		keys: []string{"ready", "a\n", "got a", "b\n"}, want: "ready|got a|shell got b"},
	{name: "a prompt between pipes", terminal: true, script: `echo in | lock sh -c 'echo password > /dev/tty; read x < /dev/tty; echo "$x"; cat' | cat`,
		keys: []string{"password", "secret\n"}, want: "password|secret|in"},
	{name: "a pager", terminal: true,
		script: `lock bash -c 'echo page; await end; echo rest' | { read l; stty -icanon < /dev/tty; echo "$l"; read key < /dev/tty; touch end; cat; }; echo $?`,
		keys:   []string{"page", "q\n"}, want: "page|rest|0"},
	{name: "Ctrl-C in bash", terminal: true, script: `survive; bash -c 'lock sh -c "$idle"; echo next'; echo $?`, keys: []string{"began", ctrlC}, want: "began|130"},
	{name: "Ctrl-C in sh", terminal: true, script: `survive; sh -c 'lock sh -c "$idle"; echo next'; echo $?`, keys: []string{"began", ctrlC}, want: "began|130"},
	{name: "Ctrl-C and a clean-up", terminal: true,
		script: `survive; bash -c 'lock sh -c "trap \"echo cleaned; exit 1\" INT; echo began; while :; do sleep 0.01; done"; echo next'; s=$?; lock echo $s`,
		keys:   []string{"began", ctrlC}, want: "began|cleaned|130"},
	{name: "Ctrl-Z and fg", terminal: true, script: `lock sh -c 'echo ready; read x; echo "got $x"'; echo "stopped $?"; fg > /dev/null; echo $?`,
		keys: []string{"ready", ctrlZ, "stopped", "a\n"}, want: "ready|stopped 148|got a|0"},
	{name: "Ctrl-Z and bg in a pipeline", terminal: true,
		script: `mkfifo f; lock sh -c 'echo ready; read x <> f; echo "got $x"' | cat; echo "stopped $?"; bg > /dev/null; echo a > f; wait`,
		keys:   []string{"ready", ctrlZ}, want: "ready|stopped 148|got a"},
	{name: "Ctrl-Z in a script", terminal: true,
		script: `bash -c 'lock sh -c "echo ready; read x; echo got \$x"; echo next'; echo "stopped $?"; fg > /dev/null; echo $?`,
		keys:   []string{"ready", ctrlZ, "stopped", "a\n"}, want: "ready|stopped 148|got a|next|0"},
	{name: "a prompt in the background", terminal: true, script: `lock sh -c 'read x < /dev/tty; echo "got $x"' & wait $!; echo "stopped $?"; fg > /dev/null; echo $?`,
		keys: []string{"stopped", "a\n"}, want: "stopped 149|got a|0"},
	{name: "a shell with job control", terminal: true, script: `lock bash -mc 'echo ready; head -1; true'; read y; echo "shell got $y"`,
		keys: []string{"ready", "a\n", "a", "b\n"}, want: "ready|a|shell got b"},

	{name: "TERM to the wrapper", script: `lock bash -c 'trap "echo told; exit 7" TERM; touch began; until [ -e end ]; do sleep 0.01; done; echo untold' 2> /dev/null &
		await began; kill $!; wait $!; s=$?; touch end; lock echo $s`,
		want: "told|7", flock: "untold|143", difference: "a signal to the wrapper alone"},
	{name: "KILL to the wrapper", script: `lock bash -c 'touch began; await end; echo survived' & await began; kill -KILL $!; wait $!; s=$?
		[ "$WRAPPER" = flock ] && touch end; lock echo $s`,
		want: "137", flock: "survived|137", difference: "the wrapper is killed"},
	{name: "Ctrl-C that the command handles", terminal: true,
		script: `survive; bash -c 'lock sh -c "trap \"exit 0\" INT; echo began; while :; do sleep 0.01; done"; echo next'; echo $?`,
		keys:   []string{"began", ctrlC}, want: "began|next|0", flock: "began|130", difference: "Ctrl-C, and the command handles it"},
	{name: "when it returns", script: `lock bash -c '{ [ "$WRAPPER" = flock ] && await end; sleep 0.2; echo child; } &'; echo returned; touch end; lock true`,
		want: "child|returned", flock: "returned|child", difference: "the command leaves processes behind"},
	{name: "a daemon", script: `lock setsid -f bash -c 'exec > log 2>&1; await end; echo daemon; touch gone'; try true && echo free || echo held; touch end; await gone; cat log`,
		want: "free|daemon", flock: "held|daemon", difference: "the command starts a daemon"},
	{name: "no such command", script: `lock no-such-command 2> /dev/null; echo $?; try=$(lock try true 2> /dev/null; echo $?); echo $try`,
		want: "127|75", flock: "69|1", difference: "the command does not exist, or the lock is held"},
	{name: "ignored signals", script: `trap '' USR1; lock sh -c 'kill -USR1 $$'; echo $?`,
		want: "138", flock: "0", difference: "the caller ignores a signal"},
}

// The same scripts must do the same with flock(1) and with raftlock run, except where the manual
// says why not.
func TestRunIsLikeFlock(t *testing.T) {
	needs.Slow(t)
	needs.Programs(t, "flock", "setsid")
	manual, err := os.ReadFile("../../../docs/shell-reference.md")
	if err != nil {
		t.Fatal(err)
	}
	// The wrappers are written before the parallel tests begin. Their forks would keep the files
	// open, and busy.
	wrappers := map[string]string{
		"flock":    wrapperDir(t, `flock "$HOME/lock"`, `flock -n "$HOME/lock"`),
		"raftlock": wrapperDir(t, "raftlock run -q a --", "raftlock run -q --try a --"),
	}
	t.Parallel()
	for _, c := range comparisons {
		if c.difference != "" && !strings.Contains(string(manual), "\n| "+c.difference) {
			t.Errorf("docs/shell-reference.md has no row %q", c.difference)
		}
		for _, terminal := range []bool{true, false} {
			if !terminal && c.terminal || terminal && !c.terminal && testing.Short() {
				continue
			}
			t.Run(fmt.Sprintf("%s/terminal=%v", c.name, terminal), func(t *testing.T) {
				t.Parallel()
				for wrapper, want := range map[string]string{"flock": cmp.Or(c.flock, c.want), "raftlock": c.want} {
					if got := c.run(t, wrapper, wrappers[wrapper], terminal); got != want {
						t.Errorf("with %s: %q, want %q", wrapper, got, want)
					}
				}
			})
		}
	}
}

// wrapperDir returns a directory with the commands "lock" and "try", and "await", which waits for a file.
func wrapperDir(t *testing.T, lock, try string) string {
	t.Helper()
	dir := t.TempDir()
	for name, words := range map[string]string{
		"lock": "exec " + lock + ` "$@"`, "try": "exec " + try + ` "$@"`, "await": `until [ -e "$1" ]; do sleep 0.01; done`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+words+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// jobNotice matches what bash says about its jobs. When it does so depends on timing.
var jobNotice = regexp.MustCompile(`^(\[\d+\][+-]? .*|script: line \d+: +\d+ .*|Terminated|Hangup|)$`)

// run runs the script in a login session of its own, and returns its output. On a terminal the
// shell has job control, as an interactive one does.
func (c comparison) run(t *testing.T, wrapper, dir string, terminal bool) string {
	t.Helper()
	_, socket := startAgent(t)
	script := prelude + c.script
	var screen, far *os.File
	if terminal {
		script = "set -m; stty -echo" + script
		screen, far = openTerminal(t)
	} else {
		var err error
		if screen, far, err = os.Pipe(); err != nil {
			t.Fatal(err)
		}
		defer screen.Close()
	}
	cmd := exec.CommandContext(patient(t), "bash", "-c", script+"\necho END", "script")
	cmd.Dir = t.TempDir()
	cmd.Env = []string{strings.Replace(inPath(t), "=", "="+dir+":", 1), "HOME=" + cmd.Dir, "RAFTLOCK_SOCKET=" + socket, "WRAPPER=" + wrapper}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = far, far, &syscall.SysProcAttr{Setsid: true, Setctty: terminal}
	if terminal {
		cmd.Stdin = far
	}
	err := cmd.Start()
	_ = far.Close()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
	if err := screen.SetReadDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	var said []string
	for keys, lines := c.keys, bufio.NewScanner(screen); lines.Scan(); {
		line := lines.Text()
		if line == "END" {
			return strings.Join(said, "|")
		}
		if jobNotice.MatchString(line) {
			continue
		}
		said = append(said, line)
		if len(keys) > 0 && strings.Contains(line, keys[0]) {
			if _, err := screen.WriteString(keys[1]); err != nil {
				t.Fatal(err)
			}
			keys = keys[2:]
		}
	}
	return strings.Join(append(said, "(the script did not reach its end)"), "|")
}
