package membership

import "sync"

// askedAtOnce limits how many agents are asked at the same time.
const askedAtOnce = 64

// Each calls f for all items concurrently, and returns the results in the order of the items.
func Each[T, R any](items []T, f func(T) R) []R {
	results := make([]R, len(items))
	room := make(chan struct{}, askedAtOnce)
	var group sync.WaitGroup
	for i, item := range items {
		room <- struct{}{}
		group.Go(func() {
			defer func() { <-room }()
			results[i] = f(item)
		})
	}
	group.Wait()
	return results
}
