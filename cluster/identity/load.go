package identity

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// ErrNone says that the data directory holds no identity yet.
var ErrNone = errors.New("no identity here")

// ErrWitness says that this peer only votes, and has no key to sign with.
var ErrWitness = errors.New("this peer is a witness: it has no key of the cluster to sign with; ask another peer")

// witnessFile is in the identity of a peer that only votes.
const witnessFile = "witness"

// IsWitness tells whether the data directory dir has the identity of a peer that only votes.
func IsWitness(dir string) (bool, error) { return hasWitnessFile(filepath.Join(dir, "pki")) }

func hasWitnessFile(pki string) (bool, error) {
	_, err := os.Stat(filepath.Join(pki, witnessFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("look for what kind of peer this is: %w", err)
	}
	return true, nil
}

// DamagedError says which file of an identity is missing or does not fit.
type DamagedError struct {
	Dir, File string
	Err       error
}

func (e *DamagedError) Error() string {
	return fmt.Sprintf("%s: %v: restore the folder %s from a backup, or type `rookery reset` and join this machine "+
		"again under another name (`rookery peers remove` frees the old one)", filepath.Join(e.Dir, e.File), e.Err, e.Dir)
}

func (e *DamagedError) Unwrap() error { return e.Err }

// Identity is a peer's keys and certificates. It is safe for concurrent use.
type Identity struct {
	dir       string // the data directory
	witness   bool   // ca.key and sa are nil
	name      string
	cas       atomic.Pointer[authorities]
	sa        *ecdsa.PrivateKey
	peerKey   *ecdsa.PrivateKey
	gossip    atomic.Pointer[GossipKeys]
	wireguard wgtypes.Key
	settings  Settings
	fp        string

	gossipChanged chan struct{}

	mu    sync.Mutex
	cert  *tls.Certificate // issued again when an address is missing
	addrs []netip.Addr     // what cert covers
	// changed is closed when cas is replaced.
	changed chan struct{}
}

// Load reads and checks the identity in the data directory dir: every file is
// there, readable by its owner alone, and they fit each other. [ErrNone] if
// there is none, a [*DamagedError] with the cure if it is not whole. It writes nothing.
func Load(dir string) (*Identity, error) {
	if ok, err := Exists(dir); err != nil {
		return nil, fmt.Errorf("look for an identity in %s: %w", dir, err)
	} else if !ok {
		return nil, fmt.Errorf("%s: %w: make a cluster with `rookery up`, or join one with `rookery up --join HOST --token TOKEN`", dir, ErrNone)
	}
	id, err := loadPKI(filepath.Join(dir, "pki"))
	if err != nil {
		return nil, err
	}
	id.dir = dir
	return id, nil
}

func loadPKI(pki string) (*Identity, error) {
	l := loader{dir: pki}
	id := &Identity{changed: make(chan struct{}), gossipChanged: make(chan struct{}, 1)}
	var err error
	if id.witness, err = hasWitnessFile(pki); err != nil {
		return nil, err
	}
	cas := &authorities{signer: &authority{now: time.Now}}
	if _, err := os.Stat(filepath.Join(pki, authoritiesFile)); err == nil {
		cas = read(&l, authoritiesFile, func(b []byte) (*authorities, error) { return parseAuthorities(b, id.witness, time.Now) })
	} else if errors.Is(err, fs.ErrNotExist) {
		cas.signer.cert = read(&l, "ca.crt", parseCert)
		if !id.witness {
			cas.signer.key = read(&l, "ca.key", parseKey)
			l.check("ca.key", l.err != nil || samePublic(cas.signer.cert, cas.signer.key), "it is not the key of ca.crt")
		}
	} else {
		return nil, fmt.Errorf("look for the CAs of the cluster: %w", err)
	}
	id.cas.Store(cas)
	if !id.witness {
		id.readTokenKey(&l)
	}
	cert := read(&l, "peer.crt", parseCert)
	id.peerKey = read(&l, "peer.key", parseKey)
	gossip := readGossip(&l)
	id.gossip.Store(&gossip)
	id.wireguard = read(&l, "wireguard.key", func(b []byte) (wgtypes.Key, error) { return wgtypes.ParseKey(strings.TrimSpace(string(b))) })
	id.settings = read(&l, "cluster.json", parseSettings)
	if l.err != nil {
		return nil, l.err
	}
	l.check("peer.key", samePublic(cert, id.peerKey), "it is not the key of peer.crt")
	name, err := nameIn(cert)
	if err == nil && !cas.rotated { // else it may be of a CA before: others know the key, and it is made anew
		err = verifyChain(cas.roots(), []*x509.Certificate{cert}, x509.ExtKeyUsageServerAuth)
	}
	l.check("peer.crt", err == nil, fmt.Sprintf("it is not a peer's certificate of this CA (%v)", err))
	if l.err != nil {
		return nil, l.err
	}
	id.name, id.fp = name, Fingerprint(cert)
	id.setCert(cert)
	return id, nil
}

// readTokenKey reads the key with which a peer signs tokens for the cluster.
func (id *Identity) readTokenKey(l *loader) {
	id.sa = read(l, "sa.key", parseKey)
	saPub := read(l, "sa.pub", func(b []byte) ([]byte, error) { return b, nil })
	if l.err != nil {
		return
	}
	wantPub, err := encodePublicKey(id.sa.Public())
	l.check("sa.pub", err == nil && bytes.Equal(wantPub, saPub), "it is not the public part of sa.key")
}

// loader keeps the first error, so that the list of files reads as one.
type loader struct {
	dir string
	err error
}

func read[T any](l *loader, name string, parse func([]byte) (T, error)) (v T) {
	if l.err != nil {
		return v
	}
	path := filepath.Join(l.dir, name)
	st, err := os.Stat(path)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = errors.New("the file is missing")
		}
		l.err = &DamagedError{l.dir, name, err}
		return v
	}
	if strings.HasSuffix(name, ".key") && st.Mode().Perm()&0o077 != 0 {
		l.err = fmt.Errorf("%s can be read by others than its owner: chmod 600 %s", path, path)
		return v
	}
	data, err := os.ReadFile(path)
	if err == nil {
		v, err = parse(data)
	}
	if err != nil {
		l.err = &DamagedError{l.dir, name, err}
	}
	return v
}

func (l *loader) check(name string, ok bool, why string) {
	if l.err == nil && !ok {
		l.err = &DamagedError{l.dir, name, errors.New(why)}
	}
}

func samePublic(c *x509.Certificate, k *ecdsa.PrivateKey) bool {
	pub, ok := c.PublicKey.(*ecdsa.PublicKey)
	return ok && pub.Equal(k.Public())
}

func parseGossip(b []byte) ([]byte, error) {
	k, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(b)))
	if err != nil {
		return nil, err
	}
	if len(k) != 32 {
		return nil, fmt.Errorf("the key has %d bytes, not 32", len(k))
	}
	return k, nil
}

func parseSettings(b []byte) (Settings, error) {
	var s Settings
	if err := json.Unmarshal(b, &s); err != nil {
		return s, err
	}
	return s, s.Validate()
}
