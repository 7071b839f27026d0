package cli

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/internal/pemfile"
	saved "github.com/raftlock/raftlock/internal/typed"
)

func newTenant() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tenant",
		Short: "Create tenants' login tokens, and the servers' certificate",
		Long: `A tenant is a team whose agents have no cluster key, and get only its own locks. These
commands need no agent, and never replace a file.`,
		Example: `  raftlock tenant cert tenants.crt tenants.key
  raftlock tenant token shop.token`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(&cobra.Command{
		Use:   "token FILE",
		Short: "Create a login token, and print its hash",
		Long: `Writes a new login token to FILE, which is the --token-file of the tenant's agents. Prints the
hash to list in the servers' tenants file. FILE must not exist.`,
		Example: "  raftlock tenant token shop.token",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return printCreated(cmd, args, createFile(args[0], []byte("rlt_"+rand.Text()+"\n"), 0o600))
		},
	}, &cobra.Command{
		Use:   "cert CERT-FILE KEY-FILE",
		Short: "Create the certificate of the tenants' port, and print its pin",
		Long: `Writes a self-signed certificate and its private key, which are --tenants-cert and
--tenants-key on all servers. Prints those agents' --server-pin. Neither file may exist.`,
		Example: "  raftlock tenant cert tenants.crt tenants.key",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 2 || args[0] == args[1] {
				return fmt.Errorf("give two new files, for the certificate and its key, got %q; %s", args, hashHint)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return printCreated(cmd, args, createCertificate(args[0], args[1]))
		},
	}, &cobra.Command{
		Use:     "hash FILE",
		Short:   "Print the hash of a login token, or the pin of a certificate",
		Example: "  raftlock tenant hash shop.token\n  raftlock tenant hash tenants.crt",
		Args:    cobra.ExactArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return printHash(cmd, args[0]) },
	})
	return cmd
}

const hashHint = "raftlock tenant hash FILE prints the hash of an existing token, or the pin of a certificate"

// printCreated reports how the creation of files has ended. After a success, it prints the hash of the first.
func printCreated(cmd *cobra.Command, files []string, err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrExist) {
		err = fmt.Errorf("%s exists, so nothing was created: give a new name; %s", failed.Path, hashHint)
	}
	if err != nil {
		return exit(exitcode.Usage, err)
	}
	if slices.Contains(files, standard) {
		warn(cmd, `created a file named "-", because this command does not use standard input or output for files; to rename it, run mv ./- NAME`)
	}
	return printHash(cmd, files[0])
}

// printHash prints the hash of the token in a file, or the pin of its first certificate.
func printHash(cmd *cobra.Command, path string) error {
	text, err := readTenantFile(path)
	var hashed []byte
	switch {
	case err != nil:
	case strings.Contains(text, "-----BEGIN"):
		for _, warning := range pemfile.Warnings(text) {
			warn(cmd, path+": "+warning)
		}
		if hashed = firstCertificate(text); hashed == nil {
			err = fmt.Errorf("%s has no certificate in PEM: give the certificate, not its key", path)
		}
	case strings.ContainsAny(text, "\x00\ufffd"):
		err = fmt.Errorf("%s is not UTF-8: save a token as UTF-8, and a certificate as PEM", path)
	default:
		if hashed = []byte(strings.TrimSpace(text)); len(hashed) == 0 {
			err = fmt.Errorf("%s is empty: give the file of a login token or a certificate", path)
		}
	}
	if err != nil {
		return exit(exitcode.Usage, err)
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "sha256:%x\n", sha256.Sum256(hashed))
	return err
}

// firstCertificate returns the DER of the first certificate in a PEM text, or nil.
func firstCertificate(text string) []byte {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			return block.Bytes
		}
	}
	return nil
}

// tenantFileBytesMax is far above the size of any token or certificate bundle.
const tenantFileBytesMax = 16 << 20

func readTenantFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, tenantFileBytesMax+1))
	if len(content) > tenantFileBytesMax {
		return "", fmt.Errorf("%s is too large: a token or certificate file must have at most %d MiB", path, tenantFileBytesMax>>20)
	}
	return saved.Text(string(content)), err
}

func createCertificate(certFile, keyFile string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	// Sidecars ignore the name and the dates.
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "raftlock-tenants"}, NotBefore: time.Now(), NotAfter: time.Now().AddDate(100, 0, 0)}
	certificate, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return err
	}
	if err := createFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600); err != nil {
		return err
	}
	if err = createFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o644); err != nil {
		_ = os.Remove(keyFile)
	}
	return err
}

// createFile writes a file that must not exist yet. After an error, it leaves none behind.
func createFile(path string, content []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Close()); err != nil {
		_ = os.Remove(path)
	}
	return err
}
