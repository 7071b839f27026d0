package backlog

import (
	"fmt"
	"slices"
	"testing"
)

func filled(locks ...string) (*Queue[int], []*Place[int]) {
	var q Queue[int]
	var places []*Place[int]
	for i, lock := range locks {
		places = append(places, q.Push(lock, i))
	}
	return &q, places
}

func distinct(n int) (locks []string) {
	for i := range n {
		locks = append(locks, fmt.Sprint(i))
	}
	return locks
}

func wantOrder(t *testing.T, q *Queue[int], mayOvertake func(int) bool, want ...int) {
	t.Helper()
	var got []int
	for range want {
		got = append(got, q.Pop(mayOvertake))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTheOldestGoesFirstWhileNobodyGivesUp(t *testing.T) {
	q, places := filled("a", "b", "c", "a")
	q.Remove(places[1])
	wantOrder(t, q, nil, 0, 2, 3)
}

func TestACallerThatGivesUpLetsSomePass(t *testing.T) {
	q, _ := filled(distinct(20)...)
	q.GaveUp()
	wantOrder(t, q, nil, 19, 18, 17, 16, 15, 14, 13, 12, 0, 1)
}

func TestAcquiresOfOneLockKeepTheirOrder(t *testing.T) {
	q, _ := filled("old", "x", "y", "x", "x")
	q.GaveUp()
	wantOrder(t, q, nil, 1, 3, 4, 2, 0)
}

func TestTheOldestIsNotPassedForEver(t *testing.T) {
	q, _ := filled(distinct(100)...)
	for range oldestEvery {
		if q.GaveUp(); q.Pop(nil) == 0 {
			return
		}
	}
	t.Error("the oldest still waits")
}

func TestTheOwnerCanForbidPassing(t *testing.T) {
	q, _ := filled(distinct(4)...)
	q.GaveUp()
	wantOrder(t, q, func(i int) bool { return i == 3 }, 3, 0, 1, 2)
}

// withBatch returns a Queue in which one group has the acquires 0 to n-1.
func withBatch(n int) *Queue[int] {
	var q Queue[int]
	var batch Group
	for i, lock := range distinct(n) {
		q.PushFor(&batch, lock, i)
	}
	return &q
}

func TestQuietSessionsGetEverySecondTurn(t *testing.T) {
	q := withBatch(5000)
	for i := range 1000 {
		q.PushFor(new(Group), fmt.Sprint("quiet", i), 10_000+i)
	}
	wantOrder(t, q, nil, 10_000, 0, 10_001, 1)
	q.GaveUp()
	wantOrder(t, q, nil, 10_999, 10_998, 10_997)
}

func TestAQuietSessionKeepsTheOrderOfItsLock(t *testing.T) {
	q := withBatch(100)
	q.PushFor(new(Group), "50", 100)
	q.PushFor(new(Group), "forbidden", 101)
	q.PushFor(new(Group), "free", 102)
	wantOrder(t, q, func(i int) bool { return i != 101 }, 102, 0, 1, 2)
}

func TestOnlyASessionWithFewAcquiresIsQuiet(t *testing.T) {
	for name, x := range map[string]struct{ batch, groups, each int }{"a smaller batch": {1000, 1, quietMax + 1}, "many small batches": {4, 100, 4}} {
		q := withBatch(x.batch)
		for range x.groups {
			var g Group
			for range x.each {
				q.PushFor(&g, fmt.Sprint(q.Len()), q.Len())
			}
		}
		q.PushFor(new(Group), "quiet", -1)
		t.Run(name, func(t *testing.T) { wantOrder(t, q, nil, -1, 0, 1) })
	}
}
