package sim

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// This file has the detours of package link, without ClusterConfig.TCP. A detour is two exchanges or two
// streams in a row, so each fault can hit either of them, or the relay.

// onward returns the network of a relay, or nil if its agent does not relay to addr.
func (w *World) onward(relay *incarnation, addr string) *network {
	if a, ok := w.handlerOf(relay).(interface{ RelaysTo(string) bool }); !ok || !a.RelaysTo(addr) {
		return nil
	}
	return &network{w: w, inc: relay}
}

func (n *network) askThrough(ctx context.Context, relay, addr string, q *linkpb.Question) (*linkpb.Answer, error) {
	q = clone(q)
	r, err := n.w.exchange(&exchange{
		from: n.inc, addr: relay, kind: "ask/relayed", reply: "ask/relayed-reply", prompt: true,
		timeout: n.w.Net.BreakAfter, quit: n.inc.ctx.Done(), errQuit: ErrDead, ctx: ctx,
		serve: func(server *incarnation, answer chan<- raft.RPCResponse) bool {
			onward := n.w.onward(server, addr)
			if onward != nil {
				answer <- response(onward.Ask(ctx, addr, q))
			}
			return onward != nil
		},
	})
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", link.Detour(addr, relay), err)
	}
	return r.(*linkpb.Answer), nil
}

func (n *network) dialThrough(ctx context.Context, relay, addr string, hello *linkpb.Hello) (link.UpConn, *linkpb.Welcome, error) {
	return n.dial(ctx, relay, false, func(d *dial, server *incarnation, answer chan<- raft.RPCResponse) bool {
		onward := n.w.onward(server, addr)
		if onward == nil {
			return false
		}
		dialled, welcome, err := onward.Dial(server.ctx, addr, hello)
		if errors.Is(err, link.ErrRefused) {
			answer <- raft.RPCResponse{Response: welcomed{welcome: welcome}}
			return true
		} else if err != nil {
			return false
		}
		toLeader := dialled.(*conn[*linkpb.Up, *linkpb.Down])
		n.connect(d, relay, server, func(up *end, toAgent *conn[*linkpb.Down, *linkpb.Up]) {
			n.w.mu.Lock()
			toAgent.e.relayedTo, toLeader.e.relayedTo = toLeader.e, toAgent.e
			n.w.mu.Unlock()
			answer <- raft.RPCResponse{Response: welcomed{welcome: welcome, end: up}}
			n.w.spawn(func() { copyFrames(toAgent, toLeader) })
			copyFrames(toLeader, toAgent)
		})
		return true
	})
}

// copyFrames relays one direction of a link, and then closes the stream that it has written to.
func copyFrames[A, B proto.Message](to *conn[A, B], from *conn[B, A]) {
	defer to.Close()
	for {
		if frames, err := from.Recv(); err != nil || to.Send(frames) != nil {
			return
		}
	}
}
