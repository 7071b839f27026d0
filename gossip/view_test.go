package gossip

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/serf/serf"
)

func testMetadata() metadata {
	return metadata{name: "b", incarnation: 0xbeef, started: 1700000000000, address: "10.0.0.2:7950",
		serverID: "server", clusterID: "cluster", forwarder: true, keys: packKeyIDs([]string{key1, key2})}
}

func TestMetadataIsReadAsWritten(t *testing.T) {
	for name, change := range map[string]func(*metadata){
		"full":       func(*metadata) {},
		"no ids yet": func(c *metadata) { c.serverID, c.clusterID, c.forwarder, c.keys = "", "", false, "" },
		"largest":    func(c *metadata) { c.incarnation, c.started = 1<<64-1, 1<<62 },
		"hash":       func(c *metadata) { c.name = "b#beef" },
	} {
		t.Run(name, func(t *testing.T) {
			c := testMetadata()
			change(&c)
			tags := c.tags()
			tags["later"] = "what a later release says"
			got, err := readMetadata(&serf.Member{Name: c.node(), Tags: tags})
			if err != nil || got != c {
				t.Errorf("got %+v, %v", got, err)
			}
		})
	}
}

func TestGarbageIsNoMetadata(t *testing.T) {
	for name, change := range map[string]func(*serf.Member){
		"no tags":            func(m *serf.Member) { m.Tags = nil },
		"old protocol":       func(m *serf.Member) { m.Tags = map[string]string{"role": "\x00\x01"} },
		"another's name":     func(m *serf.Member) { m.Tags[tagName] = "c" },
		"control in name":    func(m *serf.Member) { m.Tags[tagName] = "b\n"; m.Name = "b\n#beef" },
		"long name":          func(m *serf.Member) { n := strings.Repeat("b", 129); m.Tags[tagName] = n; m.Name = n + "#beef" },
		"no incarnation":     func(m *serf.Member) { delete(m.Tags, tagIncarnation) },
		"wide incarnation":   func(m *serf.Member) { m.Tags[tagIncarnation] = strings.Repeat("f", 17) },
		"other incarnation":  func(m *serf.Member) { m.Tags[tagIncarnation] = "beee" },
		"padded incarnation": func(m *serf.Member) { m.Tags[tagIncarnation] = "0beef"; m.Name = "b#0beef" },
		"no start":           func(m *serf.Member) { m.Tags[tagStarted] = "!" },
		"no address":         func(m *serf.Member) { delete(m.Tags, tagAddress) },
		"wild address":       func(m *serf.Member) { m.Tags[tagAddress] = "[::]:1" },
		"spaced address":     func(m *serf.Member) { m.Tags[tagAddress] = "a b:1" },
		"URL for address":    func(m *serf.Member) { m.Tags[tagAddress] = "unix:///x:1" },
		"address, port 0":    func(m *serf.Member) { m.Tags[tagAddress] = "10.0.0.2:0" },
		"long address":       func(m *serf.Member) { m.Tags[tagAddress] = strings.Repeat("h", 140) + ":1" },
		"long server id":     func(m *serf.Member) { m.Tags[tagServerID] = strings.Repeat("s", 65) },
		"odd cluster id":     func(m *serf.Member) { m.Tags[tagClusterID] = "c\x1b[31m" },
	} {
		t.Run(name, func(t *testing.T) {
			c := testMetadata()
			m := &serf.Member{Name: c.node(), Tags: c.tags()}
			change(m)
			if got, err := readMetadata(m); err == nil {
				t.Errorf("read as %+v", got)
			}
		})
	}
}

// FuzzMetadata verifies that all metadata that readMetadata accepts is within its bounds, and
// stays the same when it is written and read again.
func FuzzMetadata(f *testing.F) {
	c := testMetadata()
	f.Add(c.node(), c.name, "beef", "loyw3v28", c.address, c.serverID, c.clusterID, roleForwarder, string(c.keys))
	f.Add("", "", "", "", "", "", "", "", "odd")
	f.Fuzz(func(t *testing.T, node, name, incarnation, started, address, server, cluster, role, keys string) {
		c, err := readMetadata(&serf.Member{Name: node, Tags: map[string]string{
			tagName: name, tagIncarnation: incarnation, tagStarted: started, tagAddress: address,
			tagServerID: server, tagClusterID: cluster, tagRole: role, tagKeys: keys,
		}})
		if err != nil {
			return
		}
		size := 0
		for key, value := range c.tags() {
			size += len(key) + len(value)
		}
		if size > 460 {
			t.Errorf("%d bytes of tags", size)
		}
		again, err := readMetadata(&serf.Member{Name: node, Tags: c.tags()})
		if err != nil || again != c {
			t.Errorf("%+v is read as %+v, %v", c, again, err)
		}
	})
}

func at(s string) netip.AddrPort { return netip.MustParseAddrPort(s) }

func TestWhoIsTold(t *testing.T) {
	self := sighting{alive: true, metadata: metadata{name: "a", incarnation: 1, started: 10, address: "self:1", serverID: "A"}}
	old := sighting{metadata: metadata{name: "b", incarnation: 9, started: 10, address: "old:1", serverID: "B"}}
	young := sighting{metadata: metadata{name: "b", incarnation: 2, started: 20, address: "young:1", serverID: "B"}}
	living := func(s sighting) sighting { s.alive = true; return s }
	renamed := young
	renamed.metadata.name = "c"
	for name, tt := range map[string]struct {
		seen    []sighting
		told    string // name@address of each member, with ! if it has failed
		servers map[string]string
	}{
		"alone":           {nil, "a@self:1", map[string]string{"A": "self:1"}},
		"both alive":      {[]sighting{living(old), living(young)}, "a@self:1 b@young:1", map[string]string{"A": "self:1", "B": "young:1"}},
		"old one failed":  {[]sighting{old, living(young)}, "a@self:1 b@young:1", map[string]string{"A": "self:1", "B": "young:1"}},
		"new one failed":  {[]sighting{young, living(old)}, "a@self:1 b@old:1", map[string]string{"A": "self:1", "B": "old:1"}},
		"both failed":     {[]sighting{young, old}, "a@self:1 b@young:1!", map[string]string{"A": "self:1", "B": "young:1"}},
		"renamed":         {[]sighting{living(renamed), old}, "a@self:1 b@old:1! c@young:1", map[string]string{"A": "self:1", "B": "young:1"}},
		"another self":    {[]sighting{living(sighting{metadata: metadata{name: "a", incarnation: 7, started: 99, address: "x:1", serverID: "A"}})}, "a@self:1", map[string]string{"A": "self:1"}},
		"own server id":   {[]sighting{living(sighting{metadata: metadata{name: "z", started: 99, address: "x:1", serverID: "A"}})}, "a@self:1 z@x:1", map[string]string{"A": "self:1"}},
		"no server id":    {[]sighting{living(sighting{metadata: metadata{name: "z", address: "x:1"}})}, "a@self:1 z@x:1", map[string]string{"A": "self:1"}},
		"same start time": {[]sighting{living(old), living(func() sighting { s := young; s.metadata.started = 10; return s }())}, "a@self:1 b@old:1", map[string]string{"A": "self:1", "B": "old:1"}},
	} {
		t.Run(name, func(t *testing.T) {
			for range 2 {
				v := newView(self, tt.seen, nil)
				var told []string
				for _, m := range v.members {
					s := m.Name + "@" + m.Address
					if !m.Alive {
						s += "!"
					}
					told = append(told, s)
				}
				if got := strings.Join(told, " "); got != tt.told {
					t.Errorf("told %s, want %s", got, tt.told)
				}
				if !maps.Equal(v.servers, tt.servers) {
					t.Errorf("servers %v, want %v", v.servers, tt.servers)
				}
				slices.Reverse(tt.seen) // Serf's order means nothing
			}
		})
	}
}

// Serf forgets a failed start soon if another start of the same agent has replaced it.
// It keeps a node that has left for an hour, and all others for its usual time.
func TestReaper(t *testing.T) {
	p, err := New(testConfig("a", "127.0.0.1"))
	if err != nil {
		t.Fatal(err)
	}
	old, young, sidecar := testMetadata(), testMetadata(), testMetadata()
	old.forwarder, young.forwarder, sidecar.forwarder = false, false, true
	young.incarnation, young.started = 0xcafe, old.started+1
	member := func(c metadata, status serf.MemberStatus) serf.Member {
		return serf.Member{Name: c.node(), Tags: c.tags(), Status: status, Addr: []byte{10, 0, 0, 2}, Port: 7946}
	}
	day := 24 * time.Hour
	for name, tt := range map[string]struct {
		members []serf.Member // the test asks about the first one
		want    time.Duration
	}{
		"failed":               {[]serf.Member{member(old, serf.StatusFailed)}, day},
		"failed and replaced":  {[]serf.Member{member(old, serf.StatusFailed), member(young, serf.StatusAlive)}, keepReplaced},
		"both failed":          {[]serf.Member{member(old, serf.StatusFailed), member(young, serf.StatusFailed)}, day},
		"newest is the failed": {[]serf.Member{member(young, serf.StatusFailed), member(old, serf.StatusAlive)}, keepReplaced},
		"failed forwarder":     {[]serf.Member{member(sidecar, serf.StatusFailed)}, keepForwarder},
		"left":                 {[]serf.Member{member(old, serf.StatusLeft)}, keepLeft},
		"unknown":              {[]serf.Member{{Name: "x", Status: serf.StatusFailed}}, day},
	} {
		t.Run(name, func(t *testing.T) {
			p.updateView(tt.members, newInvalidTags(p.log))
			if got := (nodeRetention{p}).ReconnectTimeout(&tt.members[0], day); got != tt.want {
				t.Errorf("kept for %s, want %s", got, tt.want)
			}
		})
	}
}

func TestAllHasEveryLivingAgentOfAName(t *testing.T) {
	living := func(name, id, address string, started int64) sighting {
		return sighting{alive: true, metadata: metadata{name: name, serverID: id, address: address, started: started, incarnation: uint64(started)}}
	}
	dead := func(s sighting) sighting { s.alive = false; return s }
	self := living("a", "A", "a:1", 10)
	for name, tt := range map[string]struct {
		seen []sighting
		all  string
	}{
		"two of a name":           {[]sighting{living("b", "B", "b:1", 1), living("b", "C", "c:1", 2)}, "a/A b/C b/B"},
		"three of a name":         {[]sighting{living("b", "B", "b:1", 1), living("b", "C", "c:1", 2), living("b", "D", "d:1", 3)}, "a/A b/D b/C b/B"},
		"the own name":            {[]sighting{living("a", "B", "b:1", 99), living("c", "C", "c:1", 2)}, "a/A a/B c/C"},
		"one failed":              {[]sighting{living("b", "B", "b:1", 1), dead(living("b", "C", "c:1", 2))}, "a/A b/B"},
		"both failed":             {[]sighting{dead(living("b", "B", "b:1", 1)), dead(living("b", "C", "c:1", 2))}, "a/A b/C"},
		"restart elsewhere":       {[]sighting{living("b", "B", "b:1", 1), living("b", "B", "c:1", 2)}, "a/A b/B"},
		"empty directory":         {[]sighting{living("b", "B", "b:1", 1), living("b", "C", "b:1", 2)}, "a/A b/C"},
		"empty directory, itself": {[]sighting{living("a", "B", "a:1", 1)}, "a/A"},
		"no id yet":               {[]sighting{living("b", "B", "b:1", 1), living("b", "", "c:1", 2)}, "a/A b/"},
		"restart of one of two":   {[]sighting{living("b", "B", "b:1", 1), living("b", "B", "x:1", 2), living("b", "C", "c:1", 3)}, "a/A b/C b/B"},
	} {
		t.Run(name, func(t *testing.T) {
			for range 2 {
				v := newView(self, tt.seen, nil)
				var all []string
				for _, m := range v.all {
					all = append(all, m.Name+"/"+m.ServerID)
					if address := v.servers[m.ServerID]; m.ServerID != "" && address != m.Address {
						t.Errorf("server %s is at %q, told at %q", m.ServerID, address, m.Address)
					}
				}
				if got := strings.Join(all, " "); got != tt.all {
					t.Errorf("told %s, want %s", got, tt.all)
				}
				slices.Reverse(tt.seen) // Serf's order means nothing
			}
		})
	}
}

func TestInvalidTagsAreLoggedOnceInBoundedMemory(t *testing.T) {
	var log journal
	s := newInvalidTags(log.logger())
	for i := range 3 * unreadableMax {
		m := &serf.Member{Name: strings.Repeat("x", 1000)[:100+i%200] + "\n"}
		s.logOnce(m, errors.New("odd"))
		s.logOnce(m, errors.New("odd"))
	}
	if len(s.seen) > unreadableMax {
		t.Errorf("%d are remembered", len(s.seen))
	}
	if lines := log.count("invalid tags"); lines > 3*unreadableMax || lines < 150 {
		t.Errorf("%d lines", lines)
	}
}

func TestLinesOfSerf(t *testing.T) {
	for _, line := range []string{"[INFO] serf: EventMemberJoin: a", "[ERR] two\nlevel=ERROR lines", strings.Repeat("x", 9999)} {
		var log journal
		newSerfLogger(log.logger()).Print(line)
		if log.count() != 1 || log.count("level=DEBUG", "component=serf") != 1 {
			t.Errorf("%.40q gives %s", line, log.text.String())
		}
		if log.text.Len() > lineBytesMax+200 {
			t.Errorf("%d bytes are logged", log.text.Len())
		}
	}
}

// Only one agent of a cluster tells the operator who comes and goes.
func TestChangesAreLoggedByOneAgent(t *testing.T) {
	old := []Member{{Name: "fails", Alive: true}, {Name: "leaves"}, {Name: "publishes"}, {Name: "same"}}
	next := []Member{{Name: "fails"}, {Name: "joins"}, {Name: "publishes", ClusterID: "c"}, {Name: "same"}}
	for reports, want := range map[bool]int{true: 3, false: 0} {
		var log journal
		p := &Pool{cfg: Config{Reports: func() bool { return reports }}, log: log.logger()}
		p.logChanges(old, next)
		if log.count("level=INFO") != want || log.count() != 4 {
			t.Errorf("want %d of 4 lines at level info:\n%s", want, log.text.String())
		}
	}
}
