//go:build linux || darwin

package sidecar

import (
	"slices"
	"strings"
)

// otherNames has what etcd, Consul, rqlite and other Raft services call our settings. They are no
// aliases, because their values differ. A name in several rows can mean any of those settings.
var otherNames = []struct{ ours, takes, theirs string }{
	{"name", "this agent's unique name, such as web-1",
		"id node node-id nodeid node-name raft-id server-id member-id hostname"},
	{"bind", "an IP address without a port, such as 10.0.0.1",
		"addr address host ip listen listen-addr listen-address bind-addr bind-address raft-addr raft-address raft-bind raddr listen-peer-urls"},
	{"advertise", "the IP address that other agents dial, without a port",
		"advertise-addr advertise-address raft-adv-addr initial-advertise-peer-urls"},
	{"peer-port", "the port number for Raft, such as 7950",
		"port raft-port server-port rpc-port raft-addr raft-address raft-bind raddr listen-peer-urls"},
	{"gossip-port", "the port number that other agents join, such as 7946",
		"port serf-port serf-lan-port"},
	{"socket", "the path of the Unix socket for applications",
		"port client-port api-port grpc-port grpc-addr listen-client-urls"},
	{"http", "a loopback host:port for the web page and the JSON API",
		"http-port http-addr http-address haddr api-port"},
	{"join", "other agents as host or host:gossip-port, such as 10.0.0.2,10.0.0.3",
		"peer peers raft-peers cluster members nodes servers seeds join-addr retry-join initial-cluster"},
	{"expect", "the initial number of voters: 1, 3 or 5",
		"bootstrap bootstrap-expect raft-bootstrap cluster-size replicas voters"},
	{"join-only", "leave it true, and found the cluster with raftlock admin init",
		"initial-cluster-state"},
	{"data-dir", "the directory for the agent's state",
		"dir raft-dir raft-data-dir wal-dir store storage"},
}

// ourSettings says which of the known settings replace another service's, and what they take, or
// returns "". spell writes a setting's name as a flag, a key or a variable.
func ourSettings(theirs string, known []string, spell func(string) string) string {
	var found []string
	for _, row := range otherNames {
		if slices.Contains(strings.Fields(row.theirs), theirs) && slices.Contains(known, row.ours) {
			found = append(found, spell(row.ours)+" takes "+row.takes)
		}
	}
	return strings.Join(found, "; ")
}
