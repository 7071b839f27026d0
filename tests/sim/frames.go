package sim

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"sync"
	"time"
)

// FrameRef names a frame of a short test story, so that it can be found in another run of
// the same story. It names hosts by their roles ("leader", for example), and K counts
// from the story's beginning.
type FrameRef struct {
	Kind, From, To string
	K              uint64
}

func (r FrameRef) String() string {
	return fmt.Sprintf("%s %s->%s #%d", r.Kind, r.From, r.To, r.K)
}

// FrameFault is one fault at one frame.
type FrameFault struct {
	Frame  FrameRef
	Action Action
	// Relink, if true, is done instead of Action. The frame arrives, and then its stream
	// breaks at the sender's end, so the answer is lost. The sender must connect again,
	// reconcile, and repeat its request.
	Relink bool
}

func (f FrameFault) String() string {
	if f.Relink {
		return "relink at " + f.Frame.String()
	}
	return f.Action.String() + " at " + f.Frame.String()
}

// rank returns a number by which faults can be sorted into a random order. It depends
// only on the fault's name and the seed.
func (f FrameFault) rank(seed uint64) uint64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%d %s", seed, f)
	x := h.Sum64() // similar names have similar high bits in FNV, so mix the bits
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	return x ^ x>>29
}

// FaultsOf returns all faults that are possible at one frame:
//
//   - The frame and its connection are lost.
//   - The frame arrives, and then its connection breaks.
//   - The sender crashes before or after it has sent the frame.
//   - The receiver crashes before the frame arrives.
//
// For agents there are two variants of a crash: the agent restarts soon, or only when the
// world is healed. An application never comes back.
func FaultsOf(f *Frame) []FrameFault {
	actions := []Action{Cut, KillFrom, KillFromSent, KillTo}
	if f.from.app == nil {
		actions = append(actions, RestartFrom, RestartFromSent)
	}
	if f.to.app == nil {
		actions = append(actions, RestartTo)
	}
	var out []FrameFault
	for _, a := range actions {
		out = append(out, FrameFault{Action: a})
	}
	if streamed(f.Kind) {
		out = append(out, FrameFault{Relink: true})
	}
	return out
}

// streamed reports whether a frame of this kind is part of a stream, and not a datagram.
// Datagrams need no Relink: cutting the answer has the same effect, because the sender
// then repeats the datagram.
func streamed(kind string) bool {
	path, _, _ := strings.Cut(kind, "/")
	return path != "raft" && path != "ask" && kind != "link-up/hello" && kind != "link-down/welcome"
}

// Aim is a hook that injects one fault at one frame. Without a target, it only collects
// the frames and the faults that are possible at them. It counts frames from the call of
// Arm on.
type Aim struct {
	w    *World
	keep func(*Frame) bool

	mu     sync.Mutex // guards the rest
	roles  map[string]string
	seen   map[FrameRef]uint64 // how many frames there were, by a FrameRef whose K is 0
	kept   map[FrameRef][]FrameFault
	target FrameFault
	hit    *Frame
}

// AimAt returns an Aim, which does nothing before Arm. It ignores frames for which keep
// returns false. If target is empty, it only collects frames.
func AimAt(w *World, target FrameFault, keep func(*Frame) bool) *Aim {
	return &Aim{
		w: w, keep: keep, target: target,
		seen: make(map[FrameRef]uint64), kept: make(map[FrameRef][]FrameFault),
	}
}

// Arm starts the Aim. roles has the role of each host whose name is not its role.
func (a *Aim) Arm(roles map[string]string) {
	a.roles = roles
	a.w.OnFrame(a.hook)
}

// Faults returns all faults that are possible at the frames collected so far. They are
// sorted by their names; the order has no other meaning.
func (a *Aim) Faults() []FrameFault {
	a.mu.Lock()
	defer a.mu.Unlock()
	var out []FrameFault
	for _, faults := range a.kept {
		out = append(out, faults...)
	}
	slices.SortFunc(out, func(x, y FrameFault) int { return cmp.Compare(x.String(), y.String()) })
	return out
}

// Hit returns the frame at which the fault was injected, or nil.
func (a *Aim) Hit() *Frame {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.hit
}

func (a *Aim) role(name string) string {
	app, host, isApp := strings.Cut(name, "@")
	if !isApp {
		host = name
	}
	if r, ok := a.roles[host]; ok {
		host = r
	}
	if isApp {
		return app + "@" + host
	}
	return host
}

func (a *Aim) hook(f *Frame) Action {
	if !a.keep(f) {
		return Deliver
	}
	a.mu.Lock()
	ref := FrameRef{Kind: f.Kind, From: a.role(f.From), To: a.role(f.To)}
	a.seen[ref]++
	ref.K = a.seen[ref]
	if a.target.Frame.Kind == "" {
		faults := FaultsOf(f)
		for i := range faults {
			faults[i].Frame = ref
		}
		a.kept[ref] = faults
	}
	aimed := ref == a.target.Frame
	if aimed {
		a.hit = f
	}
	a.mu.Unlock()
	if !aimed {
		return Deliver
	}
	if a.target.Relink {
		a.w.Logf("%s: relink", f.Key())
		a.w.breakBehind(f)
		return Deliver
	}
	return a.target.Action
}

// breakBehind breaks a frame's stream at its sender's end, as soon as the frame was sent.
func (w *World) breakBehind(f *Frame) {
	kind, _, _ := strings.Cut(f.Kind, "/")
	time.AfterFunc(time.Nanosecond, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, s := range slices.Backward(w.streams) {
			for _, e := range s.ends {
				if e.err == nil && e.kind == kind && e.party.name == f.From && e.peer.party.name == f.To {
					e.die(ErrBroken, crashPlan{keepSent: true})
					return
				}
			}
		}
	})
}
