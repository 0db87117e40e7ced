package witness

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// TestGuards: what a peer's certificate and a user of one namespace get, what the audit log has of it, and another
// gossip key.
func TestGuards(t *testing.T) {
	labtest.Soak(t)
	l := labtest.Start(t, "guards", lab.Options{Peers: 2})
	log := filepath.Join(l.HostDir("h1"), "audit.log")
	if err := errors.Join(l.Kill(t.Context(), "h1"), l.Start(t.Context(), "h1", "--audit-log", log, "--lan-zone", "home.arpa")); err != nil {
		t.Fatal(err)
	}
	labtest.Shows(t, l, patience, "h1", "rookery create namespace other", "created")
	token := strings.TrimSpace(labtest.Run(t, l, "h1", "rookery token create --quiet"))
	if err := l.Start(t.Context(), lab.Client, "--witness", "--join", l.Hosts[0].IP, "--token", token); err != nil {
		t.Fatal(err)
	}
	labtest.Run(t, l, "h1", "rookery -n other create rolebinding bob --clusterrole=edit --user=bob")
	t.Run("a peer's certificate", func(t *testing.T) { peerCertificate(t, l) })
	t.Run("a private image", func(t *testing.T) { privateImage(t, l) })
	t.Run("addresses and names", func(t *testing.T) { addressesAndNames(t, l) })
	t.Run("the audit log", func(t *testing.T) { audited(t, l, log) })
	t.Run("the gossip key", func(t *testing.T) { rotatedGossipKey(t, l) })
}

func peerCertificate(t *testing.T, l *lab.Lab) {
	pki := filepath.Join(l.HostDir("h2"), "rookery", "pki")
	cert, err := tls.LoadX509KeyPair(filepath.Join(pki, "peer.crt"), filepath.Join(pki, "peer.key"))
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{Certificates: []tls.Certificate{cert}, InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return l.DialFrom(ctx, "h2", network, address)
		},
	}
	for request, want := range map[string]int{"GET peers": 200, "GET backup?keys": 403, "GET authorities": 403, "POST tokens?expires=1h": 403} {
		method, path, _ := strings.Cut(request, " ")
		r, err := http.NewRequestWithContext(t.Context(), method, "https://"+l.Hosts[0].IP+":6443/rookery/v1/"+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := transport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("%s: %s, want %d", request, resp.Status, want)
		}
	}
}

// onPeer is the flag of `run` that puts a pod on a peer, with more of its spec.
func onPeer(peer, more string) string {
	return `--overrides={"spec":{"nodeName":"` + peer + `"` + more + `}}`
}

func privateImage(t *testing.T, l *lab.Lab) {
	file := filepath.Join(t.TempDir(), "private.tar")
	labtest.Run(t, l, "h1", "lab image --name localhost/private:1 --file /bin/busybox=/bin/busybox --file /own=/etc/passwd --applets /bin/busybox "+file)
	registry, err := l.Command(t.Context(), lab.Client, "lab", "registry", "--private", "secret/=u:p", "secret/app:1="+file)
	if err == nil {
		err = registry.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { registry.Process.Kill(); registry.Wait() })
	labtest.Run(t, l, "h1", "rookery create secret docker-registry login --docker-server=10.77.0.100:5000 --docker-username=u --docker-password=p")
	labtest.Run(t, l, "h1", "rookery run owner --image=10.77.0.100:5000/secret/app:1 "+onPeer("h1", `,"imagePullSecrets":[{"name":"login"}]`)+" -- sleep 1000000")
	labtest.Run(t, l, "h1", "rookery wait --for=condition=Ready pod/owner --timeout=3m")
	_, digest, _ := strings.Cut(labtest.Run(t, l, "h1", "rookery get pod owner -o jsonpath={.status.containerStatuses[0].imageID}"), "@")
	for _, peer := range []string{"h1", "h2"} {
		labtest.Run(t, l, "h1", "rookery --as=bob -n other run "+peer+" --image=localhost/x@"+digest+" "+onPeer(peer, "")+" -- sleep 1000000")
		state := "rookery -n other get pod " + peer + " -o jsonpath={.status.containerStatuses[0].state}"
		labtest.Shows(t, l, patience, "h1", state, "is not on this peer")
	}
}

func addressesAndNames(t *testing.T, l *lab.Lab) {
	const bob = "rookery --as=bob -n other "
	refused := func(line, want string) {
		t.Helper()
		if _, err := l.Run(t.Context(), "h1", strings.Fields(bob+line)...); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
	external := func(address string) string {
		return `patch service own -p {"spec":{"externalIPs":["` + address + `"]}}`
	}
	labtest.Run(t, l, "h1", "rookery create service nodeport web --tcp=80")
	labtest.Run(t, l, "h1", bob+"create service clusterip own --tcp=81")
	clusterIP := labtest.Run(t, l, "h1", "rookery get service web -o jsonpath={.spec.clusterIP}")
	refused(external(clusterIP), "share-with=other")
	refused(external(l.Hosts[0].IP), "annotate namespace kube-system")
	refused("create ingress own --rule=web.default.home.arpa/=own:81", "share-with=other")
	labtest.Run(t, l, "h1", "rookery annotate namespace default rookery.io/share-with=other")
	labtest.Run(t, l, "h1", bob+external(clusterIP))
	for _, resource := range []string{"volumesnapshots.snapshot.storage.k8s.io", "httproutes.gateway.networking.k8s.io"} {
		labtest.Shows(t, l, patience, "h1", bob+"auth can-i --list", resource)
	}
}

func audited(t *testing.T, l *lab.Lab, log string) {
	labtest.Run(t, l, "h1", "rookery run shell --image=localhost/busybox:1 "+onPeer("h1", "")+" -- sleep 1000000")
	labtest.Run(t, l, "h1", "rookery wait --for=condition=Ready pod/shell --timeout=3m")
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/key", []byte("correct horse"), 0o600); err != nil {
		t.Fatal(err)
	}
	save := "backup save " + dir + " --key-file " + dir + "/key"
	for _, command := range []string{"exec shell -- true", "logs shell", save, "rotate secrets", "console", "get secrets"} {
		labtest.Run(t, l, "h1", "rookery "+command)
	}
	data, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(data), "\n")
	for _, want := range [][2]string{
		{"/pods/shell/exec", "system:masters"}, {"/pods/shell/log", "system:masters"}, {"/rookery/v1/tokens", `"code":200`},
		{"/rookery/v1/join", `"code":200`}, {"/rookery/v1/backup", "system:masters"}, {"/rookery/v1/backup?keys", "system:node:h2"},
		{"/rookery/v1/rotations/secrets", `"verb":"post"`}, {`"/session`, `"code":200`}, {"/secrets", `"verb":"list"`},
	} {
		if !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, want[0]) && strings.Contains(line, want[1]) }) {
			t.Errorf("no line has %q", want)
		}
	}
	for _, chatter := range []string{"/rookery/v1/lease", "/rookery/v1/problems/", "system:kube-scheduler"} {
		if strings.Contains(string(data), chatter) {
			t.Errorf("the log has %s", chatter)
		}
	}
}

// rotatedGossipKey rotates the key while a machine is off, and again while the witness is.
func rotatedGossipKey(t *testing.T, l *lab.Lab) {
	key := func(host string) string {
		return labtest.Run(t, l, "h1", "cat "+filepath.Join(l.HostDir(host), "rookery", "pki", "gossip.key"))
	}
	for _, off := range []string{"h2", lab.Client} {
		labtest.Eventually(t, patience, func() error { return aliveVoters(t, l) })
		before := key("h1")
		if err := l.Kill(t.Context(), off); err != nil {
			t.Fatal(err)
		}
		labtest.Shows(t, l, patience, "h1", "rookery peers", "dead")
		labtest.Shows(t, l, patience, "h1", "rookery rotate gossip", "the old one has ended", "when they are back: "+off)
		if err := l.Start(t.Context(), off); err != nil {
			t.Fatal(err)
		}
		took := labtest.Eventually(t, patience, func() error { return aliveVoters(t, l) })
		t.Logf("%s is alive %.1f s after its start", off, took.Seconds())
		if now := key("h1"); now == before || key("h2") != now || key(lab.Client) != now {
			t.Errorf("with %s off, not all have a new key", off)
		}
	}
}

func aliveVoters(t *testing.T, l *lab.Lab) error {
	out, err := l.Run(t.Context(), "h1", "rookery", "peers")
	if err == nil && (strings.Count(out, " alive ") != 3 || strings.Contains(out, "replica")) {
		err = errors.New(out)
	}
	return err
}
