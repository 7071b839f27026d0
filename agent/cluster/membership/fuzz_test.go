package membership

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// FuzzRecord verifies that decodeRecord either returns an ErrRecord, an ErrLater or a record of this
// server. Such a record must stay the same when it is written and read again.
func FuzzRecord(f *testing.F) {
	one := &list{ClusterID: "c", Founder: "a", Members: []peer{{"a", "s", "10.0.0.1:7950"}, {"b", "t", "10.0.0.2:7950"}}}
	for _, r := range []record{
		{Version: 1, ServerID: "s"},
		{Version: 1, ServerID: "s", Cluster: "c", Listed: true, Own: one, Founded: true, Told: true, Promise: one},
		{Version: 1, ServerID: "s", Forgotten: []string{"d"}},
		{Version: 1, ServerID: "s", VersionFirst: 1, Cluster: "c", Listed: true, Members: one.Members},
		{Version: command.VersionNewest + 1, ServerID: "s"}, {Version: 1, ServerID: "t"},
	} {
		data, err := json.Marshal(r)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := decodeRecord(data, "s")
		if err != nil {
			if !errors.Is(err, ErrRecord) && !errors.Is(err, ErrLater) {
				t.Errorf("%v is no %v", err, ErrRecord)
			}
			return
		}
		if r.ServerID != "s" || r.Version < 1 || r.Version > command.VersionNewest {
			t.Errorf("another's record: %+v", r)
		}
		_, _, _ = r.openList(), r.published(), r.mayStart("c")
		written, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := decodeRecord(written, "s"); err != nil || !reflect.DeepEqual(normal(again), normal(r)) {
			t.Errorf("%+v is read again as %+v (%v)", r, again, err)
		}
	})
}

// normal replaces an empty list by nil, because both look the same in a file.
func normal(r record) record {
	if len(r.Forgotten) == 0 {
		r.Forgotten = nil
	}
	return r
}

// FuzzList verifies that readList either refuses a list from a peer, or returns one
// that has n different agents, its founder among them. Such a list must stay the same
// when it comes back from the disk or from another peer.
func FuzzList(f *testing.F) {
	one := &list{ClusterID: "c", Founder: "a", Members: []peer{{"a", "s", "10.0.0.1:7950"}, {"b", "t", "10.0.0.2:7950"}}}
	for _, m := range []*linkpb.FoundingList{
		one.message(), {}, {ClusterId: "c", Founder: "z", Members: one.message().Members},
		{ClusterId: "c", Founder: "a", Members: []*linkpb.FoundingMember{{Name: "a"}, {Name: "a"}}},
	} {
		data, err := proto.Marshal(m)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data, uint8(2))
	}
	f.Fuzz(func(t *testing.T, data []byte, n uint8) {
		m := &linkpb.FoundingList{}
		if proto.Unmarshal(data, m) != nil {
			return
		}
		l := readList(m, int(n))
		if l == nil {
			return
		}
		if len(l.Members) != int(n) || l.byName(l.Founder) == nil {
			t.Errorf("%+v", l)
		}
		if again := readList(l.message(), int(n)); !reflect.DeepEqual(again, l) {
			t.Errorf("%+v is told as %+v", l, again)
		}
		written, err := json.Marshal(record{Version: 1, ServerID: "s", Promise: l})
		if err != nil {
			t.Fatal(err)
		}
		if r, err := decodeRecord(written, "s"); err != nil || !reflect.DeepEqual(r.Promise, l) {
			t.Errorf("%+v is read again as %+v (%v)", l, r.Promise, err)
		}
	})
}
