// Package relay proxies the traffic between the demo's agents, to simulate network partitions. It
// needs no privileges: each agent has a second address, which belongs to the relay. The agents give
// each other only these second addresses (--advertise).
//
// While an agent is cut off, nothing passes from it or to it. Open connections stall, as if packets
// were dropped, and resume when the partition heals. New connections never get an answer. If an
// agent's process has ended, new connections to that agent are refused.
//
// Each address and each connection has goroutines. [Relay.Close] waits for all of them.
package relay
