package options

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestIgnoredSocketSettings(t *testing.T) {
	activated := Default()
	if err := activated.activate([]*os.File{listening(t, "unix", "app"), listening(t, "unix", "admin")}); err != nil {
		t.Fatal(err)
	}
	defer activated.CloseActivated()
	app, admin := activated.AppListener.Addr().String(), activated.AdminListener.Addr().String()
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(app, link); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(app, -1, os.Getegid()); err != nil {
		t.Fatal(err)
	}
	group, otherGroup := strconv.Itoa(os.Getegid()), strconv.Itoa(os.Getegid()+1)

	for _, c := range []struct {
		name string
		set  func(*Options)
		want string // in the only line
	}{
		{"the defaults", func(*Options) {}, ""},
		{"the same as the units", func(o *Options) { o.Socket, o.AdminSocket, o.SocketGroup = app, admin, group }, ""},
		{"a link to the socket", func(o *Options) { o.Socket = link }, ""},
		{"without systemd", func(o *Options) { *o = Options{Socket: "/a", AdminSocket: "/b", SocketGroup: otherGroup} }, ""},
		{"another path", func(o *Options) { o.Socket = "/a" }, "setting=socket value=/a socket=" + app},
		{"another admin path", func(o *Options) { o.AdminSocket = link }, "setting=admin-socket value=" + link + " socket=" + admin},
	} {
		var log strings.Builder
		o := activated
		c.set(&o)
		o.Log = slog.New(slog.NewTextHandler(&log, nil))
		o.WarnOfIgnoredSocketSettings()
		if got := log.String(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) || strings.Count(got, "\n") > 1 {
			t.Errorf("%s: the log has %q, want %q", c.name, got, c.want)
		}
	}

	for group, refused := range map[string]bool{"": false, group: false, otherGroup: true, "no-such-group": true} {
		o := activated
		o.SocketGroup = group
		if err := o.Validate(); strings.Contains(fmt.Sprint(err), "systemd has created "+app) != refused {
			t.Errorf("--socket-group %q: got %v, want a refusal: %t", group, err, refused)
		}
	}
}
