package tenants

import (
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// slowStore takes a second for each write, and keeps nothing.
type slowStore struct{}

func (slowStore) Load(string) ([]byte, error) { return nil, nil }

func (slowStore) Save(string, []byte) error {
	time.Sleep(time.Second)
	return nil
}

// If the wait stopped virtual time, this test would hang, and so would the simulator.
func TestLearningWaitsForALoadThatWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRegistry(Config{Store: slowStore{}, Log: slog.New(slog.DiscardHandler)})
		var loading sync.WaitGroup
		loading.Go(func() {
			if err := r.Load("tenants:\n  shop: {locks: [shop/]}\n"); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		began := time.Now()
		r.LearnFirstPrefixes([]byte("{}"))
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("waited for %v, want the write's second", waited)
		}
		loading.Wait()
	})
}
