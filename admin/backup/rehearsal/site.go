package rehearsal

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cluster/siteconfig"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// askTime bounds the search. A busy peer answers within it, and an unused address of the LAN fails after 3 s.
const askTime = 8 * time.Second

// Site says where the site of a backup answers, and by which keys it is known. Nothing in it is secret.
type Site struct {
	// Addresses are the API ports of its peers and of its own address. Witnesses are left out: they run nothing.
	Addresses []netip.AddrPort `json:"addresses"`
	// Applications are some of the ports that its Services have at the peers' addresses.
	Applications []netip.AddrPort `json:"applications,omitempty"`
	// CA is the certificate of the cluster's CA, in DER. It identifies the peers that joined after the backup.
	CA []byte `json:"ca"`
	// Keys are the fingerprints of the peers, which outlast a rotation of the CA.
	Keys []string `json:"keys"`
}

// SiteOf reads the site from a backup that has its state.
func SiteOf(b *backup.Backup) (Site, error) {
	var bundle identity.Bundle
	if err := json.Unmarshal(b.Identity, &bundle); err != nil {
		return Site{}, fmt.Errorf("read the identity of the cluster: %w", err)
	}
	ca, _ := pem.Decode(bundle.CACert)
	if ca == nil {
		return Site{}, errors.New("read the identity of the cluster: it has no CA certificate")
	}
	var peers []cluster.Peer
	var ports []uint16
	saved := siteconfig.Saved{}
	err := raftstore.WalkExport(bytes.NewReader(b.State), func(kv *raftstore.KV) error {
		if siteconfig.Owns(kv.Key) {
			saved[kv.Key] = &raftstore.KV{Key: kv.Key, Value: bytes.Clone(kv.Value)}
		} else if strings.HasPrefix(kv.Key, servicesPrefix) {
			ports = append(ports, portsOf(kv.Value)...)
		} else if strings.HasPrefix(kv.Key, cluster.PeersPrefix) {
			peers = append(peers, cluster.Peer{})
			return json.Unmarshal(kv.Value, &peers[len(peers)-1])
		}
		return nil
	})
	if err != nil {
		return Site{}, fmt.Errorf("read the peers in the backup: %w", err)
	}
	settings, err := saved.Merged()
	if err != nil {
		return Site{}, fmt.Errorf("read the settings in the backup: %w", err)
	}
	site := newSite(ca.Bytes, peers, settings.Values["site-address"].Text)
	site.Applications = applicationsOf(peers, ports)
	return site, nil
}

// newSite takes the value of the setting site-address, which may be empty.
func newSite(ca []byte, peers []cluster.Peer, siteAddresses string) Site {
	var shared []netip.Addr
	for text := range strings.SplitSeq(siteAddresses, ",") {
		if addr, err := netip.ParseAddr(strings.TrimSpace(text)); err == nil { // else no peer has used it
			shared = append(shared, addr)
		}
	}
	s := Site{CA: ca}
	for _, p := range peers {
		if p.Witness {
			continue
		}
		s.Keys = append(s.Keys, p.Fingerprint)
		for _, addr := range append([]netip.Addr{p.Address, p.OtherAddress}, shared...) {
			if at := netip.AddrPortFrom(addr, p.Port); addr.IsValid() && !slices.Contains(s.Addresses, at) {
				s.Addresses = append(s.Addresses, at)
			}
		}
	}
	return s
}

// Alive is the error that a site answers, at these addresses.
type Alive []netip.AddrPort

func (a Alive) Error() string {
	var hosts []string
	for _, at := range a {
		hosts = append(hosts, at.Addr().String())
	}
	return "the site of this backup still answers at " + strings.Join(hosts, ", ")
}

// CheckGone returns [Alive] if a peer or an application of the site answers, and nil if none does. It sends no request,
// and shows no certificate. own is the fingerprint of this machine's key, which does not count; "": it has none.
func (s Site) CheckGone(ctx context.Context, own string) error {
	ca, err := x509.ParseCertificate(s.CA)
	if err != nil {
		return fmt.Errorf("it is not known whether the site still runs: read its CA: %w", err)
	}
	asking, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	serving := make(chan error, 1)
	go func() { serving <- s.checkApplications(asking) }()
	alive := answering(s.Addresses, func(at netip.AddrPort) bool { return s.answers(asking, at, ca, own) })
	if len(alive) > 0 {
		cancel()
		<-serving
		return Alive(alive)
	}
	return cmp.Or(<-serving, context.Cause(ctx))
}

// answering asks all addresses at once, and returns those that answer, in order.
func answering(all []netip.AddrPort, answers func(netip.AddrPort) bool) []netip.AddrPort {
	all = slices.Clone(all)
	var asking sync.WaitGroup
	for i, at := range all {
		asking.Go(func() {
			if !answers(at) {
				all[i] = netip.AddrPort{}
			}
		})
	}
	asking.Wait()
	return slices.DeleteFunc(all, func(at netip.AddrPort) bool { return !at.IsValid() })
}

// answers reports whether the server at an address proves that it has the key of a peer of the site.
func (s Site) answers(ctx context.Context, at netip.AddrPort, ca *x509.Certificate, own string) bool {
	dialer := tls.Dialer{Config: &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true}} // verified below
	conn, err := dialer.DialContext(ctx, "tcp", at.String())
	if err != nil {
		return false
	}
	defer conn.Close()
	state := conn.(*tls.Conn).ConnectionState()
	key := identity.Fingerprint(state.PeerCertificates[0])
	return key != own && (slices.Contains(s.Keys, key) || identity.VerifyPinned(&state, identity.Pin(ca)) == nil)
}
