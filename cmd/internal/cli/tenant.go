package cli

import (
	"bytes"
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
		Long: `A tenant is a team whose sidecars have no cluster key, and get only its own locks. These
commands need no agent, and never replace a file.`,
		Example: `  raftlock tenant cert tenants.crt tenants.key
  raftlock tenant token shop.token`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(&cobra.Command{
		Use:   "token FILE",
		Short: "Create a login token, and print its hash",
		Long: `Writes a new login token to FILE, which is the --token-file of the tenant's sidecars. Prints the
hash to list in the servers' tenants file. If FILE exists, only prints its hash.`,
		Example: "  raftlock tenant token shop.token",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			token, err := readOrCreate(cmd, args[0], func() error { return createFile(args[0], []byte("rlt_"+rand.Text()+"\n"), 0o600) })
			if token = bytes.TrimSpace(token); err == nil && len(token) == 0 {
				err = fmt.Errorf("%s is empty: delete it, or give another name", args[0])
			}
			if bytes.ContainsAny(token, "\x00\ufffd") {
				err = fmt.Errorf("%s is not UTF-8: save the file as UTF-8", args[0])
			}
			return printHash(cmd, token, err)
		},
	}, &cobra.Command{
		Use:   "cert CERT-FILE [KEY-FILE]",
		Short: "Create the certificate of the tenants' port, and print its pin",
		Long: `Writes a self-signed certificate and its private key, which are --tenants-cert and
--tenants-key on all servers. Prints the sidecars' --server-pin. If CERT-FILE exists, only
prints its pin.`,
		Example: "  raftlock tenant cert tenants.crt tenants.key",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := readOrCreate(cmd, args[0], func() error {
				if len(args) < 2 {
					return fmt.Errorf("%s does not exist: to create it, name a file for its key too", args[0])
				}
				return createCertificate(args[0], args[1])
			})
			for _, warning := range pemfile.Warnings(string(text)) {
				warn(cmd, args[0]+": "+warning)
			}
			for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
				if block.Type == "CERTIFICATE" {
					return printHash(cmd, block.Bytes, nil)
				}
			}
			if err == nil {
				err = fmt.Errorf("%s has no certificate in PEM", args[0])
			}
			return exit(exitcode.Usage, err)
		},
	})
	return cmd
}

// tenantFileBytesMax is far above the size of any token or certificate bundle.
const tenantFileBytesMax = 16 << 20

// readOrCreate returns a file's content. If the file does not exist, it calls create first.
func readOrCreate(cmd *cobra.Command, path string, create func() error) ([]byte, error) {
	if _, err := os.Stat(path); err == nil {
		_, _ = fmt.Fprintf(cmd.ErrOrStderr(), "raftlock: %s exists, and stays as it is\n", path)
	} else if errors.Is(err, fs.ErrNotExist) {
		if err := create(); err != nil {
			return nil, err
		}
		if slices.Contains(cmd.Flags().Args(), standard) {
			warn(cmd, `created a file named "-", because this command does not use standard input or output for files; to rename it, run mv ./- NAME`)
		}
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, tenantFileBytesMax+1))
	if len(content) > tenantFileBytesMax {
		return nil, fmt.Errorf("%s is too large: a token or certificate file must have at most %d MiB", path, tenantFileBytesMax>>20)
	}
	return []byte(saved.Text(string(content))), err
}

// printHash prints the hash of a token, or the pin of a certificate, unless there is an error.
func printHash(cmd *cobra.Command, of []byte, err error) error {
	if err != nil {
		return exit(exitcode.Usage, err)
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "sha256:%x\n", sha256.Sum256(of))
	return err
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
