package families

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const site4, site6 = "10.77.0.200", "fd77::200"

// siteObjects lead to the sample, but for the UDP port, which leads to an address of the LAN.
const siteObjects = `
apiVersion: v1
kind: Service
metadata: {name: published}
spec:
  type: LoadBalancer
  loadBalancerClass: rookery/peers
  allocateLoadBalancerNodePorts: false
  ipFamilyPolicy: RequireDualStack
  selector: {app: hello}
  ports: [{port: 2283, targetPort: http}]
---
apiVersion: v1
kind: Service
metadata: {name: udp}
spec:
  {type: LoadBalancer, loadBalancerClass: rookery/peers, allocateLoadBalancerNodePorts: false,
   ports: [{port: 2284, protocol: UDP}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: udp, labels: {kubernetes.io/service-name: udp}}
addressType: IPv4
ports: [{port: 2285, protocol: UDP}]
endpoints: [{addresses: [%s]}]
---
apiVersion: v1
kind: Service
metadata: {name: lan}
spec: {type: LoadBalancer, selector: {app: hello}, ports: [{port: 80, targetPort: http}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: all}
spec:
  defaultBackend: {service: {name: hello, port: {name: http}}}
  rules: [{host: hello.home.arpa}]
`

// All that the site offers answers at its address of either family, whichever peers are up.
func TestSiteAddress(t *testing.T) {
	labtest.Soak(t) // with -short: TestSurvivesItsMachine
	w := start(t, "site", lab.Options{Flags: []string{
		"--pod-cidr", "10.42.0.0/16,fd42::/56", "--service-cidr", "10.43.0.0/16,fd43::/112", "--lan-zone", "home.arpa",
		"--site-address", site4 + "," + site6, "--load-balancer-addresses", "10.77.0.200-10.77.0.201",
	}})
	holder, err := w.lab.Host(w.holder("h1"))
	w.must(err)
	w.sh("h1", "rookery -n hello apply -f "+w.file(fmt.Sprintf(siteObjects, holder.IP)))
	w.siteIsNamed()
	w.siteAnswers(holder)
	w.siteMoves()
}

func (w world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// file returns the path of a new one with that text.
func (w world) file(text string) string {
	path := filepath.Join(w.t.TempDir(), "file")
	w.must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// holder is the one peer that holds the IPv4 address, as a peer sees it.
func (w world) holder(asked string) (name string) {
	w.t.Helper()
	labtest.Eventually(w.t, time.Minute, func() error {
		var status struct{ Addresses []struct{ Holder string } }
		err := w.lab.JSON(w.t.Context(), &status, asked, "rookery", "status", "-o", "json")
		if err != nil || len(status.Addresses) != 2 || len(status.Addresses[0].Holder) != len("h1") {
			return errors.Join(err, fmt.Errorf("the addresses are %+v", status.Addresses))
		}
		name = status.Addresses[0].Holder
		return nil
	})
	return name
}

func (w world) siteIsNamed() {
	const addresses = " -o jsonpath=<{.status.loadBalancer.ingress[*].ip}>"
	w.shows("h1", "rookery -n hello get ingress all"+addresses, "<"+site4+" "+site6+">")
	w.shows("h1", "rookery -n hello get service published"+addresses, "<"+site4+" "+site6+">")
	w.shows("h1", "rookery -n hello get service lan"+addresses, "<10.77.0.201>")
	w.shows("h2", "rookery console", "https://"+site4+":6443/console/")
	w.shows("h2", "rookery kubeconfig --user bob", "server: https://"+site4+":6443")
	w.shows("h3", "rookery status", "Address      "+site4+", held by h", "Nothing is wrong.")
}

func (w world) siteAnswers(holder lab.Host) {
	client, err := w.lab.Host(lab.Client)
	w.must(err)
	kubeconfig, ca := w.file(w.sh("h1", "rookery kubeconfig")), w.file(w.sh("h1", "rookery lan-ca"))
	other, err := w.lab.ListenOn(w.t.Context(), holder.Name, ":2222")
	w.must(err)
	defer other.Close()
	pod := w.pods()[0].Metadata.Name
	for site, from := range map[string]string{site4: client.IP, site6: client.IPv6} {
		at := func(port string) string { return net.JoinHostPort(site, port) }
		for _, port := range []string{"2283", "80"} {
			w.served(lab.Client, "http://"+at(port)+"/")
			w.shows("h1", "rookery -n hello exec "+pod+" -c hello -- /hello get http://"+at(port)+"/", "from pod")
			for _, peer := range w.lab.Peers() {
				w.shows(peer.Name, w.lab.Bin+"/hello get http://"+at(port)+"/", "from pod")
			}
		}
		for range 10 { // pods on the holder, and elsewhere
			if got := strings.TrimSpace(w.sh(lab.Client, w.lab.Bin+"/hello get http://"+at("2283")+"/whoami")); got != from {
				w.t.Errorf("at %s, the pod sees the client as %s", site, got)
			}
		}
		w.shows(lab.Client, "curl -sS -g -m 5 --cacert "+ca+" https://"+at("443")+"/", "from pod")
		w.shows(lab.Client, "rookery --kubeconfig "+kubeconfig+" --server https://"+at("6443")+" get nodes", "h3")
		w.sh(lab.Client, "busybox ping -c 1 -W 5 "+site)
		for _, network := range []string{"udp", "tcp"} { // a connected socket takes only answers from that address
			w.resolves(lab.Client, network, site, "hello.home.arpa. A", "A "+site4)
			w.resolves("h2", network, site, "console.home.arpa. AAAA", "AAAA "+site6)
		}
		for _, host := range []string{lab.Client, holder.Name} {
			if err := w.connect(host, at("2222"), 5*time.Second); err == nil || !strings.Contains(err.Error(), "refused") {
				w.t.Errorf("another program of the holder, from %s at %s: %v", host, site, err)
			}
		}
	}

	server, err := w.lab.ListenPacketOn(w.t.Context(), holder.Name, "udp", holder.IP+":2285")
	w.must(err)
	defer server.Close()
	conn, err := w.lab.DialFrom(w.t.Context(), lab.Client, "udp", site4+":2284")
	w.must(err)
	defer conn.Close()
	buf, deadline := make([]byte, 16), time.Now().Add(time.Minute)
	_, err = conn.Write([]byte("ping"))
	w.must(errors.Join(err, server.SetDeadline(deadline), conn.SetDeadline(deadline)))
	_, sender, err := server.ReadFrom(buf)
	w.must(err)
	_, err = server.WriteTo([]byte("pong"), sender)
	w.must(err)
	_, err = conn.Read(buf)
	w.must(err)
}

func (w world) connect(host, address string, within time.Duration) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), within)
	defer cancel()
	conn, err := w.lab.DialFrom(ctx, host, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// silence is the longest time in which the API's port takes no connection at one of the site's addresses, from when
// something begins to happen until it has, and both take one.
func (w world) silence(what string, happens func(context.Context, string) error, host string) (longest time.Duration) {
	w.t.Helper()
	happened, silences := make(chan struct{}), make(chan time.Duration)
	for _, site := range []string{site4, site6} {
		go func() {
			var longest time.Duration
			for last, over := time.Now(), false; !over && longest < time.Minute; time.Sleep(20 * time.Millisecond) {
				select {
				case <-happened:
					over = true
				default:
				}
				err := w.connect(lab.Client, net.JoinHostPort(site, "6443"), 200*time.Millisecond)
				if longest, over = max(longest, time.Since(last)), over && err == nil; err == nil {
					last = time.Now()
				}
			}
			silences <- longest
		}()
	}
	err := happens(w.t.Context(), host)
	close(happened)
	longest = max(<-silences, <-silences)
	w.must(err)
	w.t.Logf("%s %s: silent for at most %s", what, host, longest.Round(time.Millisecond))
	return longest
}

func (w world) siteMoves() {
	ctx := w.t.Context()
	another := func(than string) string { return map[string]string{"h1": "h2", "h2": "h3", "h3": "h1"}[than] }
	// returns waits until a peer is ready to hold the address, which has to stay where it is.
	returns := func(host string, back func() error) {
		w.t.Helper()
		before := w.holder(another(host))
		w.must(back())
		labtest.Eventually(w.t, 3*time.Minute, func() error {
			var status struct{ Addresses []struct{ Standby []string } }
			err := w.lab.JSON(ctx, &status, host, "rookery", "status", "-o", "json")
			if err == nil && (len(status.Addresses) == 0 || len(status.Addresses[0].Standby) != 2) {
				err = fmt.Errorf("the addresses are %+v", status.Addresses)
			}
			return err
		})
		if after := w.holder(host); after != before || after == host {
			w.t.Errorf("at the return of %s, the address has moved from %s to %s", host, before, after)
		}
	}

	// A kubeconfig whose server is the peer that dies.
	first := w.holder("h1")
	dying, err := w.lab.Host(first)
	w.must(err)
	kubeconfig := w.file(strings.Replace(w.sh(first, "rookery kubeconfig"), site4, dying.IP, 1))
	if took := w.silence("crash of", w.lab.Crash, first); took > 5*time.Second {
		w.t.Errorf("after its holder's death, the address was silent for %s", took)
	}
	for verb, want := range map[string]string{"status": "Answered by", "get nodes": "h3", "compose ls": "NAME"} {
		w.shows(lab.Client, "rookery "+verb+" --kubeconfig "+kubeconfig, want)
	}
	returns(first, func() error { return w.lab.Start(ctx, first) })

	second := w.holder("h1")
	if took := w.silence("stop of the daemon of", w.lab.Terminate, second); took > time.Second {
		w.t.Errorf("the address was not handed over: it was silent for %s", took)
	}
	returns(second, func() error { return w.lab.Start(ctx, second) })

	third := w.holder("h1")
	if took := w.silence("cut cable of", w.lab.Cut, third); took > 5*time.Second {
		w.t.Errorf("after its holder's cable was cut, the address was silent for %s", took)
	}
	w.shows(another(third), "rookery status", site4+", held by")
	returns(third, func() error { return w.lab.Heal(ctx, third) })

	drained := w.holder("h1")
	w.sh("h1", "rookery drain "+drained+" --ignore-daemonsets --delete-emptydir-data")
	labtest.Eventually(w.t, time.Minute, func() error {
		if w.holder("h1") == drained {
			return fmt.Errorf("%s is drained, and holds the address", drained)
		}
		return nil
	})

	// The drained peer is left alone, without a quorum.
	w.silence("crash of all but", func(ctx context.Context, _ string) error {
		return errors.Join(w.lab.Crash(ctx, another(drained)), w.lab.Crash(ctx, another(another(drained))))
	}, drained)
	w.resolves(lab.Client, "udp", site4, "hello.home.arpa. A", "A "+site4)

	w.sh(lab.Client, "ip address add "+site4+"/32 dev eth0")
	w.shows(drained, "rookery status", site4+" is also used by the machine with the MAC address")
}
