package hraft

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestElectionStorm starts rival elections, and cuts the power, mostly while votes are being written. A server
// returns with what had reached its disk, and sometimes runs the library alone.
//
// It runs stormSeeds seeds, from RAFTLOCK_SEED or 1. With RAFTLOCK_SEARCH=1m, it runs fresh ones for that long. A
// seed fixes the faults, but neither the library's timers nor the order of goroutines.
func TestElectionStorm(t *testing.T) {
	needs.Long(t)
	const stormSeeds = 100
	first, search := uint64(1), time.Duration(0)
	var err error
	if text := os.Getenv("RAFTLOCK_SEARCH"); text != "" {
		first = rand.Uint64N(1 << 40)
		search, err = time.ParseDuration(text)
	}
	if text := os.Getenv("RAFTLOCK_SEED"); text != "" && err == nil {
		first, err = strconv.ParseUint(text, 10, 64)
	}
	if err != nil {
		t.Fatalf("RAFTLOCK_SEARCH must be a duration, and RAFTLOCK_SEED a number: %v", err)
	}
	var runs, leaders, entries, failures, inVotes int
	for began := time.Now(); runs < stormSeeds || time.Since(began) < search; runs++ {
		seed := first + uint64(runs)
		bubble(t, func(t *testing.T) {
			s := newStorm(t, seed)
			for range 100 {
				s.step()
			}
			s.end()
			leaders, entries = leaders+len(s.leaders), entries+len(s.applied)
			failures, inVotes = failures+s.failures, inVotes+s.inVotes
			if t.Failed() {
				t.Logf("again: RAFTLOCK_SEED=%d go test ./consensus/hraft -run TestElectionStorm", seed)
			}
		})
	}
	t.Logf("%d seeds from %d: %d leaders, %d entries, %d power failures, %d of them while a candidate wrote its vote",
		runs, first, leaders, entries, failures, inVotes)
	if leaders < 2*runs || entries < 10*runs || inVotes < runs {
		t.Error("too little has happened")
	}
}

// storm is the run of one seed.
type storm struct {
	t       *testing.T
	rand    *rand.Rand // only for the test's goroutine
	net     *rafttest.Network
	members raft.Configuration
	boots   []*boot // only for the test's goroutine
	tasks   sync.WaitGroup

	failures, inVotes int

	mu      sync.Mutex // guards the rest
	delays  *rand.Rand
	latest  map[raft.ServerID]*boot
	leaders map[uint64]*boot
	votes   map[stormVote]raft.ServerID // for whom
	applied map[uint64]string
}

type stormVote struct {
	voter raft.ServerID
	term  uint64
}

func newStorm(t *testing.T, seed uint64) *storm {
	s := &storm{
		t: t, rand: rand.New(rand.NewPCG(seed, 1)), delays: rand.New(rand.NewPCG(seed, 2)), net: rafttest.NewNetwork(),
		latest: make(map[raft.ServerID]*boot), leaders: make(map[uint64]*boot),
		votes: make(map[stormVote]raft.ServerID), applied: make(map[uint64]string),
	}
	s.net.Timeout = 2 * time.Second
	for i := range []int{2, 3, 3, 3, 5}[s.rand.IntN(5)] {
		id := raft.ServerID(fmt.Sprint("s", i))
		s.members.Servers = append(s.members.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id + ":1")})
	}
	for _, member := range s.members.Servers {
		disk := &platter{numbers: map[string]uint64{StoredTerm: 1}, InmemStore: raft.NewInmemStore()}
		_ = disk.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(s.members)})
		s.boots = append(s.boots, s.boot(member, disk))
	}
	return s
}

func (s *storm) step() {
	s.sleepUpTo(300 * time.Millisecond)
	i, j := s.rand.IntN(len(s.boots)), s.rand.IntN(len(s.boots))
	switch s.rand.IntN(14) {
	case 0:
		s.campaign(i, j)
		s.sleepUpTo(2 * s.boots[i].writeMax)
		s.cyclePower(i)
	case 1: // of the candidate's rival or voter
		s.campaign(i)
		s.sleepUpTo(2 * s.boots[j].writeMax)
		s.cyclePower(j)
		s.campaign(j)
	case 2:
		s.campaign(i, j)
	case 3:
		s.cyclePower(i)
	case 4:
		s.net.Cut(s.boots[i].Address, s.boots[j].Address)
	case 5, 6:
		s.net.Heal()
	}
	change, other := s.rand.IntN(25), s.members.Servers[j]
	for _, b := range s.boots {
		if b.raft.State() == raft.Leader {
			s.tasks.Go(func() { b.lead(change, other) })
		}
	}
}

func (s *storm) sleepUpTo(most time.Duration) { time.Sleep(time.Duration(s.rand.Int64N(int64(most)))) }

// delayUpTo is sleepUpTo for the servers' goroutines.
func (s *storm) delayUpTo(most time.Duration) {
	s.mu.Lock()
	delay := time.Duration(s.delays.Int64N(int64(most)))
	s.mu.Unlock()
	time.Sleep(delay)
}

func (s *storm) campaign(servers ...int) {
	q := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	for _, i := range servers {
		to := s.members.Servers[i]
		s.tasks.Go(func() { _ = s.net.Listen("outside:1").TimeoutNow(to.ID, to.Address, q, new(raft.TimeoutNowResponse)) })
	}
}

func (s *storm) cyclePower(i int) {
	b := s.boots[i]
	s.failures++
	if b.ours != nil && b.ours.StoresOwnVote() {
		s.inVotes++
	}
	s.boots[i] = s.boot(b.Server, b.powerOff())
}

func (s *storm) end() {
	for _, b := range s.boots {
		b.powerOff()
	}
	s.tasks.Wait()
	time.Sleep(time.Minute) // for the last writes and messages
}

// platter is what a disk has stored.
type platter struct {
	*raft.InmemStore // the log
	numbers          map[string]uint64
	candidate        []byte
}

func (p *platter) copy() *platter {
	c := &platter{InmemStore: raft.NewInmemStore(), numbers: maps.Clone(p.numbers), candidate: p.candidate}
	for i := uint64(1); ; i++ {
		l := new(raft.Log)
		if p.GetLog(i, l) != nil {
			return c
		}
		_ = c.StoreLog(l)
	}
}

// boot is one server, from its start until its power fails. Its goroutines run on for a moment after that, but
// reach neither the next boot's disk nor the network.
type boot struct {
	raft.Server
	storm    *storm
	raft     *raft.Raft
	alone    bool  // the library runs without our repairs
	ours     *Raft // nil if alone
	wire     *rafttest.Transport
	closing  chan struct{}
	writeMax time.Duration
	running  atomic.Bool // writes take no time before this
	off      atomic.Bool

	mu   sync.Mutex // guards disk
	disk *platter
}

func (s *storm) boot(member raft.Server, disk *platter) *boot {
	hooks := testHooks()
	b := &boot{Server: member, storm: s, disk: disk, wire: s.net.Listen(member.Address), closing: hooks.Closing}
	b.writeMax = []time.Duration{2, 20, 400}[s.rand.IntN(3)] * time.Millisecond
	b.alone = s.rand.IntN(4) == 0
	s.mu.Lock()
	s.latest[b.ID] = b
	s.mu.Unlock()
	cfg, store := DefaultConfig(), bootStore{disk.InmemStore, b}
	cfg.ServerID, cfg.Transport, cfg.Log, cfg.SnapshotInterval = b.ID, bootWire{b.wire, b}, testLog(), time.Hour
	cfg.Logs, cfg.Stable, cfg.Snapshots = store, store, raft.NewInmemSnapshotStore()
	var err error
	if b.alone {
		b.raft, err = raft.NewRaft(cfg.library(hooks.Notify), bootMachine{new(list), b}, store, store, cfg.Snapshots, cfg.Transport)
	} else {
		b.ours, err = Start(cfg, bootMachine{new(list), b}, hooks)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	if b.ours != nil {
		b.raft = b.ours.Raft
		b.wire.SetBusyAnswer(b.ours.AnswerBusy)
	}
	b.running.Store(true)
	return b
}

// powerOff returns what is on the disk.
func (b *boot) powerOff() *platter {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.off.Store(true)
	_ = b.wire.Close()
	close(b.closing)
	stopped := b.raft.Shutdown()
	b.storm.tasks.Go(func() { _ = stopped.Error() })
	return b.disk.copy()
}

// lead proposes some entries, and now and then takes or gives a vote. Appends are divided as on a narrow link.
func (b *boot) lead(change int, other raft.Server) {
	if b.ours != nil {
		b.ours.appendSizes.mu.Lock()
		b.ours.appendSizes.limits = map[raft.ServerID]int64{other.ID: 1}
		b.ours.appendSizes.mu.Unlock()
	}
	switch change {
	case 0:
		b.raft.DemoteVoter(other.ID, 0, time.Second)
	case 1, 2, 3:
		b.raft.AddVoter(other.ID, other.Address, 0, time.Second)
	}
	for i := range 3 {
		b.raft.Apply(fmt.Append(nil, b.ID, time.Now(), i), time.Second)
	}
}

// counts checks a vote of this server that has reached its candidate.
func (b *boot) counts(term uint64, candidate raft.ServerID) {
	b.mu.Lock()
	storedTerm, storedVote := b.disk.numbers[StoredTerm], b.disk.numbers[storedVoteTerm]
	b.mu.Unlock()
	s := b.storm
	s.mu.Lock()
	defer s.mu.Unlock()
	if (storedTerm < term || storedVote < term) && !s.t.Failed() {
		s.t.Errorf("the vote of %s counts in term %d, but its disk has term %d and a vote in term %d", b.ID, term, storedTerm, storedVote)
	}
	if earlier, voted := s.votes[stormVote{b.ID, term}]; voted && earlier != candidate {
		s.t.Errorf("%s has voted for %s and for %s in term %d", b.ID, earlier, candidate, term)
	}
	s.votes[stormVote{b.ID, term}] = candidate
}

// bootStore is the disk as Raft sees it. The power may fail before a write reaches it, or before that returns.
type bootStore struct {
	raft.LogStore
	of *boot
}

func (s bootStore) write(change func(*platter) error) error {
	b := s.of
	if b.running.Load() {
		b.storm.delayUpTo(b.writeMax)
		defer b.storm.delayUpTo(b.writeMax / 4)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return change(b.disk)
}

func (s bootStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

func (s bootStore) StoreLogs(l []*raft.Log) error {
	return s.write(func(p *platter) error { return p.StoreLogs(l) })
}

func (s bootStore) DeleteRange(low, high uint64) error {
	return s.write(func(p *platter) error { return p.DeleteRange(low, high) })
}

func (s bootStore) Set(_, value []byte) error {
	return s.write(func(p *platter) error { p.candidate = value; return nil })
}

func (s bootStore) SetUint64(key []byte, value uint64) error {
	return s.write(func(p *platter) error {
		// The library stores a vote's term before its candidate. After a power failure between the two, it
		// would vote for the last term's candidate without looking at the log. That fault is not ours to find.
		if s.of.alone && string(key) == storedVoteTerm {
			p.candidate = []byte(nobody)
		}
		p.numbers[string(key)] = value
		return nil
	})
}

func (s bootStore) Get([]byte) ([]byte, error) {
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	return s.of.disk.candidate, nil
}

func (s bootStore) GetUint64(key []byte) (uint64, error) {
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	return s.of.disk.numbers[string(key)], nil
}

// bootWire sends nothing without power, delays some requests for votes, and checks each leader.
type bootWire struct {
	*rafttest.Transport
	of *boot
}

func (w bootWire) AppendEntries(id raft.ServerID, to raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	b, s := w.of, w.of.storm
	if b.off.Load() {
		time.Sleep(10 * time.Millisecond)
		return rafttest.ErrLost
	}
	if !b.alone { // there, a demoted server can win without a vote of its own
		b.counts(q.Term, b.ID)
	}
	s.mu.Lock()
	if other := s.leaders[q.Term]; other != nil && other != b {
		s.t.Errorf("%s and %s lead term %d", other.ID, b.ID, q.Term)
	}
	s.leaders[q.Term] = b
	s.mu.Unlock()
	return w.Transport.AppendEntries(id, to, new(*q), a) // a copy, because the sender may change q after a timeout
}

func (w bootWire) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	b, s := w.of, w.of.storm
	if b.off.Load() {
		return rafttest.ErrLost
	}
	if q.Term%3 == 0 {
		s.delayUpTo(600 * time.Millisecond)
	}
	err := w.Transport.RequestVote(id, to, q, a)
	if err == nil && a.Granted {
		s.mu.Lock()
		voter := s.latest[id]
		s.mu.Unlock()
		voter.counts(q.Term, b.ID)
	}
	return err
}

// bootMachine checks that all servers apply the same entries.
type bootMachine struct {
	*list
	of *boot
}

func (m bootMachine) Apply(l *raft.Log) any {
	s, entry := m.of.storm, fmt.Sprintf("%q of term %d", l.Data, l.Term)
	if m.of.off.Load() {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier, known := s.applied[l.Index]; known && earlier != entry {
		s.t.Errorf("entry %d was applied as %s and as %s", l.Index, earlier, entry)
	}
	s.applied[l.Index] = entry
	return nil
}
