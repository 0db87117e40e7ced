package faults

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// Services of type LoadBalancer get addresses of the lab's LAN (two of them, see test/lab), which
// answer there and move when the peer that answers for one is cut off.
func TestAddressesOnTheLAN(t *testing.T) {
	shared.Begin(t)
	shared.Scale(t, "h1", 9)
	names := []string{"lan-a", "lan-b", "lan-c"}
	t.Cleanup(func() {
		if out, err := shared.Run(context.Background(), "h1", append(strings.Fields("rookery -n hello delete service --ignore-not-found"), names...)...); err != nil {
			t.Error(err, out)
		}
	})
	address := func(name string) string {
		return strings.TrimSpace(shared.Sh(t, "h2", "rookery -n hello get service "+name+" -o jsonpath={.status.loadBalancer.ingress[0].ip}"))
	}
	for _, name := range names[:2] {
		shared.Sh(t, "h1", "rookery -n hello expose deployment hello --type LoadBalancer --port 80 --target-port 8080 --name "+name)
	}
	var ips []string
	for _, name := range names[:2] {
		eventually(t, patience, func() error {
			if address(name) == "" {
				return fmt.Errorf("%s has no address", name)
			}
			return nil
		})
		ips = append(ips, address(name))
	}
	if slices.Sort(ips); !slices.Equal(ips, []string{"10.77.0.200", "10.77.0.201"}) {
		t.Fatalf("the addresses are %v", ips)
	}
	answers := func(ip string) func() error {
		return func() error {
			out, err := shared.Run(t.Context(), "client", "curl", "-sS", "--max-time", "1", "http://"+ip+"/")
			if err != nil || !strings.Contains(out, "from pod") {
				return fmt.Errorf("%s: %s %v", ip, out, err)
			}
			return nil
		}
	}
	for _, ip := range ips {
		eventually(t, patience, answers(ip))
	}

	shared.Sh(t, "h1", "rookery -n hello expose deployment hello --type LoadBalancer --port 80 --target-port 8080 --name lan-c")
	eventually(t, patience, func() error {
		out := shared.Sh(t, "h3", "rookery -n hello get events --field-selector involvedObject.name=lan-c,reason=NoAddress")
		if !strings.Contains(out, "all 2 load-balancer-addresses of its IP family are in use") {
			return fmt.Errorf("no event says why lan-c has no address: %s", out)
		}
		return nil
	})
	// What one gives back, another gets.
	shared.Sh(t, "h1", "rookery -n hello delete service lan-a")
	eventually(t, patience, func() error {
		if address("lan-c") == "" {
			return fmt.Errorf("lan-c has no address yet")
		}
		return nil
	})

	ip := address("lan-b")
	if !testing.Short() { // it takes a minute
		shared.Sh(t, "client", "ip address add "+ip+"/32 dev eth0")
		labtest.Shows(t, shared.Lab, 2*patience, "h3", "rookery status", ip+" is also used by the machine with the MAC address")
		shared.Sh(t, "client", "ip address del "+ip+"/32 dev eth0")
	}
	eventually(t, patience, answers(ip))
	neigh := shared.Sh(t, "client", "ip neigh show "+ip)
	owner := ""
	for _, h := range shared.Peers() {
		if mac := strings.Fields(shared.Sh(t, h.Name, "ip -br link show eth0"))[2]; strings.Contains(neigh, mac) {
			owner = h.Name
		}
	}
	if owner == "" {
		t.Fatalf("nobody is at %s", neigh)
	}
	if err := shared.Cut(t.Context(), owner); err != nil {
		t.Fatal(err)
	}
	took := eventually(t, patience, answers(ip))
	t.Logf("%s, which %s answered for, answers again %.1f s after the cut", ip, owner, took.Seconds())
	other := "h1"
	if owner == other {
		other = "h2"
	}
	eventually(t, patience, func() error {
		out, err := shared.Run(t.Context(), other, "rookery", "net", "check")
		if err == nil || !strings.Contains(out, "the peer is dead") {
			return fmt.Errorf("the check does not name %s: %v:\n%s", owner, err, out)
		}
		return nil
	})
	if err := shared.Heal(t.Context(), owner); err != nil {
		t.Fatal(err)
	}
	shared.AllReady(t, patience)
	eventually(t, patience, answers(ip))
	shared.Agree(t)
}

// A machine gets another address while its daemon runs, as by DHCP: the others follow within
// seconds, pods and Services go on, and it can write.
func TestAddressChanges(t *testing.T) {
	labtest.Soak(t) // with -short: TestAllAddressesChange
	shared.Begin(t)
	shared.Spread(t, "h1")
	victim := shared.Follower(t)
	host, err := shared.Host(victim)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(shared.HostDir(victim), "rookery.yaml")
	config, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	shared.Restart(t, victim, string(config)+"advertise-address: "+host.IP+"\n")
	change := func(from, to string) {
		t.Helper()
		shared.Must(t, victim, "sh", "-ec", fmt.Sprintf("ip addr del %s/24 dev eth0; ip addr add %s/24 dev eth0", from, to))
	}
	move := func(from, to string) {
		t.Helper()
		change(from, to)
		began := time.Now()
		// As a rule seconds; who hears of the new address before it knows that the old one is gone
		// refuses it, and hears again within gossip's half a minute.
		for _, h := range shared.Peers() {
			eventually(t, 5*time.Minute, func() error {
				s, err := shared.Status(t.Context(), h.Name)
				for _, p := range s.Peers {
					if p.Name == victim && (p.State != "alive" || p.Address != to) {
						err = fmt.Errorf("%s sees %s at %s, %s", h.Name, victim, p.Address, p.State)
					}
				}
				return err
			})
		}
		t.Logf("%s has moved to %s; all know after %.1fs", victim, to, time.Since(began).Seconds())
		eventually(t, patience, func() error {
			_, err := shared.Run(t.Context(), victim, "rookery", "-n", "hello", "annotate", "service", "hello", "moved="+to, "--overwrite")
			return err
		})
		for _, h := range shared.Peers() {
			eventually(t, patience, func() error {
				_, err := shared.Run(t.Context(), h.Name, "rookery", "net", "check")
				return err
			})
		}
		t.Logf("all is whole after %.1fs", time.Since(began).Seconds())
	}
	const other = "10.77.0.77"
	// While its configuration says the address that it had, it cannot follow, and says why.
	change(host.IP, other)
	// The others are asked once a minute, and three times in a row.
	astray := fmt.Sprintf("is %s, which its machine does not have (it has [%s", host.IP, other)
	took := eventually(t, patience, func() error {
		out, err := shared.Run(t.Context(), victim, "rookery", "status")
		if err == nil && !strings.Contains(out, astray) {
			err = fmt.Errorf("status does not say %q:\n%s", astray, out)
		}
		return err
	})
	t.Logf("%s said after %.1fs that it is not where it is looked for", victim, took.Seconds())
	change(other, host.IP)
	shared.AllReady(t, 5*time.Minute)
	eventually(t, 5*time.Minute, func() error {
		out, err := shared.Run(t.Context(), victim, "rookery", "status")
		if err == nil && strings.Contains(out, "advertise-address") {
			err = fmt.Errorf("status still says:\n%s", out)
		}
		return err
	})
	shared.Restart(t, victim, string(config))
	move(host.IP, other)
	move(other, host.IP)
	shared.Agree(t)
}

// Another device takes a peer's address.
func TestAnotherDeviceTakesAPeersAddress(t *testing.T) {
	labtest.Soak(t) // with -short: announce.TestRival
	shared.Begin(t)
	const says = "also uses the peer's address 10.77.0.2"
	shared.Sh(t, "client", "ip address add 10.77.0.2/32 dev eth0")
	labtest.Shows(t, shared.Lab, patience, "h2", "rookery check", "also uses this machine's address 10.77.0.2")
	labtest.Shows(t, shared.Lab, patience, "h2", "rookery status", says)
	labtest.Shows(t, shared.Lab, patience, "h1", "rookery status", says)
	shared.Sh(t, "client", "ip address del 10.77.0.2/32 dev eth0")
	labtest.Shows(t, shared.Lab, 3*patience, "h1", "rookery status", "Nothing is wrong")
}

// A new router: all machines were off, and come back with other addresses, which they get after rookery has started.
// They find each other by themselves.
func TestAllAddressesChange(t *testing.T) {
	shared.Begin(t)
	back := moveAll(t)
	back()
	shared.Agree(t)
}

// moveAll restarts all peers with other addresses, and waits until they are a cluster again. So does back, with the first ones.
func moveAll(t *testing.T) (back func()) {
	move := func(from, to func(i int) string) {
		t.Helper()
		for _, h := range shared.Peers() {
			if err := shared.Kill(t.Context(), h.Name); err != nil {
				t.Fatal(err)
			}
		}
		for i, h := range shared.Peers() {
			shared.Must(t, h.Name, "sh", "-ec", fmt.Sprintf("ip addr del %s/24 dev eth0", from(i)))
		}
		for _, h := range shared.Peers() {
			if err := start(t.Context(), h.Name); err != nil {
				t.Fatal(err)
			}
		}
		for i, h := range shared.Peers() {
			eventually(t, patience, func() error {
				_, err := shared.Status(t.Context(), h.Name)
				return err
			})
			shared.Must(t, h.Name, "ip", "addr", "add", to(i)+"/24", "brd", "+", "dev", "eth0")
		}
		took := eventually(t, patience, func() error {
			out, err := shared.Run(t.Context(), "h1", "rookery", "-n", "hello", "annotate", "service", "hello", "all-moved="+to(0), "--overwrite")
			if err != nil {
				return fmt.Errorf("nothing can be written: %s %w", out, err)
			}
			return nil
		})
		shared.AllReady(t, patience)
		t.Logf("a site whose machines have all moved takes writes %.1f s after they have addresses", took.Seconds())
	}
	old := func(i int) string { return shared.Peers()[i].IP }
	other := func(i int) string { return fmt.Sprintf("10.77.0.%d", 51+i) }
	move(old, other)
	return func() { move(other, old) }
}
