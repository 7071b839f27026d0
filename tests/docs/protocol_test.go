package docs

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func protocolBlock(t *testing.T, language string) string {
	t.Helper()
	all := blocks("docs/protocol.md", read(t, "docs/protocol.md"))
	i := slices.IndexFunc(all, func(b block) bool { return b.language == language })
	if i < 0 {
		t.Fatalf("docs/protocol.md has no block of %s", language)
	}
	return all[i].text
}

func TestProtocolConversation(t *testing.T) {
	needs.Programs(t, "socat")
	t.Parallel()
	agent := devagent.Start(t, bin)
	cmd := exec.Command("bash", "-c", protocolBlock(t, "sh"))
	cmd.Env = agent.Env()
	typed, keyboard, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	screen, shown, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range []*os.File{typed, keyboard, screen, shown} {
		defer f.Close()
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = typed, shown, shown
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = keyboard.Close() // ends cat, and with it socat
		_ = cmd.Wait()
	}()
	_ = screen.SetReadDeadline(time.Now().Add(time.Minute))
	lines := bufio.NewReader(screen)

	// The deadline, the session and the holder differ, and the page's tokens stand for the real ones.
	until, token := regexp.MustCompile(`"until":\d+|"session":"[0-9a-f]{32}"|uid:\d+@[^"]+" with token \d+`), regexp.MustCompile(`"token":\d+`)
	var tokens []string
	for line := range strings.Lines(protocolBlock(t, "text")) {
		if text, ok := strings.CutPrefix(line, "> "); ok {
			if _, err := io.WriteString(keyboard, strings.NewReplacer(tokens...).Replace(text)); err != nil {
				t.Fatal(err)
			}
			continue
		}
		got, err := lines.ReadString('\n')
		for strings.Contains(got, `"reach"`) { // the agent has only just started
			got, err = lines.ReadString('\n')
		}
		want := strings.TrimPrefix(line, "< ")
		if token.MatchString(want) {
			tokens = append(tokens, token.FindString(want), token.FindString(got))
		}
		want = strings.NewReplacer(tokens...).Replace(want)
		if err != nil || until.ReplaceAllString(got, "") != until.ReplaceAllString(want, "") {
			t.Fatalf("the agent wrote %q (%v), and the page says %q", got, err, want)
		}
	}
}

func TestProtocolClient(t *testing.T) {
	t.Parallel()
	python, _ := devagent.Python(t, root)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	// -S hides every installed package.
	cmd := exec.CommandContext(ctx, python, "-S", "-B", filepath.Join(root, "examples/protocol/check.py"))
	cmd.Env = devagent.Start(t, bin).Env()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
