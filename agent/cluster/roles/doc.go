// Package roles decides which agents vote, and changes Raft's membership accordingly. When a
// voter is gone for good, another agent takes its place.
//
// The leader runs one [Manager]. Every second the manager looks at the members of Raft and at the
// agents that could become members, asks Next what to change, and makes that one change. It also
// raises the cluster version, and handles administrators' requests (orders).
//
// Next is a pure function from the leader's view of the cluster to the next change. Outlook
// describes the coming changes as text. Neither uses Raft, a clock or the network.
package roles
