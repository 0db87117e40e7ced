package baddays

import (
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// recoverOnH3 is what a person does when h1 and h2 are gone.
func recoverOnH3(t *testing.T) {
	t.Helper()
	shows(t, "h3", "rookery status", "there is no quorum", "rookery recover")
	has(t, shared.Refused(t, "h3", "rookery", "recover"), "stop rookery on this peer first")
	shared.Sh(t, "h3", "rookery down")
	has(t, shared.Refused(t, "h3", "sh", "-c", "echo no | rookery recover"), "at revision", "(h1, h2)", "nothing was changed")
	t.Log(shared.Must(t, "h3", "sh", "-c", "echo yes | rookery recover"))
	each(t, shared.Kill, "h3") // waits for its end
	each(t, start, "h3")
	shows(t, "h3", "rookery status", "the leader is h3")
}

// Two of three machines are lost with a change that the third has not heard of. They come back together, when it has gone on.
func TestMajorityIsLost(t *testing.T) {
	shared.Begin(t)
	shared.Sh(t, "h1", "rookery create secret generic before --from-literal=a=b")
	healthy(t)
	each(t, shared.Cut, "h3")
	shows(t, "h1", "rookery label secret before lost=yes --overwrite")
	each(t, shared.Crash, "h1", "h2")
	each(t, shared.Cut, "h1", "h2") // the lab's kernel would deliver what they had sent
	each(t, shared.Heal, "h3")

	recoverOnH3(t)
	shows(t, "h3", "rookery label secret before recovered=yes --overwrite")
	shows(t, "h3", "rookery -n hello get pods --field-selector spec.nodeName=h3 -o jsonpath={.items[*].status.phase}", "Running Running Running")

	began := time.Now()
	each(t, shared.Heal, "h1", "h2")
	each(t, start, "h1", "h2")
	healthy(t)
	t.Logf("the lost peers vote again %.0f s after their start", time.Since(began).Seconds())
	defer labtest.NoRetry(t)
	for _, h := range shared.Peers() {
		labtest.HasData(t, shared.Sh(t, h.Name, "rookery get secret before -o jsonpath={.metadata.labels}{.data}"), `{"recovered":"yes"}{"a":"Yg=="}`)
	}
	shared.Scale(t, "h1", 3)
	shows(t, "h2", shared.Bin+"/hello get http://hello.hello.svc.cluster.local/", "Hello from pod")
}

// The same, but they have been removed meanwhile.
func TestRemovedPeersStayOut(t *testing.T) {
	labtest.Soak(t) // cluster.TestRemovedPeerIsTold
	shared.Begin(t)
	healthy(t)
	each(t, shared.Crash, "h1", "h2")
	recoverOnH3(t)
	remove(t, "h3", "h1")
	remove(t, "h3", "h2")
	each(t, start, "h1", "h2")
	ended(t, "h1")
	ended(t, "h2")
	each(t, shared.Cut, "h3")
	has(t, shared.Refused(t, "h1", "rookery", "up"), "has been removed", "rookery reset")
	each(t, shared.Heal, "h3")
	joinAnew(t, "h3", "h1", "h2")
}

// remove takes out a peer as soon as it is known to be dead.
func remove(t *testing.T, on, name string) {
	t.Helper()
	shows(t, on, "rookery peers remove "+name)
	shared.Sh(t, on, "rookery wait --for=delete --timeout=2m node/"+name)
}

// ended waits until a daemon has ended because it was removed.
func ended(t *testing.T, host string) {
	t.Helper()
	shows(t, host, "tail -n 3 "+file(host, "rookery.log"), "this peer has been removed from its cluster")
}
