package certs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

type authority struct {
	certificate *x509.Certificate
	key         ed25519.PrivateKey
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newAuthority(t *testing.T) authority {
	_, key, err := ed25519.GenerateKey(nil)
	check(t, err)
	template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, NotAfter: time.Now().Add(time.Hour)}
	template.Subject.CommonName = "CA"
	own := authority{template, key}
	own.certificate = own.sign(t, template)
	return own
}

func (a authority) sign(t *testing.T, template *x509.Certificate) *x509.Certificate {
	encoded, err := x509.CreateCertificate(rand.Reader, template, a.certificate, a.key.Public(), a.key)
	check(t, err)
	certificate, err := x509.ParseCertificate(encoded)
	check(t, err)
	return certificate
}

func (a authority) issue(t *testing.T, uri string, lifetime time.Duration) *x509.Certificate {
	parsed, err := url.Parse(uri)
	check(t, err)
	return a.sign(t, &x509.Certificate{URIs: []*url.URL{parsed}, DNSNames: []string{"db-1"}, NotAfter: time.Now().Add(lifetime)})
}

func TestOnlyAValidReplicaOfTheOwnCAIsTrusted(t *testing.T) {
	const replica, node, foreign = "unum://01/replica/1", "unum://01/node/replica/1", "spiffe://corp/replica/1"
	own, other := newAuthority(t), newAuthority(t)

	for _, test := range []struct {
		certificate   *x509.Certificate
		host          string
		hasExternalCA bool
		want          string
	}{
		{own.issue(t, replica, time.Hour), "any", false, ""},
		{own.issue(t, replica, -time.Hour), "any", false, "expired"},
		{other.issue(t, replica, time.Hour), "any", false, "unknown authority"},
		{own.issue(t, node, time.Hour), "db-1", false, "is not a replica"},
		{own.issue(t, foreign, time.Hour), "db-1", false, "no single Unum identity"},
		{own.issue(t, foreign, time.Hour), "db-1", true, ""},
		{own.issue(t, foreign, time.Hour), "db-2", true, "must list the endpoint's host"},
	} {
		path := t.TempDir()
		encoded := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own.certificate.Raw})
		check(t, os.WriteFile(filepath.Join(path, authorityFile), encoded, 0o600))
		if test.hasExternalCA {
			check(t, os.WriteFile(filepath.Join(path, identitiesFile), nil, 0o600))
		}
		directory, err := Open(path, false)
		check(t, err)

		state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{test.certificate}}
		err = directory.Current().TLS(test.host).VerifyConnection(state)
		if (err == nil) != (test.want == "") || (err != nil && !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s at %s: got %v, want %q", test.certificate.URIs[0], test.host, err, test.want)
		}
	}
}
