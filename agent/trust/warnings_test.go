package trust

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAReloadWarnsOfADamagedAuthority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		ca := newAuthority(t)
		cfg := ca.with(t, "agents.example", time.Hour)
		cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		stop := run(open(t, cfg))
		write(t, cfg.CA, " "+newAuthority(t).pem()+ca.pem())
		time.Sleep(time.Minute)
		stop()
		if strings.Count(log.String(), "--tls-ca "+cfg.CA+": the block at line 1 is damaged") != 1 || strings.Contains(log.String(), "ERROR") {
			t.Errorf("want one warning and no error:\n%s", &log)
		}
	})
}

func TestAKeyThatWasAppendedToACommentIsMentioned(t *testing.T) {
	cfg := Config{KeyFile: keyFile(t, 1)}
	for comment, want := range map[string]bool{"# since May": true, "# new\r": false, "# new\r\n": false, "#": false, "# old: ": false} {
		write(t, cfg.KeyFile, linesOf(1)+comment+linesOf(2))
		open(t, cfg)
		got := fmt.Sprint(cfg.Warnings())
		if strings.Contains(got, "line 2 is ignored") != want {
			t.Errorf("after %q: got %q", comment, got)
		}
		showsNothingOf(t, got, linesOf(2))
	}
}

func TestAnEncryptedKeyIsExplained(t *testing.T) {
	cfg := newAuthority(t).with(t, "agents.example", time.Hour)
	for block, want := range map[*pem.Block]bool{
		{Type: "ENCRYPTED PRIVATE KEY"}: true,
		{Type: "EC PRIVATE KEY", Headers: map[string]string{"Proc-Type": "4,ENCRYPTED"}}: true,
		{Type: "PRIVATE KEY"}: false,
	} {
		block.Bytes = []byte("unreadable")
		write(t, cfg.CertKey, string(pem.EncodeToMemory(block)))
		_, ofAgents := Open(cfg)
		_, ofTenants := OpenServerCertificate(cfg.Cert, cfg.CertKey, slog.New(slog.DiscardHandler))
		for _, err := range []error{ofAgents, ofTenants} {
			if err == nil || strings.Contains(err.Error(), "key is encrypted") != want {
				t.Errorf("%s: got %v", block.Type, err)
			}
		}
	}
}
