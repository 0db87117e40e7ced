package devices

import (
	"crypto/tls"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// identity waits until the pod that a host knows has a key and its certificate, of which wanted approves.
func (s site) identity(host string, wanted func(bundle string) bool) (bundle string) {
	s.t.Helper()
	labtest.Eventually(s.t, labtest.Patience, func() (err error) {
		if bundle, err = s.Run(s.t.Context(), host, "rookery", "exec", "deploy/holder", "--", "cat", "/identity/bundle.pem"); err != nil {
			return err
		}
		pair, err := tls.X509KeyPair([]byte(bundle), []byte(bundle))
		if err == nil && (pair.Leaf.URIs[0].Path != "/ns/default/sa/default" || !wanted(bundle)) {
			err = errors.New("it has another certificate: " + pair.Leaf.URIs[0].String())
		}
		return err
	})
	return bundle
}

// Kubernetes' sample signer comes after the pod. The pod keeps its certificate through a restart of the daemon and
// a reboot without a quorum, gets a new one when it can, and so does its replacement.
func TestPodCertificates(t *testing.T) {
	labtest.Soak(t)
	s := site{labtest.Start(t, "certificates", lab.Options{Peers: 3, Flags: []string{"--rebalance-after", "off"}}), t}
	manifests, err := filepath.Abs("testdata/certificates.yaml")
	s.check(err)
	s.sh("h1", "rookery image load "+filepath.Join(s.Bin, "pod-signer.tar")+"; rookery apply -f "+manifests)
	s.shows("events", "no certificate from the signer example.com/pods")
	s.shows("status", "on h2, the signer example.com/pods has not issued 1")

	s.sh("h1", "rookery scale deploy/signer --replicas 1")
	first := s.identity("h1", func(string) bool { return true })
	s.shows("exec deploy/holder -- stat -Lc %a:%u /identity/bundle.pem", "600:1000")

	s.check(s.Kill(t.Context(), "h2"))
	s.check(s.Start(t.Context(), "h2"))
	second := s.identity("h1", func(bundle string) bool { return bundle != first })

	for _, host := range []string{"h1", "h3", "h2"} {
		s.check(s.Crash(t.Context(), host))
	}
	s.check(s.Start(t.Context(), "h2"))
	s.identity("h2", func(bundle string) bool { return strings.HasSuffix(bundle, second) }) // after a warning

	s.check(s.Crash(t.Context(), "h2"))
	for _, host := range []string{"h1", "h3"} {
		s.check(s.Start(t.Context(), host))
	}
	s.identity("h1", func(bundle string) bool { return !strings.HasSuffix(bundle, second) })
}
