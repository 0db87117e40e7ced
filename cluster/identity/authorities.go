package identity

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// authoritiesFile has all CAs that a peer accepts, with their keys, once the cluster's CA has been rotated. It is one file, so
// that it is exchanged by one rename; ca.crt and ca.key are then copies of what signs, for others who read these.
const authoritiesFile = "authorities.key"

// firstName is that of the CA with which a cluster is made. Later ones have more behind it.
const firstName = "rookery-ca"

// tokensInfo tells the key of service account tokens from others that are derived from a CA's.
const tokensInfo = "rookery service account tokens"

// maxBridges bounds how many CAs back a client may be: each costs half a kilobyte in every handshake.
const maxBridges = 3

// ErrAuthorityKey says that this peer needs the key of a CA and does not have it.
var ErrAuthorityKey = errors.New("this peer does not have the key of the cluster's new CA")

// authorities are the CAs that a peer accepts. They are replaced, never changed.
type authorities struct {
	signer *authority
	others []*authority // accepted, too
	// bridges are certificates of CAs by the ones before them, the newest first: who only knows an old CA, such as a program
	// that read its ca.crt long ago, finds to the signer by them.
	bridges []*x509.Certificate
	rotated bool // they are in authoritiesFile
}

// all has the signer first.
func (a *authorities) all() []*authority { return append([]*authority{a.signer}, a.others...) }

func (a *authorities) roots() (all []*x509.Certificate) {
	for _, ca := range a.all() {
		all = append(all, ca.cert)
	}
	return all
}

// above is what follows a certificate of the signer when it is shown.
func (a *authorities) above() (chain [][]byte) {
	if len(a.bridges) == 0 {
		return [][]byte{a.signer.cert.Raw}
	}
	for _, b := range a.bridges {
		chain = append(chain, b.Raw)
	}
	return chain
}

// certificates is the PEM of all, from which parseAuthorities makes the same.
func (a *authorities) certificates() (out []byte) {
	for _, ca := range a.all() {
		out = append(out, encodeCert(ca.cert.Raw)...)
	}
	for _, b := range a.bridges {
		out = append(out, encodeCert(b.Raw)...)
	}
	return out
}

func (a *authorities) keys() (out []byte, err error) {
	for _, ca := range a.all() {
		if ca.key == nil {
			continue
		}
		key, err := encodeKey(ca.key)
		if err != nil {
			return nil, err
		}
		out = append(out, key...)
	}
	return out, nil
}

// parseAuthorities reads certificates and keys: the first CA signs, and what another CA has signed is a bridge. A CA without a
// key is [ErrAuthorityKey], but for a witness, which keeps none.
func parseAuthorities(data []byte, witness bool, now func() time.Time) (*authorities, error) {
	a := &authorities{rotated: true}
	var all []*authority
	var keys []*ecdsa.PrivateKey
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "PRIVATE KEY" {
			key, err := parseKey(pem.EncodeToMemory(block))
			if err != nil {
				return nil, err
			}
			keys = append(keys, key)
			continue
		}
		cert, err := parseCert(pem.EncodeToMemory(block))
		switch {
		case err != nil:
			return nil, err
		case !cert.IsCA:
			return nil, fmt.Errorf("the certificate of %s is no CA's", cert.Subject.CommonName)
		case cert.CheckSignatureFrom(cert) != nil:
			a.bridges = append(a.bridges, cert)
		default:
			all = append(all, &authority{cert: cert, now: now})
		}
	}
	if len(all) == 0 {
		return nil, errors.New("there is no CA in it")
	}
	a.signer, a.others = all[0], all[1:]
	if witness {
		return a, nil
	}
	for _, ca := range all {
		i := slices.IndexFunc(keys, func(k *ecdsa.PrivateKey) bool { return samePublic(ca.cert, k) })
		if i < 0 {
			return nil, ErrAuthorityKey
		}
		ca.key = keys[i]
		if ca.cert.Subject.CommonName == firstName {
			continue
		}
		var err error
		if ca.tokens, err = deriveKey(ca.key, tokensInfo); err != nil {
			return nil, fmt.Errorf("derive the key of service account tokens: %w", err)
		}
	}
	return a, nil
}

// Authorities are the certificates (PEM) of the CAs that this peer accepts: the one that signs, others, and bridges from CAs
// before. It is what [Identity.SetAuthorities] takes.
func (id *Identity) Authorities() []byte { return id.cas.Load().certificates() }

// AuthorityKeys are the keys (PEM) of these CAs; none on a witness.
func (id *Identity) AuthorityKeys() ([]byte, error) { return id.cas.Load().keys() }

// AuthoritiesMark tells whether two peers accept the same CAs. It is empty while they have that with which the cluster was made.
func (id *Identity) AuthoritiesMark() string {
	if a := id.cas.Load(); a.rotated {
		return MarkAuthorities(a.certificates())
	}
	return ""
}

// MarkAuthorities is the [Identity.AuthoritiesMark] of a peer that accepts these.
func MarkAuthorities(certs []byte) string {
	sum := sha256.Sum256(certs)
	return hex.EncodeToString(sum[:6])
}

// Signs tells whether a certificate that this peer has made is of the CA that signs now.
func (id *Identity) Signs(c *x509.Certificate) bool { return id.ca().signed(c) }

// AuthoritiesChanged is closed when the CAs are others than at the call.
func (id *Identity) AuthoritiesChanged() <-chan struct{} {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.changed
}

// SetAuthorities has this peer accept these CAs and no others, and show a certificate of the first one, with its own key as
// before. The keys (PEM) are those that it may lack: [ErrAuthorityKey] if one is still missing, and nothing has changed. All is
// on disk when it returns. A witness keeps its certificate: the others know its key.
func (id *Identity) SetAuthorities(certs, keys []byte) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	old := id.cas.Load()
	own, err := old.keys()
	if err != nil {
		return err
	}
	next, err := parseAuthorities(slices.Concat(certs, own, keys), id.witness, old.signer.now)
	if err != nil {
		return fmt.Errorf("accept other CAs: %w", err)
	}
	if !old.rotated || !bytes.Equal(old.certificates(), next.certificates()) {
		data, err := next.keys()
		if err != nil {
			return err
		}
		if err := WriteFileAtomic(id.pki(authoritiesFile), append(next.certificates(), data...)); err != nil {
			return err
		}
		id.cas.Store(next)
		close(id.changed)
		id.changed = make(chan struct{})
	}
	if err := id.settle(); err != nil {
		return err
	}
	return id.keepSpare()
}

// settle makes the other files fit the CAs, as far as they do not: it may have been cut off. The caller holds mu.
func (id *Identity) settle() error {
	signer := id.ca()
	if id.witness {
		return replace(id.pki("ca.crt"), encodeCert(signer.cert.Raw))
	}
	if !signer.signed(id.cert.Leaf) {
		if err := id.issue(id.addrs); err != nil {
			return err
		}
	} else {
		id.setCert(id.cert.Leaf) // what is shown with it may be new
	}
	key, err := encodeKey(signer.key)
	if err != nil {
		return err
	}
	if stored, err := os.ReadFile(id.pki("peer.crt")); err != nil {
		return fmt.Errorf("read the peer's certificate: %w", err)
	} else if c, err := parseCert(stored); err != nil || !signer.signed(c) {
		if err := WriteFileAtomic(id.pki("peer.crt"), encodeCert(id.cert.Leaf.Raw)); err != nil {
			return err
		}
	}
	if err := replace(id.pki("ca.key"), key); err != nil {
		return err
	}
	return replace(id.pki("ca.crt"), encodeCert(signer.cert.Raw))
}

func (id *Identity) pki(name string) string { return filepath.Join(id.dir, "pki", name) }

// replace writes a file unless it has that content.
func replace(path string, data []byte) error {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, data) {
		return nil
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return WriteFileAtomic(path, data)
}

// Successor is a CA that is to follow the one that signs. All is PEM.
type Successor struct {
	CA, Key []byte
	Before  []byte   // the one that signs now
	Bridges [][]byte // the newest first: from Before to this one, and those that led to Before
}

// NewSuccessor makes one. This peer does not accept it yet.
func (id *Identity) NewSuccessor() (*Successor, error) {
	now := id.cas.Load()
	if id.witness {
		return nil, ErrWitness
	}
	// Each has a name of its own: some clients look for an issuer by that alone.
	key, cert, err := newCA(now.signer.now(), firstName+"-"+strings.ToLower(rand.Text()[:8]))
	if err != nil {
		return nil, err
	}
	tmpl := *cert
	tmpl.SignatureAlgorithm, tmpl.AuthorityKeyId = x509.UnknownSignatureAlgorithm, nil
	if tmpl.NotAfter.After(now.signer.cert.NotAfter) {
		tmpl.NotAfter = now.signer.cert.NotAfter
	}
	if tmpl.SerialNumber, err = serial(); err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &tmpl, now.signer.cert, key.Public(), now.signer.key)
	if err != nil {
		return nil, fmt.Errorf("sign the new CA: %w", err)
	}
	s := &Successor{CA: encodeCert(cert.Raw), Before: encodeCert(now.signer.cert.Raw), Bridges: [][]byte{encodeCert(der)}}
	for _, b := range now.bridges[:min(len(now.bridges), maxBridges-1)] {
		s.Bridges = append(s.Bridges, encodeCert(b.Raw))
	}
	s.Key, err = encodeKey(key)
	return s, err
}
