// Package certs loads a certificate directory, as `unum cert issue` writes it, and verifies replicas with it.
package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
)

const (
	certificateFile = "certificate.pem"
	keyFile         = "key.pem"
	authorityFile   = "replicas-authority.pem"
	identitiesFile  = "identities.toml"

	remedy = "use the whole --out directory of `unum cert issue`"
)

var byteOrderMark = []byte("\ufeff")

// Directory holds the last valid contents of a certificate directory. It is safe for concurrent use.
type Directory struct {
	path                string
	presentsCertificate bool
	current             atomic.Pointer[Credentials]
}

// Credentials are the contents of a directory at one time.
type Credentials struct {
	files files
	roots *x509.CertPool
	// Nil for a client that logs in with a password.
	own *tls.Certificate
}

type files struct {
	authority, certificate, key string
	hasExternalCA               bool
}

// Open loads a directory. Without presentsCertificate, it needs only the CA of the replicas.
func Open(path string, presentsCertificate bool) (*Directory, error) {
	directory := &Directory{path: path, presentsCertificate: presentsCertificate}
	if err := directory.Reload(); err != nil {
		return nil, err
	}
	return directory, nil
}

// Current returns the credentials for a new connection. The pointer changes only with the files.
func (d *Directory) Current() *Credentials {
	return d.current.Load()
}

// Reload reads the files again. After an error, the earlier credentials stay in use.
func (d *Directory) Reload() error {
	found, err := d.read()
	if err != nil {
		return fmt.Errorf("%w; %s", err, remedy)
	}
	if current := d.Current(); current != nil && current.files == found {
		return nil
	}

	loaded := &Credentials{files: found, roots: x509.NewCertPool()}
	if !loaded.roots.AppendCertsFromPEM([]byte(found.authority)) {
		return fmt.Errorf("%s has no certificate; %s", filepath.Join(d.path, authorityFile), remedy)
	}
	if d.presentsCertificate {
		own, err := tls.X509KeyPair([]byte(found.certificate), []byte(found.key))
		if err != nil {
			return fmt.Errorf("%s and %s in %s: %w; %s", certificateFile, keyFile, d.path, err, remedy)
		}
		// The program's GODEBUG setting decides whether X509KeyPair does this.
		if own.Leaf, err = x509.ParseCertificate(own.Certificate[0]); err != nil {
			return fmt.Errorf("%s: %w; %s", filepath.Join(d.path, certificateFile), err, remedy)
		}
		loaded.own = &own
	}
	d.current.Store(loaded)
	return nil
}

func (d *Directory) read() (found files, err error) {
	if found.authority, err = d.readFile(authorityFile); err != nil {
		return found, err
	}
	if d.presentsCertificate {
		if found.certificate, err = d.readFile(certificateFile); err != nil {
			return found, err
		}
		if found.key, err = d.readFile(keyFile); err != nil {
			return found, err
		}
	}

	_, err = os.Stat(filepath.Join(d.path, identitiesFile))
	if errors.Is(err, fs.ErrNotExist) {
		return found, nil
	}
	found.hasExternalCA = true
	return found, err
}

func (d *Directory) readFile(name string) (string, error) {
	contents, err := os.ReadFile(filepath.Join(d.path, name))
	return string(bytes.TrimPrefix(contents, byteOrderMark)), err
}

// CheckValidity fails if the client's certificate is not valid now. A replica would only close the connection.
func (c *Credentials) CheckValidity(now time.Time) error {
	if c.own == nil {
		return nil
	}
	leaf := c.own.Leaf
	if now.After(leaf.NotAfter) {
		return fmt.Errorf("the client certificate expired at %s; renew it with `unum cert issue`", leaf.NotAfter)
	}
	if now.Before(leaf.NotBefore) {
		return fmt.Errorf("the client certificate is not valid before %s; check the clock", leaf.NotBefore)
	}
	return nil
}

// TLS returns the configuration for a connection to host.
func (c *Credentials) TLS(host string) *tls.Config {
	config := &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{"h2"},
		// A replica would choose P-384, which takes most of a handshake's CPU time.
		CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256},
		// VerifyConnection replaces the standard check, because the built-in CA certifies identities, not hosts.
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			if err := c.verifyReplica(state.PeerCertificates, host); err != nil {
				return fmt.Errorf("cannot verify the replica's certificate: %w", err)
			}
			return nil
		},
	}
	if c.own != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.own, nil }
	}
	return config
}

func (c *Credentials) verifyReplica(chain []*x509.Certificate, host string) error {
	if len(chain) == 0 {
		return errors.New("the server presented none")
	}
	leaf := chain[0]

	options := x509.VerifyOptions{Roots: c.roots, Intermediates: x509.NewCertPool()}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	if _, err := leaf.Verify(options); err != nil {
		return fmt.Errorf("%w; check the clock, and that %s is this cluster's", err, authorityFile)
	}

	if c.files.hasExternalCA {
		if err := leaf.VerifyHostname(host); err != nil {
			return fmt.Errorf("%w; with an external CA, it must list the endpoint's host", err)
		}
		return nil
	}

	// Replicas can sign the certificates of nodes, so a valid chain does not prove that the server is a replica.
	if len(leaf.URIs) != 1 || leaf.URIs[0].Scheme != "unum" {
		return fmt.Errorf("it has no single Unum identity; with an external CA, add %s", identitiesFile)
	}
	if !strings.HasPrefix(leaf.URIs[0].Path, "/replica/") {
		return fmt.Errorf("%s is not a replica", leaf.URIs[0])
	}
	return nil
}
