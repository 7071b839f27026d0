// Package finding has the table of everything that an agent's status can report, and makes findings from its rows.
// A finding carries its words with it, so a program can show one that its own table lacks. Package report derives the
// status's other fields from a list of findings. No function here starts a goroutine.
package finding

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// Finding is one thing that an agent has found. It must not be changed, because callers share it.
type Finding = api.Finding

// The severities. api.Finding_Severity explains them.
const (
	Problem  = api.Finding_SEVERITY_PROBLEM
	Starting = api.Finding_SEVERITY_STARTING
	Fault    = api.Finding_SEVERITY_FAULT
	Outlook  = api.Finding_SEVERITY_OUTLOOK
	Warning  = api.Finding_SEVERITY_WARNING
	// Advice is never sent. raftlock status derives it from the list of agents, which every release sends.
	Advice api.Finding_Severity = -1
	// Condition is never sent either. health.Summary derives it from the status's fields.
	Condition api.Finding_Severity = -2
)

// Row describes one kind of finding.
type Row struct {
	// Code names the kind. Scripts compare it, so it never changes.
	Code     string
	Severity api.Finding_Severity
	// Hides has the codes of the findings that this one explains, or whose cure would be wrong beside it. If both
	// have the value {agent}, it hides only those about the same agent.
	Hides []string
	// Symptom lets every problem further up in the table hide this problem.
	Symptom bool
	// Text says what was observed. Cure says what that proves to be the right step, and is empty if it proves none.
	// Both may have names in braces, which New replaces. {manual} stands for Manual.
	Text, Cure string
	// Manual is the page that says more, such as "docs/repair.md#a-voter-is-slow".
	Manual string
}

// Table has all rows, in the order of table.go. It must not be changed.
var Table []*Row

func row(r Row) *Row {
	Table = append(Table, &r)
	return &r
}

// or adds another wording of r, with the same code.
func (r *Row) or(text, cure string) *Row {
	other := *r
	other.Text, other.Cure = text, cure
	return row(other)
}

// orCure adds a row that differs from r only in its cure.
func (r *Row) orCure(cure string) *Row { return r.or(r.Text, cure) }

// Values has a value for each name in a row's text and cure. They are printed as fmt.Sprint does.
type Values map[string]any

// New returns a finding of this kind.
func (r *Row) New(values Values) *Finding {
	f := &Finding{Code: r.Code, Severity: r.Severity, Manual: r.Manual, Values: map[string]string{}}
	pairs := []string{"{manual}", r.Manual}
	for name, value := range values {
		f.Values[name] = strings.ToValidUTF8(fmt.Sprint(value), "?") // protobuf would not encode it
		pairs = append(pairs, "{"+name+"}", f.Values[name])
	}
	fill := strings.NewReplacer(pairs...)
	f.Text, f.Cure = fill.Replace(r.Text), fill.Replace(r.Cure)
	return f
}

// Worded returns a finding with this row's code, and a text that has travelled without one. It returns nil for "".
func (r *Row) Worded(text string) *Finding {
	if text == "" {
		return nil
	}
	return &Finding{Code: r.Code, Severity: r.Severity, Manual: r.Manual, Text: text}
}

// Because returns a copy of f whose cure goes on with what its likely causes say. Those that are nil are left out.
func Because(f *Finding, causes ...*Finding) *Finding {
	f = proto.CloneOf(f)
	f.Cure = Sentence(&Finding{Text: f.Cure, Cure: Sentence(causes...)})
	return f
}

// On returns a copy of f that names the agent which has found it.
func On(agent string, f *Finding) *Finding {
	named := &Finding{Values: map[string]string{"agent": agent}}
	proto.Merge(named, f)
	named.Text = agent + ": " + named.Text
	return named
}

// Is reports whether f has this row's code. f may be nil.
func (r *Row) Is(f *Finding) bool { return f.GetCode() == r.Code }

// In reports whether one of the findings has this row's code.
func (r *Row) In(list List) bool { return r.From(list) != nil }

// From returns the first of the findings that has this row's code, or nil.
func (r *Row) From(list List) *Finding {
	if i := slices.IndexFunc(list, r.Is); i >= 0 {
		return list[i]
	}
	return nil
}

// WithoutGuess returns f without its cure, if a start, a stop or an election can cause f for a moment. f may be nil.
func WithoutGuess(f *Finding) *Finding {
	guesses := []*Row{SilentMember, UnlinkedMember, UnheardMember, JoinTimedOut}
	if slices.ContainsFunc(guesses, func(r *Row) bool { return r.Is(f) && r.Cure == f.Cure }) {
		f = proto.CloneOf(f)
		f.Cure = ""
	}
	return f
}

// Sentence joins the texts and the cures of those findings that are not nil.
func Sentence(findings ...*Finding) string {
	var clauses []string
	for _, f := range findings {
		clauses = append(clauses, f.GetText(), f.GetCure())
	}
	return strings.Join(slices.DeleteFunc(clauses, func(c string) bool { return c == "" }), "; ")
}

// Some joins names for a finding's value, and only counts those beyond the limit.
func Some(names []string, limit int) string {
	if more := len(names) - limit; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), more)
	}
	return strings.Join(names, ", ")
}

// ShortID returns the part of a server id that people are shown, and may type.
func ShortID(id string) string { return fmt.Sprintf("%.8s", id) }

// Called returns a server's name. If nobody knows that, so that it is empty or the id, Called returns the short id.
func Called(name, id string) string {
	if name == "" || name == id {
		return ShortID(id)
	}
	return name
}

// FirstOf shortens a list to its first text and the number of the others.
func FirstOf(texts []string) string {
	if len(texts) > 1 {
		return fmt.Sprintf("%s (and %d more)", texts[0], len(texts)-1)
	}
	return strings.Join(texts, "")
}

// List is a list of findings. It has no nil.
type List []*Finding

// Add appends those of the findings that are not nil, so a check returns nil if it finds nothing.
func (l *List) Add(findings ...*Finding) {
	for _, f := range findings {
		if f != nil {
			*l = append(*l, f)
		}
	}
}

// First returns the first finding of a severity, or nil.
func (l List) First(severity api.Finding_Severity) *Finding {
	for _, f := range l {
		if f.Severity == severity {
			return f
		}
	}
	return nil
}

// Sentences returns the Sentence of each finding.
func (l List) Sentences() (sentences []string) {
	for _, f := range l {
		sentences = append(sentences, Sentence(f))
	}
	return sentences
}

// Shown returns a new list without the findings that others hide, and without repetitions. A hidden finding hides
// nothing. The problems come first, in the order of the table. The others keep their order.
func (l List) Shown() (shown List) {
	for _, f := range l {
		same := func(g *Finding) bool { return g.Code == f.Code && Sentence(g) == Sentence(f) }
		if !l.hides(f) && !slices.ContainsFunc(shown, same) {
			shown = append(shown, f)
		}
	}
	slices.SortStableFunc(shown, func(a, b *Finding) int { return cmp.Compare(rank(a), rank(b)) })
	return shown
}

// hides reports whether a finding that is shown hides f. It ends because no rows hide each other in a circle.
func (l List) hides(f *Finding) bool {
	symptom := rowOf(f).Symptom
	return slices.ContainsFunc(l, func(by *Finding) bool {
		a, b := by.Values["agent"], f.Values["agent"]
		explains := slices.Contains(rowOf(by).Hides, f.Code) && (a == b || a == "" || b == "")
		return (explains || symptom && rank(by) < rank(f)) && !l.hides(by)
	})
}

// rank is a problem's place in the table. It is the same for all other findings, and comes last.
func rank(f *Finding) int {
	if i := index(f); i >= 0 && f.Severity == Problem {
		return i
	}
	return len(Table)
}

// rowOf returns an empty row for a code that only a later release knows.
func rowOf(f *Finding) Row {
	if i := index(f); i >= 0 {
		return *Table[i]
	}
	return Row{}
}

func index(f *Finding) int { return slices.IndexFunc(Table, func(r *Row) bool { return r.Is(f) }) }
