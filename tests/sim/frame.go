package sim

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// Frame is one message, at the moment when it is sent.
type Frame struct {
	// N is the message's number among all messages of the world. K is its number among
	// those with the same Kind, From and To. Both begin at 1. Runs are not deterministic,
	// so N means nothing in another run. Use K to find the same message there.
	N, K uint64
	// From and To are names of hosts. An application on host a is "app@a".
	From, To string
	// Kind says which way the message takes, and what it is: "raft/AppendEntries",
	// "raft/Heartbeat", "raft/RequestVote-reply", "link-up/hello",
	// "link-up/propose/acquire", "link-down/notice/standing", "ask/founding/promise",
	// "ask/term-reply", "session/acquire", "session-down/answer".
	Kind string
	// True is the true time at which it is sent.
	True time.Duration

	from, to party
}

// Key returns a name for the frame that means the same in another run: "kind from->to #k".
func (f *Frame) Key() string { return frameName(frameKey{f.Kind, f.From, f.To}, f.K) }

func frameName(k frameKey, n uint64) string {
	return fmt.Sprintf("%s %s->%s #%d", k.kind, k.from, k.to, n)
}

// Action is what a hook does to a frame.
type Action int

const (
	// Deliver does nothing: the message is sent as usual.
	Deliver Action = iota
	// Cut loses the message and breaks its connection. For a link or a pipe, both ends
	// break. For a raft RPC or a question, only this one exchange fails.
	Cut
	// KillFrom crashes the sender before it has sent the message.
	KillFrom
	// KillFromSent crashes the sender after it has sent the message, which arrives.
	KillFromSent
	// KillTo crashes the receiver before the message arrives.
	KillTo
	// RestartFrom, RestartFromSent and RestartTo do the same as the three actions above,
	// but the host restarts after World.RestartDelay.
	RestartFrom
	RestartFromSent
	RestartTo
)

var actionNames = [...]string{"deliver", "cut", "kill from", "kill from, sent", "kill to", "restart from", "restart from, sent", "restart to"}

func (a Action) String() string { return actionNames[a] }

// party is the sender or the receiver of a message.
type party struct {
	name string
	host *Host
	// app is the end of a local stream, if the party is an application. For an agent it
	// is nil.
	app *end
}

type frameKey struct{ kind, from, to string }

// frameCounts counts the frames that were sent. World.mu guards it.
type frameCounts struct {
	n    uint64
	seen map[frameKey]uint64
}

// FrameCounts returns how many frames of each kind were sent. A test that wants to
// disturb frames of a kind should check here that there were any. Otherwise it could pass
// without having tested anything.
func (w *World) FrameCounts() map[string]uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	counts := map[string]uint64{}
	for key, n := range w.frames.seen {
		counts[key.kind] += n
	}
	return counts
}

// verdict tells the sender of a frame what to do with it.
type verdict struct {
	// lost means that the message is dropped, and its connection breaks.
	lost bool
	// after, if not nil, must be called after the message was sent.
	after func()
}

// emit numbers a message, and asks the hook what to do with it. The caller must not hold
// a lock.
func (w *World) emit(from, to party, kind string) verdict {
	key := frameKey{kind, from.name, to.name}
	w.mu.Lock()
	w.frames.n++
	w.frames.seen[key]++
	n, k, at := w.frames.n, w.frames.seen[key], w.Now()
	w.trail.step(at, kind, from.name, to.name)
	if !chatter(kind) {
		w.history.message(event{at: at, key: key, k: k})
	}
	hook := w.hook
	w.mu.Unlock()
	if hook == nil {
		return verdict{}
	}
	f := &Frame{N: n, K: k, From: from.name, To: to.name, Kind: kind, True: at, from: from, to: to}
	action := hook(f)
	if action == Deliver {
		return verdict{}
	}
	w.Logf("%s: %s", f.Key(), action)
	return w.obey(f, action)
}

// chatter reports whether messages of this kind are sent all the time. They are left out
// of the history, because they would push everything else out.
func chatter(kind string) bool {
	switch kind {
	case "raft/Heartbeat", "raft/Heartbeat-reply", "raft/AppendEntries", "raft/AppendEntries-reply",
		"ask/term", "ask/term-reply", "link-up/beat", "link-down/beat":
		return true
	}
	return strings.HasSuffix(kind, "/beat") || strings.HasSuffix(kind, "-down/lease")
}

func (w *World) obey(f *Frame, action Action) verdict {
	switch action {
	case Cut:
		return verdict{lost: true}
	case KillFrom:
		w.kill(f, f.from, crashPlan{}, false)
		return verdict{lost: true}
	case RestartFrom:
		w.kill(f, f.from, crashPlan{}, true)
		return verdict{lost: true}
	case KillFromSent:
		return verdict{after: func() { w.kill(f, f.from, crashPlan{keepSent: true}, false) }}
	case RestartFromSent:
		return verdict{after: func() { w.kill(f, f.from, crashPlan{keepSent: true}, true) }}
	case KillTo:
		w.kill(f, f.to, crashPlan{}, false)
	case RestartTo:
		w.kill(f, f.to, crashPlan{}, true)
	}
	return verdict{}
}

// kill crashes one party. A host crashes as a whole. An application does not belong to
// the world, so its pipe breaks, and the function set by OnKillApp must end the
// application itself.
func (w *World) kill(f *Frame, p party, plan crashPlan, restart bool) {
	if p.app != nil {
		w.mu.Lock()
		p.app.die(ErrDead, plan)
		tell := w.onKillApp
		w.mu.Unlock()
		if tell != nil {
			tell(f)
		}
		return
	}
	if p.host == nil {
		return
	}
	p.host.crash(plan)
	if restart {
		p.host.RestartAfter(w.RestartDelay)
	}
}

// Recorder collects the frames of a run, so that later runs can disturb the same ones.
type Recorder struct {
	keep func(*Frame) bool

	mu     sync.Mutex // guards frames
	frames []Frame
}

// Record sets a hook that delivers all frames, and returns the Recorder that collects
// them. It collects the frames for which keep returns true; if keep is nil, all.
func (w *World) Record(keep func(*Frame) bool) *Recorder {
	r := &Recorder{keep: keep}
	w.OnFrame(r.hook)
	return r
}

func (r *Recorder) hook(f *Frame) Action {
	if r.keep == nil || r.keep(f) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.frames = append(r.frames, *f)
	}
	return Deliver
}

// Frames returns the frames collected so far, in the order in which they were sent.
func (r *Recorder) Frames() []Frame {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]Frame(nil), r.frames...)
}

// At returns a hook that does action to the frame with this key, and delivers all others.
// hit reports whether there was such a frame.
func At(key string, action Action) (hook func(*Frame) Action, hit func() bool) {
	var mu sync.Mutex
	done := false
	hook = func(f *Frame) Action {
		if f.Key() != key {
			return Deliver
		}
		mu.Lock()
		defer mu.Unlock()
		done = true
		return action
	}
	hit = func() bool {
		mu.Lock()
		defer mu.Unlock()
		return done
	}
	return hook, hit
}
