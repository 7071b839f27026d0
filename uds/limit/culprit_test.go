package limit

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// lines has the attributes of the lines of a log.
type lines chan string

func (l lines) Write(line []byte) (int, error) {
	_, attrs, _ := strings.Cut(string(line), `share" `)
	l <- strings.TrimSpace(attrs)
	return len(line), nil
}

// want waits until a census must have ended, and checks the lines since its last call.
func (l lines) want(t *testing.T, want ...string) {
	t.Helper()
	time.Sleep(censusLasts)
	synctest.Wait()
	var got []string
	for len(l) > 0 {
		got = append(got, <-l)
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got the lines %q, want %q", got, want)
	}
}

// withLog runs f with a Limiter that admits one request a second.
func withLog(t *testing.T, f func(*testing.T, *Limiter, lines)) {
	synctest.Test(t, func(t *testing.T) {
		log := make(lines, 100)
		f(t, New(Config{Rate: 1, Burst: 1, Concurrent: 1, Log: slog.New(slog.NewTextHandler(log, nil))}), log)
	})
}

func (l *Limiter) send(n int, identity, command string, pid int32) {
	for range n {
		l.Admit(identity, command, pid)
	}
}

// counted returns how many processes are counted for an identity.
func (l *Limiter) counted(identity string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.of[identity].census; c != nil {
		return len(c.of)
	}
	return 0
}

const refusedCurl = "user=a limit=1 refused_command=curl requests_in_next_second="

func TestRefusalNamesTheBusiestProgram(t *testing.T) {
	withLog(t, func(t *testing.T, l *Limiter, log lines) {
		l.send(2, "a", "curl", 5)
		l.send(1, "a", "python3", 6)
		l.send(5, "a", "python3", 7)
		l.send(1, "a", "python3", 8)
		l.send(6, "a", "node", 9)
		l.send(1, "b", "node", 10)
		for range 9 {
			l.Renew("a", "node", 9)
		}
		log.want(t, refusedCurl+"13 busiest_command=python3 busiest_pid=7 busiest_requests=7")
	})
}

func TestAdmittedRequestsCountToo(t *testing.T) {
	withLog(t, func(t *testing.T, l *Limiter, log lines) {
		l.send(1, "a", "early", 4)
		time.Sleep(time.Second / 2)
		l.send(1, "a", "curl", 5)
		time.Sleep(time.Second / 2)
		if _, _, ok := enter(l, "a", "", 0); !ok {
			t.Error("refused after a second")
		}
		l.Enter("a", "", 0) // refused by the limit on requests in flight
		log.want(t, refusedCurl+"2 busiest_command=unknown busiest_requests=2")
	})
}

func TestOneLineAMinuteForEachUser(t *testing.T) {
	withLog(t, func(t *testing.T, l *Limiter, log lines) {
		l.send(2, "a", "curl", 5)
		log.want(t, refusedCurl+"0")
		l.Renew("b", "job", 6)
		l.Renew("b", "job", 6)
		log.want(t, "user=b limit=1 refused_command=job requests_in_next_second=0")
		for range 58 {
			l.send(3, "a", "curl", 5)
			if l.counted("a") != 0 {
				t.Fatal("requests are counted although no line is due")
			}
			log.want(t)
		}
		l.send(2, "a", "curl", 5)
		log.want(t, refusedCurl+"0")
	})
}

func TestOtherLimitsLeaveNoLine(t *testing.T) {
	withLog(t, func(t *testing.T, l *Limiter, log lines) {
		l.Enter("a", "curl", 5)
		time.Sleep(time.Second)
		if _, _, ok := enter(l, "a", "curl", 5); ok {
			t.Error("two requests are in flight")
		}
		log.want(t)
	})
}

func TestBusiestIsFoundAmongManyProcesses(t *testing.T) {
	withLog(t, func(t *testing.T, l *Limiter, log lines) {
		l.send(2, "a", "curl", 5)
		for i := range 2000 {
			l.send(1, "a", fmt.Sprint("other", i), 6)
			if i >= 1000 {
				l.send(1, "a", "busy", 7)
			}
		}
		if n := l.counted("a"); n != 1024 {
			t.Errorf("%d processes are counted, want 1024", n)
		}
		log.want(t, refusedCurl+"3000 busiest_command=busy busiest_pid=7 busiest_requests=1000")
	})
}
