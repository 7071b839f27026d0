package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/fsm/command"
)

const (
	// floodCommand is the first argument of a flood's process.
	floodCommand = "be-a-flood"
	floodLinks   = 8
)

// A flood sends one kind of frame as fast as the leader reads them, without a sidecar's limits.
type flood struct {
	name  string
	frame func(f *flooder) *link.Up
	// fill: it first takes 960 locks with long names, to have something to read.
	fill bool
}

var floods = []flood{
	{name: "acquires", frame: func(f *flooder) *link.Up {
		return f.inSession(&command.Command{Seq: f.n, AckMark: f.n - 1, Kind: &command.Command_Acquire{Acquire: &command.Acquire{
			Lock: f.lock(), Metadata: []*command.Pair{{Key: "k", Value: strings.Repeat("v", 4000)}}}}})
	}},
	{name: "sessions", frame: func(f *flooder) *link.Up { return f.propose(f.open()) }},
	{name: "kept-locks", frame: func(f *flooder) *link.Up {
		c := &command.Command{}
		c.SetPlainTake(f.plain(f.lock(), command.TTLNanosMin), &command.Terms{LeastNanos: uint64(time.Hour)})
		return f.propose(c)
	}},
	{name: "empty-releases", frame: func(f *flooder) *link.Up {
		return f.inSession(&command.Command{Kind: &command.Command_Release{Release: &command.Release{Hold: 1, Token: 1}}})
	}},
	{name: "acknowledgements", frame: func(f *flooder) *link.Up {
		c := f.open()
		for i := range uint64(command.SinglesMax) {
			c.AckAbove = append(c.AckAbove, 2+i)
		}
		return f.propose(c)
	}},
	{name: "reconciles", frame: func(f *flooder) *link.Up {
		page := &command.ReconcilePage{Next: 1 << 20}
		for i := range uint64(command.PageNamedMax) {
			page.Named = append(page.Named, &command.Belief{Seq: 1 + i})
		}
		return f.inSession(&command.Command{Kind: &command.Command_ReconcilePage{ReconcilePage: page}})
	}},
	{name: "heartbeats", frame: func(f *flooder) *link.Up {
		return &link.Up{Frame: &linkpb.Up_Beat{Beat: &linkpb.Beat{Number: f.n, Except: slices.Repeat([][]byte{f.session}, int(f.n%100/99*10000))}}}
	}},
	{name: "gets", fill: true, frame: func(f *flooder) *link.Up {
		return f.query(&linkpb.Query{Upkeep: true, Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: f.prefix + "x", People: true}}})
	}},
	{name: "patterns", fill: true, frame: func(f *flooder) *link.Up { return f.list("*" + strings.Repeat("a", 200) + "b") }},
	{name: "unread-lists", fill: true, frame: func(f *flooder) *link.Up { return f.list("") }},
	{name: "watches", fill: true, frame: func(f *flooder) *link.Up {
		return f.query(&linkpb.Query{Query: &linkpb.Query_Watch{Watch: &linkpb.WatchLocks{After: &linkpb.Position{Index: f.began}}}})
	}},
	{name: "reconnects"},
}

// flooder is one link of a flood.
type flooder struct {
	prefix     string
	agent      *command.Agent
	session    []byte
	attachment uint64
	began      uint64 // a log index from before the link's locks
	n          uint64 // rises with each frame
}

func (f *flooder) lock() string { return fmt.Sprint(f.prefix, f.agent.Incarnation, "-", f.n) }

func (f *flooder) propose(c *command.Command) *link.Up {
	return &link.Up{Frame: &linkpb.Up_Propose{Propose: &linkpb.Propose{Id: f.n, Command: c}}}
}

func (f *flooder) inSession(c *command.Command) *link.Up {
	c.Session, c.Attachment = f.session, f.attachment
	return f.propose(c)
}

func (f *flooder) query(q *linkpb.Query) *link.Up {
	q.Id = f.n
	return &link.Up{Frame: &linkpb.Up_Query{Query: q}}
}

func (f *flooder) list(pattern string) *link.Up {
	return f.query(&linkpb.Query{Query: &linkpb.Query_List{List: &linkpb.ListLocks{Prefix: f.prefix, Pattern: pattern, Limit: 1000}}})
}

func (f *flooder) open() *command.Command {
	return &command.Command{Session: []byte(rand.Text()[:command.SessionIDBytes]), Seq: 1, Kind: &command.Command_Open{Open: &command.Open{
		SecretHash: make([]byte, command.SecretHashBytes), Agent: f.agent, TtlNanos: command.TTLNanosMax, Identity: "uid:1@" + f.agent.Name}}}
}

func (f *flooder) plain(lock string, ttl uint64) *command.PlainAcquire {
	return &command.PlainAcquire{Owner: "o", Lock: lock, TtlNanos: ttl, Identity: "uid:1@" + f.agent.Name}
}

// beFlood floods the leader until this process is killed. It prints a line when all links are ready.
func beFlood(ctx context.Context, name, leader, pin string) error {
	pins, err := trust.ParsePins([]string{pin})
	if err != nil {
		return err
	}
	kind := floods[slices.IndexFunc(floods, func(f flood) bool { return f.name == name })]
	connect := func() (link.UpConn, *flooder, error) {
		secret := []byte(rand.Text())
		hello := &linkpb.Hello{VersionMin: link.VersionMin, VersionMax: link.VersionMax, Agent: "flood", Incarnation: link.Incarnation(secret), Link: 1}
		conn, w, err := link.DialTenant(ctx, func(ctx context.Context, addr string) (net.Conn, error) {
			return pins.Dial(ctx, addr, func(ctx context.Context, addr string) (net.Conn, error) {
				return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
			})
		}, net.JoinHostPort(leader, "7953"), &linkpb.Login{Token: name, Hello: hello, Secret: secret})
		return conn, &flooder{prefix: name + "/", n: 1, agent: &command.Agent{Name: w.GetTenant().GetAgent(), Incarnation: hello.Incarnation}}, err
	}
	var all sync.WaitGroup
	begin := make(chan struct{})
	for range floodLinks {
		conn, f, err := connect()
		if err == nil {
			err = f.prepare(conn, kind.fill)
		}
		if err != nil {
			return err
		}
		all.Go(func() {
			<-begin
			for f.run(conn, kind); ctx.Err() == nil; {
				if conn, f, err = connect(); err == nil {
					f.run(conn, kind)
				}
			}
		})
	}
	close(begin)
	fmt.Println("flooding")
	all.Wait()
	return nil
}

// prepare opens a session, and takes this link's share of the locks.
func (f *flooder) prepare(conn link.UpConn, fill bool) error {
	open := f.open()
	frames := []*link.Up{f.propose(open)}
	for i := 0; fill && i < 960/floodLinks; i++ {
		f.n++
		frames = append(frames, f.propose(&command.Command{Kind: &command.Command_PlainAcquire{
			PlainAcquire: f.plain(f.lock()+strings.Repeat("a", 400), command.TTLNanosMax)}}))
	}
	f.session = open.Session
	err := conn.Send(frames)
	for left := len(frames); left > 0 && err == nil; {
		var answers []*link.Down
		answers, err = conn.Recv()
		for _, a := range answers {
			p := a.GetProposed()
			if left--; p.GetResult().GetCode() != command.Code_CODE_OK {
				err = errors.Join(err, fmt.Errorf("the flood cannot prepare: %v", a))
			}
			f.attachment, f.began = max(f.attachment, p.GetResult().GetAttachment()), max(p.GetApplied(), 1)-1
		}
	}
	return err
}

// run sends frames until the link ends.
func (f *flooder) run(conn link.UpConn, kind flood) {
	var reader sync.WaitGroup
	defer reader.Wait()
	defer conn.Close()
	if kind.frame == nil {
		return
	}
	reader.Go(func() {
		for err := error(nil); err == nil && kind.name != "unread-lists"; {
			_, err = conn.Recv()
		}
	})
	for err := error(nil); err == nil; {
		frames := make([]*link.Up, 16)
		for i := range frames {
			f.n++
			frames[i] = kind.frame(f)
		}
		err = conn.Send(frames)
	}
}
