//go:build stepwise

package promise

import (
	"cmp"
	"hash/maphash"
	"math/bits"
	"reflect"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/fsm"
)

// This file recognizes a state that the search has seen. It reads a world by reflection, so a new field
// of the product counts without being listed. Functions and channels are not read.

// ignored lists the types and fields that decide nothing, or that sum reads in another way.
var ignored = strings.Fields(`
	*slog.Logger trace.Tracer context.Context sync.Mutex sync.WaitGroup sync.Cond time.Time error impl.MessageState
	*semaphore.Weighted throttle.Lines session.Config plain.Config lines.Config raftlock.config
	*consensus.Node *consensus.entryTimes consensus.confirmer consensus.distance *leader.holderTraces
	leader.holdTimes leader.arrivals leader.progress leader.room plain.holdTable *watch.Replica uplink.Window session.waves

	world.scenario world.trace world.log lockInLog.LockInfo Leadership.commitTime Leader.lastLook downlink.heard downlink.heardAt
	Host.now Host.heard pending.sentAt Client.answers call.answersBefore observed.measured observer.holdsAtResume stream.queueBytes Session.attempt leaseState.nextCheck Outcome.Changes`)

// hasher hashes worlds. The zero value is ready to use.
type hasher struct {
	fields  map[reflect.Type][]int // the fields of each struct that count
	numbers map[uintptr]uint64     // the pointers that were followed, in their order
}

var hashSeed = maphash.MakeSeed()

func (h *hasher) sum(w *world) uint64 {
	if h.fields == nil {
		h.fields, h.numbers = map[reflect.Type][]int{}, map[uintptr]uint64{}
	}
	clear(h.numbers)
	sum := h.add(1, reflect.ValueOf(w))
	for _, s := range []*server{w.leader, w.deposed} {
		if s != nil {
			sum = mix(sum, s.state().Hash())
		}
	}
	if w.owner != nil { // the leader looks for the owner's last hold in its recent changes
		sum = mix(sum, lastChange(w.leader, w.leader.changes.Freed))
		sum = mix(sum, lastChange(w.leader, w.leader.changes.Taken))
	}
	return sum
}

func lastChange(s *server, changedSince func(fsm.ID, uint64) (changed, known bool)) (index uint64) {
	for index = s.changes.Index(); index > 0; index-- {
		if changed, _ := changedSince(ownerID, index-1); changed {
			break
		}
	}
	return index
}

func mix(sum, v uint64) uint64 {
	hi, lo := bits.Mul64(sum^v^0xa0761d6478bd642f, 0xe7037ed1a0b428db)
	return hi ^ lo + sum
}

func (h *hasher) add(sum uint64, v reflect.Value) uint64 {
	switch v.Kind() {
	case reflect.Bool:
		if v.Bool() {
			return mix(sum, 1)
		}
	case reflect.String:
		return mix(sum, maphash.String(hashSeed, v.String()))
	case reflect.Struct:
		for _, i := range h.fieldsOf(v.Type()) {
			sum = h.add(sum, v.Field(i))
		}
		return sum
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 && (v.Kind() == reflect.Slice || v.CanAddr()) {
			return mix(sum, maphash.Bytes(hashSeed, v.Bytes()))
		}
		for i := range v.Len() {
			sum = h.add(sum, v.Index(i))
		}
		return mix(sum, uint64(v.Len()))
	case reflect.Interface:
		if !v.IsNil() {
			return h.add(mix(sum, maphash.String(hashSeed, v.Elem().Type().String())), v.Elem())
		}
	case reflect.Pointer:
		if !v.IsNil() {
			return h.addPointer(sum, v)
		}
	case reflect.Map:
		if v.Len() > 0 {
			return h.addMap(sum, v)
		}
	default:
		switch {
		case v.CanInt():
			return mix(sum, uint64(v.Int()))
		case v.CanUint():
			return mix(sum, v.Uint())
		case v.CanFloat():
			return mix(sum, uint64(v.Float()))
		}
	}
	return mix(sum, 0)
}

func (h *hasher) addPointer(sum uint64, v reflect.Value) uint64 {
	at := v.Pointer() + v.Type().Elem().Size()<<48 // a struct and its first field have one address
	if n, ok := h.numbers[at]; ok {
		return mix(sum, n)
	}
	h.numbers[at] = uint64(len(h.numbers)) + 2
	return h.add(mix(sum, 1), v.Elem())
}

func (h *hasher) addMap(sum uint64, v reflect.Value) uint64 {
	type pair struct {
		key   uint64
		value reflect.Value
	}
	pairs := make([]pair, 0, 8)
	for i := v.MapRange(); i.Next(); {
		pairs = append(pairs, pair{h.add(1, i.Key()), i.Value()})
	}
	slices.SortFunc(pairs, func(a, b pair) int { return cmp.Compare(a.key, b.key) })
	for _, p := range pairs {
		sum = h.add(mix(sum, p.key), p.value)
	}
	return sum
}

func (h *hasher) fieldsOf(t reflect.Type) []int {
	all, ok := h.fields[t]
	if ok {
		return all
	}
	for i := range t.NumField() {
		f := t.Field(i)
		if k := f.Type.Kind(); k != reflect.Func && k != reflect.Chan && f.Name != "sizeCache" && f.Name != "unknownFields" &&
			!slices.Contains(ignored, f.Type.String()) && !slices.Contains(ignored, t.Name()+"."+f.Name) {
			all = append(all, i)
		}
	}
	h.fields[t] = all
	return all
}
