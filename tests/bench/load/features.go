package load

import "context"

// These name an unrelated lock beside a feature, and the same lock at servers without the feature.
const (
	CostBeside = "unrelated lock"
	CostAlone  = "lock alone"
)

// Features has the measurements that RaftLock and etcd both get. Each leaves its locks, waiters or watches in place.
var Features = map[string]func(*Trial){
	"locks":      (*Trial).locks,
	"waits":      func(t *Trial) { t.ring("hand-off", Subject.Lock) },
	"elections":  func(t *Trial) { t.ring("term of a leader", Subject.Campaign) },
	"watches":    (*Trial).watches,
	"deliveries": (*Trial).deliveries,
}

// locks measures what applications and operators do while many locks are held.
func (t *Trial) locks() {
	names, n := t.Names(), 0
	t.OK(t.App.Hold(t.Ctx, names))
	t.Repeat("lock and release", 1, t.Unrelated)
	t.Repeat("read of one lock", 1, func() error { n++; return t.App.Read(t.Ctx, names[n%t.Size], false) })
	t.Repeat("stale read of one lock", 1, func() error { n++; return t.App.Read(t.Ctx, names[n%t.Size], true) })
	t.Listing("list, for each lock", t.Size, t.Size, func() (int, error) { return t.App.List(t.Ctx, namesPrefix) })
	t.Listing("list of a prefix with one lock", 1, 1, func() (int, error) { return t.App.List(t.Ctx, names[0]) })
	t.Repeat("scrape", 1, t.Scrape)
	t.Command("CLI's list, for each lock", t.Size, t.Size, t.ListAll...)
	t.Command("CLI's backup, for each lock", t.Size, 0, t.Backup...)
	t.Command("CLI's lock and release", 1, 0, t.RunJob...)
	t.RepeatCommands("CLI's lock among 4 contenders", 4, func() error {
		return Each(4, func(int) error { _, err := t.Run(t.Ctx, t.RunJob...); return err })
	})
}

// ring measures how a lock goes from one application to the next. After its turn, each waits again.
func (t *Trial) ring(what string, take func(Subject, context.Context, string) (func(context.Context) error, error)) {
	apps := make([]Subject, t.Size)
	for i := range apps {
		if apps[i] = t.open(); t.Err != nil {
			return
		}
	}
	t.Repeat(what, 1, t.Crowd(func(i int, step func()) error {
		for {
			release, err := take(apps[i], t.Ctx, "contested")
			if err != nil {
				return err
			}
			step()
			if err := release(t.Ctx); err != nil {
				return err
			}
		}
	}))
}

// watches measures watches of different prefixes.
func (t *Trial) watches() {
	names := t.Names()
	t.Starts("start of a watch", func(ctx context.Context, i int, step func()) error { return t.App.Watch(ctx, names[i]+"/", step) })
}

// deliveries measures watches of one prefix. A lock and its release are two changes.
func (t *Trial) deliveries() {
	next := t.Crowd(func(_ int, step func()) error { return t.App.Watch(t.Ctx, "watched/", step) })
	t.OK(Times(t.Size, next))
	t.Repeat("change, for each watch that gets it", 2*t.Size, func() error {
		if err := t.LockOnce("watched/lock"); err != nil {
			return err
		}
		return Times(t.Size, next)
	})
}
