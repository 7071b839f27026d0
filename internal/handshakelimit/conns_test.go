package handshakelimit

import (
	"net"
	"testing"
)

type conn struct {
	net.Conn
	closed bool
}

func (c *conn) Close() error { c.closed = true; return nil }

func TestOldestIsClosedWhenFull(t *testing.T) {
	list := New(2)
	first, second, third, fourth := new(conn), new(conn), new(conn), new(conn)
	list.Add(first)
	list.Add(second)
	list.Remove(first)
	list.Add(third)
	if first.closed || second.closed || third.closed {
		t.Error("a connection was closed although there was room")
	}
	list.Add(fourth)
	if first.closed || !second.closed || third.closed || fourth.closed {
		t.Error("want only the oldest one closed")
	}
}

func TestCloseClosesThoseThatComeLaterToo(t *testing.T) {
	list := New(2)
	decided, waiting, late := new(conn), new(conn), new(conn)
	list.Add(decided)
	list.Remove(decided)
	list.Add(waiting)
	list.Close()
	if decided.closed || !waiting.closed {
		t.Errorf("decided closed: %v, waiting closed: %v", decided.closed, waiting.closed)
	}
	if list.Add(late) || !late.closed {
		t.Error("a connection was added after Close")
	}
}
