package pemfile

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
)

func encode(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func certificate(t *testing.T) []byte {
	t.Helper()
	key, template := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func inUTF16(ascii string) string {
	return "\xff\xfe" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00"
}

func TestADamagedBlockIsNamed(t *testing.T) {
	der := certificate(t)
	good := encode("CERTIFICATE", der)
	lines := slices.Collect(strings.Lines(good))
	without := func(i int) string { return strings.Join(slices.Concat(lines[:i], lines[i+1:]), "") }
	for name, bad := range map[string]string{
		"no BEGIN":             without(0),
		"no END":               without(len(lines) - 1),
		"a lost line":          without(2),
		"a stray character":    good[:50] + "!" + good[50:],
		"indented":             "  " + strings.Join(lines, "  "),
		"on one line":          strings.ReplaceAll(good, "\n", " ") + "\n",
		"spaces in the dashes": strings.NewReplacer("-BEGIN", "- BEGIN", "-END", "- END").Replace(good),
		"long dashes":          strings.ReplaceAll(good, "-----", "\u2014\u2013"),
		"a byte order mark":    "\ufeff" + good,
		"a header":             strings.Replace(good, "\n", "\nName: old\n", 1),
		"another type":         encode("TRUSTED CERTIFICATE", der),
		"UTF-16":               inUTF16(good) + "\n",
		"DER":                  string(der) + "\n",
	} {
		for _, after := range []string{"", good} {
			line := len(lines) + 1
			switch name {
			case "no BEGIN": // its END is named
				line += len(lines) - 2
			case "DER":
				line += strings.Count(bad[:strings.IndexByte(bad, 0)], "\n")
			}
			got := Warnings(good + bad + after)
			if len(got) != 1 || !strings.Contains(got[0], fmt.Sprintf("at line %d ", line)) {
				t.Errorf("%s: got %q, want one warning of line %d", name, got, line)
			}
		}
	}
	if got := Warnings(good + strings.TrimSpace(good) + good); len(got) != 2 {
		t.Errorf("two blocks without a newline between them: got %q", got)
	}
	if got := Warnings(inUTF16(good) + good); len(got) != 1 {
		t.Errorf("UTF-8 after UTF-16: got %q", got)
	}
}

func TestOrdinaryBundlesGetNoWarning(t *testing.T) {
	good := encode("CERTIFICATE", certificate(t))
	for _, text := range []string{
		strings.TrimSpace(good + good),
		"\ufeff" + strings.ReplaceAll(good+good, "\n", "\r\n"),
		inUTF16(good + good),
		"FRONT-END CA\n=======\n" + good + "Bag Attributes\nsubject=CN = BACK-END\n-----\n" + good,
		good + "#" + strings.ReplaceAll(good, "\n", "\n#"),
		encode("EC PARAMETERS", nil) + encode("EC PRIVATE KEY", nil) + good + encode("X509 CRL", nil),
	} {
		if got := Warnings(text); got != nil {
			t.Errorf("got %q for:\n%s", got, text)
		}
	}
}

func TestWarningsAreCapped(t *testing.T) {
	if got := Warnings(strings.Repeat("-----BEGIN CERTIFICATE-----\n", 1000)); len(got) != warningsMax {
		t.Errorf("got %d warnings, want %d", len(got), warningsMax)
	}
}
