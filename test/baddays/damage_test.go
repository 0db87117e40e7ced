package baddays

import (
	"bytes"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/swtpm"
)

// flip changes one bit after each place where a file has a text.
func flip(t *testing.T, host, name, after string) {
	t.Helper()
	has(t, read(t, host, name), after)
	must(t, lab.Rot(file(host, name), func(data []byte) {
		for _, rest := range bytes.SplitAfter(data, []byte(after))[1:] {
			rest[0] ^= 1
		}
	}))
}

// A bad disk changes the log, keys, a certificate and the configuration of a peer. It comes up, and keeps its containers.
func TestDamagedFiles(t *testing.T) {
	shared.Begin(t)
	shared.Sh(t, "h1", "rookery create secret generic precious --from-literal=a=b")
	shared.Sh(t, "h1", `rookery run stays --image localhost/hello:1 --overrides {"spec":{"nodeName":"h2","tolerations":[{"operator":"Exists"}]}} -- serve`)
	container := func() string {
		shared.Sh(t, "h2", "rookery wait --for=condition=Ready --timeout=2m pod/stays")
		return shared.Sh(t, "h2", "rookery get pod stays -o jsonpath={.status.containerStatuses[0].containerID}")
	}
	before := container()
	healthy(t)
	each(t, shared.Kill, "h2")
	small := map[string]string{
		"rookery.yaml": "addresses: [10.7", "rookery/pki/cluster.json": "10.4", "rookery/pki/peer.crt": "MII",
		"rookery/pki/gossip.key": read(t, "h2", "rookery/pki/gossip.key")[:8], "rookery/admin.kubeconfig": "client-key-data: ",
	}
	contents := func() map[string]string {
		all := map[string]string{}
		for name := range small {
			all[name] = read(t, "h2", name)
		}
		return all
	}
	whole := contents()
	for name, after := range small {
		flip(t, "h2", name, after)
	}
	flip(t, "h2", "rookery/raft/raft.db", "precious")
	flip(t, "h2", "rookery/secrets-keys.yaml", "secret: ")

	began := time.Now()
	each(t, start, "h2")
	shows(t, "h2", "rookery get secret precious -o jsonpath={.data.a}", "Yg==")
	t.Logf("it serves Secrets %.0f s after its start", time.Since(began).Seconds())
	shows(t, "h2", "rookery status", "raft.db was damaged", "fetched from the leader", "gossip.key was damaged", "rookery.yaml was damaged")
	healthy(t)
	if !reflect.DeepEqual(contents(), whole) {
		t.Error("the files are not as they were")
	}
	if after := container(); after != before {
		t.Errorf("its container was %s, and is %s", before, after)
	}
	shared.Sh(t, "h1", "rookery delete pod stays --wait=false")
}

// With no other copy, the daemon says which file it is, and a backup helps.
func TestDamagedAndAlone(t *testing.T) {
	labtest.Soak(t) // raftstore.TestWhoHasForgottenDoesNotVote, keyring.TestSealing
	c := labtest.Cluster{Lab: labtest.Start(t, "alone", lab.Options{Peers: 1, Blank: true})}
	chip, _ := swtpm.Start(t, t.TempDir())
	must(t, os.Symlink(chip, c.HostDir("h1")+"/tpm"))
	sh := func(script string) string { return c.Must(t, "h1", "sh", "-ec", "cd; "+script) }
	sh("rookery up --detach")
	labtest.Shows(t, c.Lab, patience, "h1", "rookery create secret generic precious --from-literal=a=b")
	sh("rookery rotate secrets; mkdir usb; echo correct horse >key; rookery backup save usb --key-file key; rookery down")
	sh("test ! -e rookery/secrets-keys.yaml; truncate -s 10000 rookery/raft/raft.db")
	has(t, c.Refused(t, "h1", "rookery", "up", "--detach"), "raft.db is damaged", "rookery backup restore")
	sh("mv rookery damaged; rookery backup restore usb/* --key-file key; rookery up --detach; test ! -e rookery/secrets-keys.yaml")
	labtest.Shows(t, c.Lab, patience, "h1", "rookery get secret precious -o jsonpath={.data.a}", "Yg==")
}

// A peer seals its keys. Then its disk goes into another machine.
func TestAnotherTPM(t *testing.T) {
	labtest.Soak(t) // keyring.TestSealedKeysNeedTheirTPM
	shared.Begin(t)
	shared.Sh(t, "h1", "rookery create secret generic sealed --from-literal=a=b")
	const get = "rookery get secret sealed -o jsonpath={.data.a}"
	restart := func(flags ...string) {
		shared.Sh(t, "h3", "rookery down")
		each(t, shared.Kill, "h3") // waits for its end
		must(t, shared.Start(t.Context(), "h3", flags...))
	}
	own, _ := swtpm.Start(t, t.TempDir())
	restart("--tpm", own, "--secrets-keys-seal", "always")
	shows(t, "h3", get, "Yg==")
	shared.Sh(t, "h3", "test ! -e "+file("h3", "rookery/secrets-keys.yaml"))

	each(t, shared.Cut, "h3")
	restart("--tpm", own)
	shows(t, "h3", get, "Yg==")
	other, _ := swtpm.Start(t, t.TempDir())
	restart("--tpm", other)
	shows(t, "h3", "rookery status", "Secrets cannot be read on h3", "it was sealed on another machine")
	each(t, shared.Heal, "h3")
	shows(t, "h3", get, "Yg==")
	restart("--tpm", other, "--secrets-keys-seal", "never")
	shows(t, "h3", "cat "+file("h3", "rookery/secrets-keys.yaml"), "secretbox")
	healthy(t)
}
