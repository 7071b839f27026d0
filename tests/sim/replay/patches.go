package main

import _ "embed"

// patch changes a file under GOROOT/src.
type patch struct {
	file string
	why  string
	// from is the text that is replaced by to. It must be in the file exactly times times
	// (0 means once). If it is not, this is a different Go version from the one for which
	// the patches were written.
	from, to string
	times    int
}

// bubbled is the text of a file that is added to package runtime.
//
//go:embed bubbled.go.txt
var bubbled string

// patches change the Go runtime so that a process that runs one bubble does exactly the
// same each time. They are written for Go 1.27, and work only with one processor and
// without garbage collection.
var patches = []patch{
	{
		file: "runtime/synctest.go",
		why:  "a bubble starts in the same state in every run of a seed",
		from: `
	bubble.now = synctestBaseTime
`, to: `
	bubble.now = synctestBaseTime
	beginBubble()
`},

	// Which goroutine runs next.
	{
		file: "runtime/proc.go",
		why:  "bubbles have a run queue of their own, so that other goroutines cannot affect their order",
		from: `
func runqput(pp *p, gp *g, next bool) {
`, to: `
func runqput(pp *p, gp *g, next bool) {
	if gp.bubble != nil {
		bubbled.put(gp)
		return
	}
`}, {
		file: "runtime/proc.go",
		why:  "the same for goroutines that yield",
		from: `
	assertLockHeld(&sched.lock)

	sched.runq.pushBack(gp)
`, to: `
	assertLockHeld(&sched.lock)

	if gp.bubble != nil {
		bubbled.put(gp)
		return
	}
	sched.runq.pushBack(gp)
`}, {
		file: "runtime/proc.go",
		why:  "goroutines outside bubbles go first, so that the test's timeout can fire",
		from: `
		if t == h {
			return nil, false
		}
		gp := pp.runq[h%uint32(len(pp.runq))].ptr()
		if atomic.CasRel(&pp.runqhead, h, h+1) { // cas-release, commits consume
			return gp, false
`, to: `
		if t == h {
			return bubbled.take(), false
		}
		gp := pp.runq[h%uint32(len(pp.runq))].ptr()
		if atomic.CasRel(&pp.runqhead, h, h+1) { // cas-release, commits consume
			return gp, false
`}, {
		file: "runtime/proc.go",
		why:  "the scheduler counts the bubbles' queue as pending work",
		from: `return head == tail && runnext == 0
`, to: `return head == tail && runnext == 0 && bubbled.n == 0
`}, {
		file: "runtime/proc.go",
		why:  "a preempted goroutine resumes without losing its turn",
		from: `
	dropg()
	if preempted && sched.gcwaiting.Load() {
`, to: `
	dropg()
	if preempted && gp.bubble != nil {
		bubbled.put(gp)
		bubbled.resume = true
	} else if preempted && sched.gcwaiting.Load() {
`}, {
		file: "runtime/proc.go",
		why:  "its thread interrupts goroutines and takes processors from system calls, by the real clock",
		from: `const haveSysmon = GOARCH != "wasm"`,
		to:   `const haveSysmon = false`,
	}, {
		file: "runtime/sema.go",
		why:  "a mutex enters starvation mode after a millisecond of real time",
		from: `
func internal_sync_nanotime() int64 {
`, to: `
func internal_sync_nanotime() int64 {
	if b := getg().bubble; b != nil {
		return b.now
	}
`}, {
		file: "runtime/time.go",
		why:  "the removal of stopped timers must not depend on preemption",
		from: `
		if gp.preemptStop {
			return
		}
`, to: `
		_ = gp
`},

	// Random numbers.
	{
		file: "runtime/rand.go",
		why:  "maps, math/rand, hash/maphash: one stream in bubbles and one elsewhere, not one for each thread",
		from: `
	mp := getg().m
	c := &mp.chacha8
`, to: `
	if true {
		if getg().bubble != nil {
			return draw(&inside)
		}
		return draw(&outside)
	}
	mp := getg().m
	c := &mp.chacha8
`}, {
		file: "runtime/rand.go",
		why:  "the keys of hashes",
		from: `
	globalRand.state.Init(*seed)
`, to: `
	*seed = [32]byte{1}
	globalRand.state.Init(*seed)
`}, {
		file: "runtime/select.go",
		why:  "which of several ready cases a select takes",
		from: `cheaprandn(uint32(norder + 1))`,
		to:   `randn(uint32(norder + 1))`,
	}, {
		file: "runtime/time.go",
		why:  "the order of timers that are due at the same instant",
		from: `t.rand = cheaprand()`,
		to:   `t.rand = rand32()`,
	}, {
		file: "crypto/internal/sysrand/rand.go",
		why:  "crypto/rand",
		from: `
func Read(b []byte) {
`, to: `
//go:linkname random runtime.rand
func random() uint64

func Read(b []byte) {
	if true {
		for i := range b {
			b[i] = byte(random())
		}
		return
	}
`},

	// The addresses of memory. The order of maps whose keys are pointers depends on them.
	{
		file: "runtime/malloc.go",
		why:  "the heap's first address",
		from: `randomizeHeapBase = `,
		to:   `randomizeHeapBase = false && `,
	}, {
		file:  "runtime/iface.go",
		why:   "when a cache grows, and with it the heap",
		from:  `cheaprand()`,
		to:    `rand32()`,
		times: 4,
	}, {
		file: "runtime/proc.go",
		why:  "another thread would begin then, sooner or later, and allocate",
		from: `
	lockOSThread()

	if mp != &m0 {
`, to: `
	if mp != &m0 {
`}, {
		file: "runtime/proc.go",
		why:  "the same",
		from: `
	needUnlock = false
	unlockOSThread()
`, to: `
	needUnlock = false
`},
}
