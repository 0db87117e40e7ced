// Package certificates keeps the CA of the LAN (package network/ingress/lanca) in line with the cluster: every peer signs with
// the one in its Secret, and the leader keeps its scope at the addresses of the peers and the site. It tells what is
// wrong with that, and with the DNS records of ACME.
package certificates

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/network/ingress/acme"
	"github.com/rundigitalplatform/rookery/network/ingress/lanca"
	"github.com/rundigitalplatform/rookery/peer/addresses"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// lanCAKey is the store's key of the Secret with the LAN's CA.
const lanCAKey = keyring.SecretsPrefix + metav1.NamespaceSystem + "/" + lanca.Secret

// CA is the LAN's. [lanca.Keeper] is one.
type CA interface {
	Load(ctx context.Context, secrets corev1client.SecretInterface) error
	Tend(ctx context.Context, secrets corev1client.SecretInterface, want lanca.Scope) error
	Status() lanca.Status
}

// Config is what a [Keeper] needs; all but Zone and Site is required.
type Config struct {
	Identity *identity.Identity
	CA       CA
	Zone     string                       // of the LAN's names
	Secrets  corev1client.SecretInterface // of kube-system
	Store    raftstore.Store              // is watched for changes of the Secret and the records
	Records  func() ([]cluster.Peer, error)
	Leader   func() string       // "": there is none
	Site     func() []netip.Addr // the site's addresses
}

// Keeper runs the CA. Its methods may be called concurrently.
type Keeper struct {
	cfg      Config
	unread   atomic.Pointer[error] // of the last reading of the CA
	untended atomic.Pointer[error] // of the leader's last look at it
	leftover atomic.Pointer[error] // of ACME's challenges
}

// New returns a keeper that does not run yet.
func New(cfg Config) *Keeper {
	cfg.Zone = strings.ToLower(strings.TrimSuffix(cfg.Zone, "."))
	return &Keeper{cfg: cfg}
}

// Follow has this peer sign with the CA that the cluster has, until ctx ends.
func (k *Keeper) Follow(ctx context.Context) error {
	return k.keep(ctx, []string{lanCAKey}, &k.unread, k.cfg.CA.Load)
}

// Lead keeps the CA's scope, for a term.
func (k *Keeper) Lead(ctx context.Context) error {
	return k.keep(ctx, []string{lanCAKey, cluster.PeersPrefix}, &k.untended, k.tend)
}

func (k *Keeper) tend(ctx context.Context, secrets corev1client.SecretInterface) error {
	records, err := k.cfg.Records()
	if err != nil {
		return err
	}
	scope := lanca.Scope{Zone: k.cfg.Zone}
	if k.cfg.Site != nil {
		scope.Addrs = k.cfg.Site()
	}
	for _, r := range records {
		for _, addr := range addresses.OfRecord(r, k.cfg.Identity.Settings()) {
			if addr = addr.Unmap().WithZone(""); !r.Witness && addr.IsValid() && !slices.Contains(scope.Addrs, addr) {
				scope.Addrs = append(scope.Addrs, addr)
			}
		}
	}
	return k.cfg.CA.Tend(ctx, secrets, scope)
}

// withSecrets is work on the Secrets of kube-system.
type withSecrets func(context.Context, corev1client.SecretInterface) error

// keep calls apply when one of the store's keys or the cluster's CA changes, and again while it fails.
func (k *Keeper) keep(ctx context.Context, keys []string, last *atomic.Pointer[error], apply withSecrets) error {
	defer last.Store(nil)
	return raftstore.OnChange(ctx, k.cfg.Store, keys, func(ctx context.Context, changed <-chan struct{}) error {
		var retry <-chan time.Time
		for pause, rotated := time.Duration(0), k.cfg.Identity.AuthoritiesChanged(); ; {
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
			case <-rotated:
			case <-retry:
			}
			retry, rotated = nil, k.cfg.Identity.AuthoritiesChanged()
			err := apply(ctx, k.cfg.Secrets)
			if last.Store(&err); err == nil {
				pause = 0
			} else {
				pause = min(max(2*pause, 100*time.Millisecond), 30*time.Second)
				retry = time.After(pause)
			}
		}
	})
}

// Leftover notes why challenges of ACME that are over could not be removed; nil: they were.
func (k *Keeper) Leftover(err error) { k.leftover.Store(&err) }

// Problems are what is wrong on this peer, from memory.
func (k *Keeper) Problems() (all []adminwire.Problem) {
	self, leader := k.cfg.Identity.Name(), k.cfg.Leader()
	failed := func(part, what, do string, err *error) {
		if err != nil && *err != nil {
			problem := adminwire.OnPeer(self, part, adminwire.Warning, what+": "+(*err).Error(), do)
			problem.Early = adminwire.Hidden
			all = append(all, problem)
		}
	}
	failed("acme-records", "the TXT records of finished ACME challenges cannot be removed",
		"check the DNS server and the ingress-acme-dns settings; or remove the records by hand, "+
			"and delete the ConfigMap kube-system/"+acme.Records, k.leftover.Load())
	status := k.cfg.CA.Status()
	failed("lan-ca", "the CA of the LAN is not used, so browsers warn",
		"restore the Secret, or make a new CA: `rookery rotate lan-ca`", &status.Err)
	if status.Scope == nil {
		return all
	}
	if leader != "" { // else no write works, and that is told
		do := "it is retried automatically; if this lasts, " + adminwire.ReadLog(self)
		failed("lan-ca/read", "the Secret of the LAN's CA cannot be read", do, k.unread.Load())
		failed("lan-ca/write", "the CA of the LAN cannot be updated with the peers' addresses", do, k.untended.Load())
	}
	if k.cfg.Zone != "" && k.cfg.Zone != status.Scope.Zone {
		failed("lan-ca/zone", "browsers warn of names in the LAN's zone", "give every peer the same lan-zone",
			new(fmt.Errorf("its lan-zone is %s, and the CA of the LAN is for %s", k.cfg.Zone, status.Scope)))
	}
	if status.Grown && leader == self {
		all = append(all, adminwire.Problem{
			ID: "cluster/lan-ca", Severity: adminwire.Remark,
			What: "the CA of the LAN is now for " + status.Scope.String() +
				"; devices that imported it earlier show a warning for the new names and addresses",
			Do: "import it again on those devices: `rookery lan-ca` prints it",
		})
	}
	return all
}
