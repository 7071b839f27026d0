package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	// LongTTL keeps renewals out of a trial's figures.
	LongTTL = time.Hour
	// namesPrefix begins the names of a trial's many locks.
	namesPrefix = "held/"
)

// Subject is an application with all the features that both RaftLock and etcd have.
type Subject interface {
	Application
	// Hold takes locks and keeps them.
	Hold(ctx context.Context, names []string) error
	// Campaign waits until the application leads, and returns a function that ends its term.
	Campaign(ctx context.Context, name string) (resign func(context.Context) error, err error)
	// List reads the locks below a prefix, and returns their number.
	List(ctx context.Context, prefix string) (int, error)
	// Watch reads the present holds below the prefix. It calls step when the watch has begun, and then for each release.
	Watch(ctx context.Context, prefix string, step func()) error
}

// Setup says what a trial measures, and where.
type Setup struct {
	Feature         string
	Size            int
	Seed            uint64
	Server, Metrics string // the address for applications, and the URL of the metrics
	// These are command lines. They run a job under a lock, list all locks, and save a backup.
	RunJob, ListAll, Backup []string
}

// Trial measures one feature at one size. Its fields Setup, Servers and Budget can be sent to another process in JSON.
type Trial struct {
	Setup
	Meter
	Ctx  context.Context                                           `json:"-"`
	Open func(ctx context.Context, server string) (Subject, error) `json:"-"`
	// App is the application that Connect has opened last.
	App Subject `json:"-"`

	opened  []Subject
	members sync.WaitGroup
}

// Connect opens an application, and warms it up.
func (t *Trial) Connect() bool {
	t.App = t.open()
	return t.Err == nil && t.OK(Times(20, t.Unrelated))
}

func (t *Trial) open() Subject {
	app, err := t.Open(t.Ctx, t.Server)
	if t.OK(err); err == nil {
		t.opened = append(t.opened, app)
	}
	return app
}

// Close waits for the crowds, and closes the applications. Ctx must have ended.
func (t *Trial) Close() {
	t.members.Wait()
	t.OK(Each(len(t.opened), func(i int) error { return t.opened[i].Close() }))
}

// Names returns as many different lock names as the size says. They are the same for the same seed.
func (t *Trial) Names() []string {
	random, names := rand.New(rand.NewPCG(t.Seed, 0)), make([]string, t.Size)
	for i := range names {
		names[i] = fmt.Sprintf("%s%08x/%d", namesPrefix, random.Uint32(), i)
	}
	return names
}

// Unrelated takes and releases a lock that no feature uses.
func (t *Trial) Unrelated() error { return t.LockOnce("unrelated") }

// LockOnce takes and releases a lock.
func (t *Trial) LockOnce(name string) error {
	unlock, err := t.App.Lock(t.Ctx, name)
	if err != nil {
		return err
	}
	return unlock(t.Ctx)
}

// Command measures a command. Its output must name at least that many of the locks of Names.
func (t *Trial) Command(what string, items, names int, argv ...string) {
	t.RepeatCommands(what, items, func() error {
		said, err := t.Run(t.Ctx, argv...)
		if got := strings.Count(said, namesPrefix); err == nil && got < names {
			return fmt.Errorf("%v names %d locks, want %d", argv, got, names)
		}
		return err
	})
}

// Listing measures a function that lists locks, and must find that many.
func (t *Trial) Listing(what string, items, want int, list func() (int, error)) {
	t.Repeat(what, items, func() error {
		got, err := list()
		if err == nil && got != want {
			return fmt.Errorf("found %d locks, want %d", got, want)
		}
		return err
	})
}

// Scrape reads the metrics.
func (t *Trial) Scrape() error {
	_, err := Body(http.Get(t.Metrics))
	return err
}

// Crowd runs as many goroutines as the size says, such as waiters or watches, until Ctx ends.
// They stop at each call of step, until a call of next lets one go on.
func (t *Trial) Crowd(member func(i int, step func()) error) (next func() error) {
	steps, failed := make(chan struct{}), make(chan error, t.Size)
	step := func() {
		select {
		case steps <- struct{}{}:
		case <-t.Ctx.Done():
		}
	}
	for i := range t.Size {
		t.members.Go(func() { failed <- cmp.Or(member(i, step), errors.New("a waiter or watch has ended")) })
	}
	return func() error {
		select {
		case <-steps:
			return nil
		case err := <-failed:
			return err
		}
	}
}

// Starts measures how a crowd starts at once, until each member has called step. Each turn has a new crowd, and one more stays.
func (t *Trial) Starts(what string, member func(ctx context.Context, i int, step func()) error) {
	for t.Err == nil {
		ctx, cancel := context.WithCancel(t.Ctx)
		start := func() error {
			return Times(t.Size, t.Crowd(func(i int, step func()) error { return member(ctx, i, step) }))
		}
		if !t.Once(what, t.Size, start) && t.Err == nil {
			t.OK(start())
			context.AfterFunc(t.Ctx, cancel)
			return
		}
		cancel()
	}
}

// Body returns the body of a successful answer.
func Body(a *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	if a.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %s", a.Request.URL, a.Status, text)
	}
	return text, err
}

// Each calls do for the numbers below n, 256 at a time, and returns one of the errors.
func Each(n int, do func(i int) error) error {
	errs := make([]error, min(n, 256))
	var all sync.WaitGroup
	for first := range errs {
		all.Go(func() {
			for i := first; i < n && errs[first] == nil; i += len(errs) {
				errs[first] = do(i)
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// Times calls do n times, or until it fails.
func Times(n int, do func() error) (err error) {
	for i := 0; i < n && err == nil; i++ {
		err = do()
	}
	return err
}
