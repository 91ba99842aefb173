// Package secrets recognizes secrets, and decrypts those that the cluster has sealed for a node.
package secrets

import (
	"crypto/ecdh"
	"crypto/hpke"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

const (
	keyFile      = "secrets.key"
	sealedPrefix = "unum_sealed_"
	hpkeInfo     = "unum setting v1"

	encapsulatedBytes = 32
	tagBytes          = 16
)

// Key decrypts a node's secrets. A nil key belongs to a node without TLS.
type Key struct {
	private *ecdh.PrivateKey
}

// NewKey generates a key.
func NewKey() (*Key, error) {
	private, err := ecdh.X25519().GenerateKey(rand.Reader)
	return &Key{private}, err
}

// KeyIn loads the key of a certificate directory, and creates it first if necessary.
func KeyIn(directory string) (*Key, error) {
	const remedy = "generate a key with `openssl genpkey -algorithm x25519`, or make the directory writable"
	path := filepath.Join(directory, keyFile)
	contents, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if err = createKey(path); err == nil {
			contents, err = os.ReadFile(path)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, remedy)
	}

	if block, _ := pem.Decode([]byte(strings.TrimPrefix(string(contents), "\ufeff"))); block != nil {
		parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		if private, ok := parsed.(*ecdh.PrivateKey); ok && err == nil {
			return &Key{private}, nil
		}
	}
	return nil, fmt.Errorf("%s is not an X25519 private key; %s", path, remedy)
}

// createKey writes a key atomically. If several processes race, the first one wins.
func createKey(path string) error {
	key, err := NewKey()
	if err != nil {
		return err
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key.private)
	if err != nil {
		return err
	}

	file, err := os.CreateTemp(filepath.Dir(path), keyFile+".*.new")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	err = errors.Join(pem.Encode(file, &pem.Block{Type: "PRIVATE KEY", Bytes: encoded}), file.Sync(), file.Close())
	if err != nil {
		return err
	}
	if err := os.Link(file.Name(), path); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// Public returns the key with which the cluster seals secrets, or nil.
func (k *Key) Public() []byte {
	if k == nil {
		return nil
	}
	return k.private.PublicKey().Bytes()
}

// Open returns the plaintext of a setting's value, and whether it was sealed.
func (k *Key) Open(nodeType, id, setting, value string) (plain string, isSealed bool, err error) {
	encoded, hasPrefix := strings.CutPrefix(value, sealedPrefix)
	sealed, err := base64.RawURLEncoding.DecodeString(encoded)
	if !hasPrefix || err != nil || len(sealed) < encapsulatedBytes+tagBytes {
		return value, false, nil
	}
	if k == nil {
		return "", true, errors.New("the node has no key to decrypt secrets")
	}

	// A secret is bound either to this node, or to all nodes of its type.
	for _, owner := range []string{id, "*"} {
		if opened, err := k.decrypt(sealed, nodeType+"/"+owner+" "+setting); err == nil {
			return string(opened), true, nil
		}
	}
	const format = "cannot decrypt %s: it was sealed for a different node, setting or key; set it again with SET CONFIG"
	return "", true, fmt.Errorf(format, setting)
}

func (k *Key) decrypt(sealed []byte, associated string) ([]byte, error) {
	private, err := hpke.NewDHKEMPrivateKey(k.private)
	if err != nil {
		return nil, err
	}
	encapsulated, ciphertext := sealed[:encapsulatedBytes], sealed[encapsulatedBytes:]
	recipient, err := hpke.NewRecipient(encapsulated, private, hpke.HKDFSHA256(), hpke.ChaCha20Poly1305(), []byte(hpkeInfo))
	if err != nil {
		return nil, err
	}
	return recipient.Open([]byte(associated), ciphertext)
}
