package shell

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var literals = []string{"jobs/a-1_b.c", "uid:1000@n1", "day=1,2+3", "a%2Fb", "größe", "e\u0301", "漢字・かな", "हिन्दी", "٤٢", "نامه\u200cها", "❤️"}

func TestOrdinaryWordsNeedNoQuotes(t *testing.T) {
	for _, word := range literals {
		if got := Quote(word); got != word {
			t.Errorf("%q becomes %s", word, got)
		}
	}
}

func TestShellsReadQuotedText(t *testing.T) {
	needs.Long(t)
	texts := append([]string{"", "$(echo x)", "`echo x`", "(echo x)", "{a,b}", "=sh", "%self", "~root", `\'; echo x; '`, `a\\`, "a\u00a0b"}, literals...)
	for r := rune(1); r < 128; r++ {
		c := string(r)
		texts = append(texts, c, c+"a", "a"+c, "a"+c+"b")
	}
	script := `printf '%s\0'`
	for _, text := range texts {
		script += " " + Quote(text)
	}
	for _, shell := range [][]string{{"sh"}, {"bash"}, {"zsh", "-f", "-o", "extendedglob"}, {"fish", "--no-config"}} {
		t.Run(shell[0], func(t *testing.T) {
			needs.Programs(t, shell[0])
			cmd := exec.CommandContext(t.Context(), shell[0], append(shell[1:], "-c", script)...)
			cmd.Dir = t.TempDir()
			cmd.Env = []string{"LC_ALL=C.UTF-8", "HOME=" + cmd.Dir}
			got, err := cmd.Output()
			if want := strings.Join(texts, "\x00") + "\x00"; err != nil || string(got) != want {
				t.Errorf("%v; it reads\n%q, want\n%q", err, got, want)
			}
		})
	}
}
