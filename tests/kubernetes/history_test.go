package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestCheck(t *testing.T) {
	turn := func(pod string, token uint64, from, to int64) Record {
		return Record{Pod: pod, Token: token, From: time.Unix(from, 0), To: time.Unix(to, 0)}
	}
	if pause, err := Check([]Record{turn("b", 2, 5, 6), turn("a", 1, 1, 2), turn("a", 3, 6, 7)}); err != nil || pause != 3*time.Second {
		t.Errorf("turns in order: pause %s, %v", pause, err)
	}
	for want, records := range map[string][]Record{
		"a and b both held":     {turn("a", 1, 1, 4), turn("b", 2, 3, 5)},
		"b got token 2 after 2": {turn("a", 2, 1, 2), turn("b", 2, 3, 4)},
		"b: lost":               {turn("a", 1, 1, 2), {Pod: "b", Problem: "lost"}},
	} {
		if _, err := Check(records); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
