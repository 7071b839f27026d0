package options

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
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

// FromSystemd reads systemd's settings from the environment, and unsets their variables: activated
// sockets, the notification socket and the watchdog interval. Without systemd it changes nothing.
// Call it once, before starting any child process.
func (o *Options) FromSystemd() error {
	if err := checkListenFDs(); err != nil {
		return fmt.Errorf("socket activation: %w", err)
	}
	o.UnitDirectories = append(filepath.SplitList(os.Getenv("STATE_DIRECTORY")), filepath.SplitList(os.Getenv("LOGS_DIRECTORY"))...)
	files := activation.Files(true) // also sets close-on-exec
	err := o.activate(files)
	for _, f := range files {
		_ = f.Close() // net.FileListener has duplicated the descriptor
	}
	if err != nil {
		o.CloseActivated()
		return fmt.Errorf("socket activation: %w", err)
	}
	if err := o.notifying(); err != nil {
		o.CloseActivated()
		return fmt.Errorf("service notification: %w", err)
	}
	return nil
}

// checkListenFDs rejects an absurd LISTEN_FDS, because go-systemd allocates that many files. The
// agent uses only two sockets.
func checkListenFDs() error {
	n, err := strconv.Atoi(os.Getenv("LISTEN_FDS"))
	if err == nil && n > listenFDsMax && os.Getenv("LISTEN_PID") == strconv.Itoa(os.Getpid()) {
		return fmt.Errorf("LISTEN_FDS must be at most %d, got %d: the agent uses two sockets", listenFDsMax, n)
	}
	return nil
}

// activate assigns the sockets by name. A single unnamed socket, as systemd-socket-activate passes
// it, is the application socket.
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

// CloseActivated closes the sockets that systemd has passed.
func (o *Options) CloseActivated() {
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
	// Unsetenv fails only for an invalid variable name.
	_ = os.Unsetenv("NOTIFY_SOCKET")
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return err
	}
	o.Notify, o.Watchdog = newNotifier(conn), interval
	return nil
}

// newNotifier returns a function that sends a state, such as READY=1, as one datagram. The write
// times out after a second, so that a stuck service manager cannot block the agent.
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
