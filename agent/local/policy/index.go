package policy

import (
	"iter"
	"slices"

	"github.com/raftlock/raftlock/fsm"
)

// An index finds the few rules, or quotas, that can fit a lock and a caller, so that the others cost
// nothing. It only narrows the search: whoever uses it still compares the selectors. It is immutable
// once it is filled.
type index struct {
	// entries are filed under the fixed start of their pattern, and then under their selector.
	entries map[string]map[whoKey][]entry
	// The sorted lengths of the fixed starts: those of locks, and those of units and pods.
	lockLengths, placeLengths []int
	// groups has the gids in the selectors. A caller may be in hundreds of other groups.
	groups map[uint32]bool
	room   int // what is left of pairsMax
}

// An entry is a part of a rule or a quota: one or all of its patterns, with one or all of its selectors.
type entry struct {
	item  int // index in Policy.rules or Policy.quotas
	locks []string
	who   []selector
}

// whoKey files a selector. Entries under the zero key can fit any caller.
type whoKey struct {
	kind kind
	id   uint32
	text string // the fixed start of a unit or a pod, or a name without an id
	// all marks the key with all selectors of the kind, for callers of whom that is unknown.
	all bool
}

// failedLookups is the key of the users and groups whose lookup has failed. They may fit any caller.
var failedLookups = whoKey{all: true}

const (
	// pairedMax keeps long lists from being multiplied. If both of an item are longer, only its locks are filed.
	pairedMax = 4
	// pairsMax bounds the memory of an index, because YAML's aliases let a small file repeat long lists. An item
	// that finds no room is filed once, where every search reads it.
	pairsMax = 50_000
)

// buildIndexes must be called after each change of the rules, the quotas or their ids.
func (p *Policy) buildIndexes() {
	p.ruleIndex, p.quotaIndex = newIndex(), newIndex()
	for i, r := range p.rules {
		p.ruleIndex.add(i, r.locks, r.who)
	}
	for i, q := range p.quotas {
		p.quotaIndex.add(i, q.locks, q.who)
	}
}

func newIndex() *index {
	return &index{entries: map[string]map[whoKey][]entry{}, groups: map[uint32]bool{}, room: pairsMax}
}

// add files an item. Items must be added in their order.
func (x *index) add(item int, locks []string, who []selector) {
	locks = orAllLocks(locks)
	paired, pairs := min(len(locks), len(who)) <= pairedMax, len(locks)
	if paired {
		pairs *= len(who)
	}
	if pairs > x.room {
		x.file("", whoKey{}, entry{item, locks, who})
		return
	}
	x.room -= pairs
	for i, pattern := range locks {
		start := fsm.FixedStart(pattern)
		if !paired {
			x.file(start, whoKey{}, entry{item, locks[i : i+1], who})
			continue
		}
		for j, s := range who {
			key, e := s.key(), entry{item, locks[i : i+1], who[j : j+1]}
			x.file(start, key, e)
			switch {
			case s.kind == anyone || s.kind == http:
				continue
			case s.kind == unit || s.kind == pod:
				x.placeLengths = withLength(x.placeLengths, key.text)
			case !s.answered:
				x.file(start, failedLookups, e)
			case s.kind == group:
				x.groups[key.id] = true
			}
			x.file(start, whoKey{kind: s.kind, all: true}, e)
		}
	}
}

func (x *index) file(start string, key whoKey, e entry) {
	if x.entries[start] == nil {
		x.entries[start], x.lockLengths = map[whoKey][]entry{}, withLength(x.lockLengths, start)
	}
	x.entries[start][key] = append(x.entries[start][key], e)
}

// orAllLocks returns the patterns, or the pattern for all locks if there are none.
func orAllLocks(patterns []string) []string {
	if len(patterns) == 0 {
		return []string{"*"}
	}
	return patterns
}

func withLength(lengths []int, start string) []int {
	if i, found := slices.BinarySearch(lengths, len(start)); !found {
		return slices.Insert(lengths, i, len(start))
	}
	return lengths
}

func (s selector) key() whoKey {
	switch {
	case s.kind == anyone:
		return whoKey{}
	case s.kind == unit || s.kind == pod:
		return whoKey{kind: s.kind, text: fsm.FixedStart(s.value)}
	case s.id.Exists:
		return whoKey{kind: s.kind, id: s.id.Number}
	}
	return whoKey{kind: s.kind, text: s.value}
}

// callerKeys appends the keys of all selectors that fit a caller, or may.
func (x *index) callerKeys(keys []whoKey, c *Caller) []whoKey {
	keys = append(keys, whoKey{})
	switch {
	case c.TCP:
		return append(keys, whoKey{kind: http})
	case c.Unidentified:
		keys = append(keys, whoKey{kind: user, all: true}, whoKey{kind: group, all: true})
	default:
		keys = append(keys, failedLookups, whoKey{kind: user, id: c.UID})
		for _, id := range c.Groups {
			if x.groups[id] {
				keys = append(keys, whoKey{kind: group, id: id})
			}
		}
	}
	if c.Unplaced {
		return append(keys, whoKey{kind: unit, all: true}, whoKey{kind: pod, all: true})
	}
	return x.placeKeys(x.placeKeys(keys, unit, c.Unit), pod, c.Pod)
}

// widerKeys returns the keys of all selectors that include s.
func (x *index) widerKeys(s selector) []whoKey {
	switch s.kind {
	case anyone:
		return []whoKey{{}}
	case unit, pod:
		return x.placeKeys([]whoKey{{}}, s.kind, s.value)
	}
	return []whoKey{{}, s.key()}
}

// placeKeys appends the keys of the patterns that can match a unit or a pod.
func (x *index) placeKeys(keys []whoKey, k kind, name string) []whoKey {
	for _, n := range x.placeLengths {
		if n <= len(name) {
			keys = append(keys, whoKey{kind: k, text: name[:n]})
		}
	}
	return keys
}

// lists appends what is filed under each of the keys, for each fixed start with which lock begins. A list
// is in the order of its items, and may be empty.
func (x *index) lists(lists [][]entry, lock string, keys []whoKey) [][]entry {
	for _, n := range x.lockLengths {
		if n > len(lock) {
			break
		}
		if byWho := x.entries[lock[:n]]; byWho != nil {
			for _, key := range keys {
				lists = append(lists, byWho[key])
			}
		}
	}
	return lists
}

// items yields, once each and in their order, the items that cover a lock and can fit a caller.
func (x *index) items(c *Caller, lock string) iter.Seq[int] {
	return func(yield func(int) bool) {
		lists := x.lists(make([][]entry, 0, 16), lock, x.callerKeys(make([]whoKey, 0, 8), c))
		for last := -1; ; {
			if lists = slices.DeleteFunc(lists, func(list []entry) bool { return len(list) == 0 }); len(lists) == 0 {
				return
			}
			first := 0
			for i, list := range lists {
				if list[0].item < lists[first][0].item {
					first = i
				}
			}
			if e := &lists[first][0]; e.item != last && covers(e.locks, lock) {
				if last = e.item; !yield(last) {
					return
				}
			}
			lists[first] = lists[first][1:]
		}
	}
}
