package finding

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestNewFillsInTheValues(t *testing.T) {
	r := Row{Code: "c", Text: "{agent} takes {delay} s", Cure: "restart {agent}, or see {manual}", Manual: "docs/x.md"}
	f := r.New(Values{"agent": "{delay}\xff", "delay": 5})
	if got, want := Sentence(f), "{delay}? takes 5 s; restart {delay}?, or see docs/x.md"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if !maps.Equal(f.Values, map[string]string{"agent": "{delay}?", "delay": "5"}) {
		t.Errorf("the values are %q", f.Values)
	}
}

func TestCausesGoIntoTheCureOfACopy(t *testing.T) {
	f := &Finding{Text: "seen"}
	if got := Because(f, nil, &Finding{Text: "a", Cure: "b"}, &Finding{Text: "c"}); got.Text != "seen" || got.Cure != "a; b; c" || f.Cure != "" {
		t.Errorf("got %v from %v", got, f)
	}
}

func TestFindingHidesOnlyThoseAboutItsAgent(t *testing.T) {
	about := func(r *Row, agent string) *Finding {
		return &Finding{Code: r.Code, Text: r.Code + " " + agent, Values: map[string]string{"agent": agent}}
	}
	list := List{about(RaftServer, "a"), about(RaftServer, "b"), about(RaftServer, "b"), about(Duplicate, "a")}
	if got, want := list.Shown().Sentences(), []string{"raft_server b", "duplicate a"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestBoardKeepsOneFindingForEachCode(t *testing.T) {
	var b Board
	b.Set(DataDeleted, DataDeleted.New(Values{"directory": "/a"}))
	b.Set(RestartFails, RestartFails.New(Values{"errors": "broken"}))
	b.Set(DataDeleted, DataReplaced.New(Values{"directory": "/b"}))
	b.Set(RestartFails, nil)
	if got := b.List(); len(got) != 1 || got[0].Values["directory"] != "/b" {
		t.Errorf("got %v", got)
	}
}

func TestRowsAreComplete(t *testing.T) {
	for _, r := range Table {
		first := rowOf(&Finding{Code: r.Code})
		switch {
		case !regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`).MatchString(r.Code), r.Severity == 0, r.Text == "", !strings.HasPrefix(r.Manual, "docs/"):
			t.Errorf("%+v lacks a code, a severity, a text or a page", r)
		case r.Severity == Condition: // it may have the code of a finding
		case first.Severity != r.Severity || first.Symptom != r.Symptom || !slices.Equal(first.Hides, r.Hides):
			t.Errorf("two different rows have the code %s", r.Code)
		case r.Symptom && r.Severity != Problem:
			t.Errorf("%s is a symptom, but no problem", r.Code)
		}
		for _, code := range r.Hides {
			if index(&Finding{Code: code}) < 0 {
				t.Errorf("%s hides %s, which no row has", r.Code, code)
			}
		}
	}
}

func TestNoRowsHideEachOther(t *testing.T) {
	var walk func(path []string)
	done := map[string]bool{}
	walk = func(path []string) {
		last := &Finding{Code: path[len(path)-1], Severity: Problem}
		if slices.Contains(path[:len(path)-1], last.Code) {
			t.Fatalf("these hide each other in a circle: %s", path)
		}
		for _, r := range Table {
			symptom := r.Symptom && rowOf(last).Severity == Problem && index(last) < index(&Finding{Code: r.Code})
			if !done[r.Code] && (symptom || slices.Contains(rowOf(last).Hides, r.Code)) {
				walk(append(path, r.Code))
			}
		}
		done[last.Code] = true
	}
	for _, r := range Table {
		walk([]string{r.Code})
	}
}
