package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/activation"
	sd "github.com/coreos/go-systemd/v22/daemon"
)

// The names of the sockets that systemd passes: FileDescriptorName= of a socket unit.
const (
	activatedApp   = "app"
	activatedAdmin = "admin"
)

// listenFDsMax is the highest accepted value of LISTEN_FDS.
const listenFDsMax = 16

// Errors of Options.FromSystemd.
var (
	// ErrActivation: a socket that systemd passed to the agent has an unknown name,
	// or is of another kind than its name says. The units have to be changed.
	ErrActivation = errors.New("socket activation")
	// ErrNotify: NOTIFY_SOCKET or WATCHDOG_USEC cannot be used.
	ErrNotify = errors.New("service notification")
)

// FromSystemd takes over what a service manager passes to this process: sockets
// that are already open, the socket for notifications, and the interval of the
// watchdog. It removes the variables that say so from the environment. Without a
// service manager it changes nothing. Call it once, before the process starts
// others.
func (o *Options) FromSystemd() error {
	if err := checkListenFDs(); err != nil {
		return fmt.Errorf("%w: %w", ErrActivation, err)
	}
	files := activation.Files(true) // closed on exec from here on
	err := o.activate(files)
	for _, f := range files {
		_ = f.Close() // net.FileListener has duplicated the descriptor
	}
	if err != nil {
		o.closeActivated()
		return fmt.Errorf("%w: %w", ErrActivation, err)
	}
	if err := o.notifying(); err != nil {
		o.closeActivated()
		return fmt.Errorf("%w: %w", ErrNotify, err)
	}
	return nil
}

// checkListenFDs checks LISTEN_FDS before the library uses it: the library creates as
// many files as the variable says, and there are only two names for sockets.
func checkListenFDs() error {
	n, err := strconv.Atoi(os.Getenv("LISTEN_FDS"))
	if err == nil && n > listenFDsMax && os.Getenv("LISTEN_PID") == strconv.Itoa(os.Getpid()) {
		return fmt.Errorf("LISTEN_FDS must be at most %d, got %d: the agent uses two sockets", listenFDsMax, n)
	}
	return nil
}

// activate assigns the sockets by their names. A single one without a name, as
// systemd-socket-activate passes it, is the application socket.
func (o *Options) activate(files []*os.File) error {
	for _, f := range files {
		var to *net.Listener
		var flag string
		switch name := f.Name(); {
		case name == activatedApp, len(files) == 1 && (name == "unknown" || strings.HasPrefix(name, "LISTEN_FD_")):
			to, flag = &o.AppListener, "application"
		case name == activatedAdmin:
			to, flag = &o.AdminListener, "administrator's"
		default:
			return fmt.Errorf("systemd passed a socket with the unknown name %q: set FileDescriptorName= of its unit to %s or %s", name, activatedApp, activatedAdmin)
		}
		if *to != nil {
			return fmt.Errorf("systemd passed two %s sockets: give each socket unit one ListenStream=", flag)
		}
		l, err := net.FileListener(f)
		if err != nil {
			return fmt.Errorf("the %s socket from systemd is not listening: use ListenStream=, and Accept=no: %w", flag, err)
		}
		if l.Addr().Network() != "unix" {
			_ = l.Close()
			return fmt.Errorf("the %s socket from systemd is not a Unix socket, but %s %s: give a path to ListenStream=", flag, l.Addr().Network(), l.Addr())
		}
		*to = l
	}
	return nil
}

func (o *Options) closeActivated() {
	for _, l := range []*net.Listener{&o.AppListener, &o.AdminListener} {
		if *l != nil {
			_ = (*l).Close()
			*l = nil
		}
	}
}

func (o *Options) notifying() error {
	interval, err := sd.SdWatchdogEnabled(true)
	if err != nil {
		return err
	}
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return nil
	}
	// This fails only for a name that is empty or contains NUL or "=".
	_ = os.Unsetenv("NOTIFY_SOCKET")
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return err
	}
	o.Notify, o.Watchdog = newNotifier(conn), interval
	return nil
}

// newNotifier returns a function that sends a state, such as READY=1, as one
// datagram. If the service manager does not take it within a second, it gives up:
// the agent's work is more important.
func newNotifier(conn *net.UnixConn) func(string) error {
	const timeout = time.Second
	return func(state string) error {
		if err := conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
		_, err := conn.Write([]byte(state))
		return err
	}
}

// notify sends a state to the service manager, and logs a failure.
func (d *Daemon) notify(state string) {
	if d.opt.Notify == nil {
		return
	}
	if err := d.opt.Notify(state); err != nil {
		d.log.Warn("the service manager could not be notified", "state", state, slog.Any("error", err))
	}
}
