// Package roles decides which agents vote, and changes Raft's membership accordingly. When a
// voter is gone for good, another agent takes its place.
//
// The leader runs one [Manager]. Every second the manager looks at the members of Raft and at the
// agents that could become members, asks Next what to change, and makes that one change. It also
// raises the cluster version, and handles administrators' requests (orders).
//
// Next is the decision: a pure function from what the leader knows to the one change that it
// should make now. Outlook says for people what is going to happen. Neither knows Raft, a
// clock or the network.
package roles
