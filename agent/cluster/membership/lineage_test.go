package membership

import (
	"crypto/rand"
	"testing"
)

func TestLineage(t *testing.T) {
	first, err := NewID(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	ids := []string{first}
	for i := range 12 { // the tenth must come after the ninth
		id, err := ChildID(ids[i], ids[i], rand.Reader)
		if err != nil || len(id) > 64 { // more than gossip can tell
			t.Fatalf("%s: %v", id, err)
		}
		ids = append(ids, id)
	}
	for i, id := range ids {
		for j, other := range ids {
			if Descends(id, other) != (i > j) {
				t.Errorf("%s from %s: %t", id, other, Descends(id, other))
			}
		}
	}
	sibling, _ := ChildID(first, "", rand.Reader)
	for _, other := range []string{"", "0123456789abcdef0123456789abcdef", ids[1], "x-y-z", first + "-0-5a5a5a5a"} {
		if Descends(sibling, other) || Descends(other, sibling) {
			t.Errorf("%s and %q are taken for parent and child", sibling, other)
		}
	}
}

// A cluster that was restored on new hosts replaces theirs and the backup's, and so do the clusters that follow it.
func TestRestoredOnNewHosts(t *testing.T) {
	founded := func() string {
		id, err := NewID(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	child := func(parent, source string) string {
		id, err := ChildID(parent, source, rand.Reader)
		if err != nil || len(id) > 64 {
			t.Fatalf("%s: %v", id, err)
		}
		return id
	}
	first, hosts, later, stranger := founded(), founded(), founded(), founded()
	lost := child(first, first)
	restored := child(hosts, lost)
	recovered := child(restored, restored)
	for cluster, earlier := range map[string][]string{
		restored:                {first, lost, hosts},
		recovered:               {first, lost, hosts, restored},
		child(restored, ""):     {first, lost, hosts, restored},
		child(restored, hosts):  {first, lost, hosts, restored},
		child(later, recovered): {first, lost, restored, recovered, later},
		child(lost, recovered):  {first, lost, hosts, restored, recovered},
		child(first, lost):      {first, lost},
	} {
		for _, old := range earlier {
			if !Descends(cluster, old) || Descends(old, cluster) || !Related(old, cluster) {
				t.Errorf("%s does not replace %s", cluster, old)
			}
		}
		if Related(cluster, stranger) || Related(cluster, child(stranger, founded())) || Related(cluster, "") {
			t.Errorf("%s is related to a stranger", cluster)
		}
	}
	if twin := child(later, lost); !Related(twin, restored) || Descends(twin, restored) || Descends(restored, twin) {
		t.Errorf("two restores of one backup, %s and %s, are not equals", twin, restored)
	}
	if Related(hosts, lost) {
		t.Error("the empty cluster counts as related to the lost one")
	}
}
