// Package relay carries the traffic between the agents of a demo, so that the demo can cut one of
// them off. It needs no privileges: each agent has a second address, which belongs to the relay. The
// agents give each other only these second addresses (--advertise).
//
// While an agent is cut off, nothing passes from it or to it. Open connections fall silent, as in
// a network that drops packets, and go on afterwards. New connections are closed at once. If an
// agent's process has ended, new connections are refused, as by its host.
//
// Each address and each connection has goroutines. [Relay.Close] waits for all of them.
package relay
