package relay

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const patience = 20 * time.Second

// An echo server stands for the second agent. This process is the first one.
func TestCutOff(t *testing.T) {
	l, err := net.Listen("tcp", "127.201.7.2:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	serve := func(l net.Listener) {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { _, _ = io.Copy(c, c); c.Close() }()
		}
	}
	go serve(l)
	port := l.Addr().(*net.TCPAddr).Port
	r, err := Start([]Host{{"127.201.7.1", "127.201.7.101"}, {"127.201.7.2", "127.201.7.102"}}, []int{port}, port)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	r.SetPID(0, os.Getpid())

	at := net.JoinHostPort("127.201.7.102", l.Addr().String()[len("127.201.7.2:"):])
	c, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	answers := bufio.NewReader(c)
	echo := func(within time.Duration) error {
		_ = c.SetDeadline(time.Now().Add(within))
		_, err := answers.ReadString('\n')
		return err
	}
	say := func(text string) {
		t.Helper()
		if _, err := io.WriteString(c, text+"\n"); err != nil {
			t.Fatal(err)
		}
	}
	say("before")
	if err := echo(patience); err != nil {
		t.Fatal("nothing passes:", err)
	}
	for i, who := range []string{"the one that connects", "the one that is connected to"} {
		if err := r.Cut(i); err != nil {
			t.Fatal(err)
		}
		say("meanwhile")
		if err := echo(50 * time.Millisecond); !os.IsTimeout(err) {
			t.Errorf("%s is cut off, and gets an answer: %v", who, err)
		}
		other, err := net.Dial("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		_ = other.SetDeadline(time.Now().Add(50 * time.Millisecond))
		if _, err := io.WriteString(other, "new\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := other.Read(make([]byte, 1)); !os.IsTimeout(err) {
			t.Errorf("%s is cut off, and a new connection gets an answer: %v", who, err)
		}
		other.Close()
		r.Heal(i)
		if err := echo(patience); err != nil {
			t.Errorf("the connection does not go on after the cut: %v", err)
		}
	}

	until := func(what string, seen func(error) bool) {
		t.Helper()
		for end := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
			c, err := net.Dial("tcp", at)
			if err == nil {
				c.Close()
			}
			if seen(err) {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("%s: %v", what, err)
			}
		}
	}
	l.Close()
	until("its process has ended", func(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) })
	again, err := net.Listen("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	go serve(again)
	until("it was started again", func(err error) bool { return err == nil })
}

func TestPackets(t *testing.T) {
	first, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP("127.201.8.1")})
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	port := first.LocalAddr().(*net.UDPAddr).Port
	second, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP("127.201.8.2"), Port: port})
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	r, err := Start([]Host{{"127.201.8.1", "127.201.8.101"}, {"127.201.8.2", "127.201.8.102"}}, nil, port)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()

	text := make([]byte, 10)
	if _, err := first.WriteToUDP([]byte("ping"), &net.UDPAddr{IP: net.ParseIP("127.201.8.102"), Port: port}); err != nil {
		t.Fatal(err)
	}
	_ = second.SetDeadline(time.Now().Add(patience))
	n, from, err := second.ReadFromUDP(text)
	if err != nil || string(text[:n]) != "ping" || from.IP.String() != "127.201.8.101" {
		t.Errorf("%q from %v: %v", text[:n], from, err)
	}
	if err := r.Cut(0); err != nil {
		t.Fatal(err)
	}
	if _, err := first.WriteToUDP([]byte("lost"), &net.UDPAddr{IP: net.ParseIP("127.201.8.102"), Port: port}); err != nil {
		t.Fatal(err)
	}
	_ = second.SetDeadline(time.Now().Add(50 * time.Millisecond))
	if n, _, err := second.ReadFromUDP(text); !os.IsTimeout(err) {
		t.Errorf("%q passes from an agent that is cut off: %v", text[:n], err)
	}
}
