package lanca

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
)

// clusterLife is that of certificates of the cluster's CA for what the LAN's may not sign.
const clusterLife = 90 * 24 * time.Hour

// ClusterCA is the cluster's own CA.
type ClusterCA interface {
	IssueServer(names []string, addrs []netip.Addr, ttl time.Duration) (*tls.Certificate, error)
	Signs(*x509.Certificate) bool
	// CrossSign returns the chain by which its clients accept the servers of another CA.
	CrossSign(other *x509.Certificate, until time.Time) ([][]byte, error)
}

// Config is what a [Keeper] is made from.
type Config struct {
	Cluster ClusterCA
	// Peer is this peer's name. The console is also at PEER.ZONE.
	Peer string
	// Inside are the networks of pods and Services.
	Inside []netip.Prefix
	Logger *slog.Logger
}

// Keeper signs with the LAN's CA on one peer. Until there is one, and outside its scope, the cluster's CA signs.
// Make it with [New]. Its methods may be called concurrently.
type Keeper struct {
	cfg   Config
	state atomic.Pointer[state]
}

// state is what was last read of the Secret.
type state struct {
	ca      *authority // nil: there is none
	tag     string     // in each certificate that is made in this state
	grown   bool
	err     error
	console consoles
}

// New returns a keeper without a CA.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg}
	k.state.Store(&state{})
	return k
}

// Load reads the CA from this peer's copy of the Secrets of kube-system. Call it, from one goroutine, when the Secret
// or the cluster's CA has changed: certificates from before are then made anew. After an error the last CA stays.
func (k *Keeper) Load(ctx context.Context, secrets corev1client.SecretInterface) error {
	s, err := secrets.Get(ctx, Secret, metav1.GetOptions{ResourceVersion: "0"})
	if apierrors.IsNotFound(err) {
		k.state.Store(&state{})
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the Secret %s: %w", Secret, err)
	}
	loaded := &state{tag: rand.Text()[:12], grown: s.Annotations[grown] != ""}
	loaded.ca, loaded.err = parse(s)
	k.state.Store(loaded)
	return nil
}

// Tend is the leader's work: it makes the CA once it is asked for, and keeps its scope. A damaged one is left to the
// administrator, since another key has to be imported everywhere.
func (k *Keeper) Tend(ctx context.Context, secrets corev1client.SecretInterface, want Scope) error {
	s, err := secrets.Get(ctx, Secret, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the Secret %s: %w", Secret, err)
	}
	if _, damaged := parse(s); damaged != nil {
		return nil // every peer's Status tells it
	}
	if s, err = next(s, want, time.Now()); s == nil {
		return err
	}
	if _, err := secrets.Update(ctx, s, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("write the Secret %s: %w", Secret, err)
	}
	k.cfg.Logger.Info("the CA of the LAN has a new certificate", "for", want.String())
	return nil
}

// Status is how the CA stands on this peer.
type Status struct {
	// Scope is nil if there is no CA.
	Scope *Scope
	// Grown says that no administrator has fetched the certificate since its scope grew.
	Grown bool
	// Err says why the Secret holds no CA.
	Err error
}

// Status is as of the last [Keeper.Load].
func (k *Keeper) Status() Status {
	s := k.state.Load()
	if s.ca == nil {
		return Status{Err: s.err}
	}
	return Status{Scope: &s.ca.scope, Grown: s.grown}
}

// Issue makes a server's certificate. One of the LAN's CA has a chain to the cluster's too, so clients that trust
// either accept it.
func (k *Keeper) Issue(names []string, addrs []netip.Addr) (*tls.Certificate, error) {
	if s := k.state.Load(); s.ca != nil && s.ca.scope.covers(names, addrs) {
		return k.issue(s, names, addrs)
	}
	return k.cfg.Cluster.IssueServer(names, addrs, clusterLife)
}

func (k *Keeper) issue(s *state, names []string, addrs []netip.Addr) (*tls.Certificate, error) {
	cert, err := s.ca.issue(names, addrs, s.tag, time.Now())
	if err != nil {
		return nil, err
	}
	above, err := k.cfg.Cluster.CrossSign(s.ca.cert, cert.Leaf.NotAfter)
	if err != nil {
		return nil, err
	}
	cert.Certificate = append(cert.Certificate, above...)
	return cert, nil
}

// Issued tells whether a certificate of [Keeper.Issue] is of the CA that would make it now.
func (k *Keeper) Issued(leaf *x509.Certificate) bool {
	var addrs []netip.Addr
	for _, ip := range leaf.IPAddresses {
		addr, _ := netip.AddrFromSlice(ip)
		addrs = append(addrs, addr)
	}
	if s := k.state.Load(); s.ca != nil && s.ca.scope.covers(leaf.DNSNames, addrs) {
		return leaf.Subject.SerialNumber == s.tag
	}
	return k.cfg.Cluster.Signs(leaf)
}
