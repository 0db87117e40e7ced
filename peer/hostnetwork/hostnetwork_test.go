package hostnetwork

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/network/ingress"
	"github.com/rundigitalplatform/rookery/network/listening"
	"github.com/rundigitalplatform/rookery/network/services"
)

func node(number int, annotations map[string]string) *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("h", number), Annotations: annotations}}
	n.Spec.PodCIDRs = []string{fmt.Sprintf("10.42.%d.0/24", number)}
	return n
}

// pod is of the project app. Its name is also its UID and its container's ID.
func pod(name, peer string, host bool) *corev1.Pod {
	p := &corev1.Pod{Spec: corev1.PodSpec{NodeName: peer, HostNetwork: host}, ObjectMeta: metav1.ObjectMeta{
		Namespace: "app", Name: name, UID: types.UID(name),
		Labels:          map[string]string{compose.ProjectLabel: "app", compose.ServiceLabel: name},
		OwnerReferences: []metav1.OwnerReference{{Kind: "ReplicaSet", Controller: new(true)}},
	}}
	p.Status.ContainerStatuses = []corev1.ContainerStatus{{ContainerID: "podman://" + name}}
	return p
}

// peer is h1 in virtual time. h3 is dead.
type peer struct {
	*Keeper
	api     *fake.Clientset
	exempts atomic.Bool
	opens   atomic.Bool // its firewall, all ports

	mu      sync.Mutex
	sockets []string // "CONTAINER ADDRESS:PORT"
}

func start(t *testing.T, sockets []string, objects ...runtime.Object) *peer {
	p := &peer{api: fake.NewSimpleClientset(objects...), sockets: sockets}
	inf, addr := informers.NewSharedInformerFactory(p.api, 0), netip.MustParseAddr
	var err error
	p.Keeper, err = New(Config{
		Self: "h1", Informers: inf.Core().V1(), Client: p.api.CoreV1().Nodes(), Log: slog.New(slog.DiscardHandler),
		Networks: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/15")}, Alive: func(peer string) bool { return peer != "h3" },
		Attached: func() map[string][]netip.Addr { return map[string][]netip.Addr{"web": {addr("10.42.1.5")}} },
		Site: func() services.Site {
			return services.Site{Own: map[netip.Addr]netip.Addr{addr("192.0.2.150"): addr("192.0.2.1")}}
		},
		Sockets: p.list, Owners: p.owners, Changed: func() {},
		ExemptsNAT: func() (bool, error) { return p.exempts.Load(), nil },
		Opens: func(_ context.Context, ports []published.Port) ([]published.Port, error) {
			return slices.DeleteFunc(ports, func(published.Port) bool { return !p.opens.Load() }), nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	inf.Start(t.Context().Done())
	go p.Run(t.Context(), func(ctx context.Context) error { <-ctx.Done(); return nil })
	time.Sleep(time.Second)
	return p
}

func (p *peer) list() (all []listening.Socket, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, text := range p.sockets {
		at := netip.MustParseAddrPort(strings.Fields(text)[1])
		port := published.One(corev1.ProtocolTCP, int32(at.Port()))
		port.Addr = at.Addr()
		all = append(all, listening.Socket{Port: port, Inode: uint64(i)})
	}
	return all, nil
}

func (p *peer) owners(of []listening.Socket) map[uint64]listening.Owner {
	p.mu.Lock()
	defer p.mu.Unlock()
	owners := map[uint64]listening.Owner{}
	for _, s := range of {
		owners[s.Inode] = listening.Owner{Container: strings.Fields(p.sockets[s.Inode])[0]}
	}
	return owners
}

func (p *peer) wantListeners(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for _, l := range p.Rules().Listeners {
		got = append(got, fmt.Sprintf("%s:%d", l.Peer[0], l.Port.First))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the listeners are %v, want %v", got, want)
	}
}

func TestOnlyWhatAServiceOffersTheLANIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := pod("plain", "h1", true)
		plain.Labels = nil
		p := start(t, []string{
			"ha 0.0.0.0:8123", "ha 127.0.0.1:8124", "ha 192.0.2.1:8125", "ha 0.0.0.0:80", "ha 0.0.0.0:40000",
			"sshd 0.0.0.0:22", "plain 0.0.0.0:9100", "web 0.0.0.0:81",
		}, node(1, nil), node(2, map[string]string{ingress.PortsAnnotation: "80"}),
			pod("ha", "h1", true), pod("web", "h1", false), plain)
		p.wantListeners(t, "10.42.1.1:80", "10.42.1.1:8123")
		time.Sleep(settleTime + lookEvery)
		p.wantListeners(t, "10.42.1.1:80", "10.42.1.1:8123", "10.42.1.1:40000")

		const why = "80/tcp belongs to the Ingress proxy; it listens only on 192.0.2.1:8125/tcp"
		if all := p.Problems(); len(all) != 1 || !strings.HasSuffix(all[0].What, why) || all[0].LostWith != "h1" {
			t.Errorf("the problems are %+v", all)
		}
		p.api.ClearActions()
		if time.Sleep(time.Minute); len(p.api.Actions()) > 0 {
			t.Errorf("at rest: %v", p.api.Actions())
		}

		if err := p.api.CoreV1().Pods("app").Delete(t.Context(), "ha", metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lookEvery)
		if self, err := p.api.CoreV1().Nodes().Get(t.Context(), "h1", metav1.GetOptions{}); len(self.Annotations) > 0 {
			t.Errorf("without the pod: %v, %v", self.Annotations, err)
		}
	})
}

func TestAReportCountsWhileItsPeerAndPodAreThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reports := func(pods ...string) map[string]string {
			var entries []string
			for i, name := range pods {
				entries = append(entries, fmt.Sprintf(`"app/%s":[{"protocol":"TCP","first":%d,"last":%[2]d}]`, name, i+1))
			}
			return map[string]string{Annotation: "{" + strings.Join(entries, ",") + "}"}
		}
		p := start(t, nil, node(1, nil), node(2, reports("here", "gone", "moved", "isolated")), node(3, reports("moved")),
			pod("here", "h2", true), pod("moved", "h3", true), pod("isolated", "h2", false))
		p.wantListeners(t, "10.42.2.1:1")
		if got := p.ListeningOn("h2"); !slices.Equal(got, []string{"app/here"}) {
			t.Errorf("on h2: %v", got)
		}
	})
}

func TestAPodGetsItsProjectsGatewayAndAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		meta := func(namespace, name, key, value string) metav1.ObjectMeta {
			return metav1.ObjectMeta{Namespace: namespace, Name: name, Annotations: map[string]string{key: value}}
		}
		p := start(t, nil, node(1, nil), node(2, nil), pod("web", "h1", false),
			&corev1.Namespace{ObjectMeta: meta("", "app", compose.GatewayAnnotation, "h2")},
			&corev1.Service{ObjectMeta: meta("app", "db", podoptions.FixedAddressesAnnotation, "172.20.0.2,10.43.0.10,x")},
			&corev1.Service{ObjectMeta: meta("other", "db", podoptions.FixedAddressesAnnotation, "172.20.0.3")})
		const want = "[{[10.42.1.5] [10.42.2.1] []}] 172.17.0.1 [{app [10.42.1.5] [{172.20.0.2 db}]}]"
		hosts := p.Rules()
		if got := fmt.Sprint(hosts.Gateways, hosts.Bridge, hosts.Subnets); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		began := time.Now()
		time.AfterFunc(admitTime/2, func() { p.Written(hosts) })
		if p.Admit(t.Context()); time.Since(began) != admitTime/2 {
			t.Errorf("it was admitted after %v, and not with its rules", time.Since(began))
		}
	})
}

func TestListenersAreShutBehindAFirewallThatWouldNotJudgeClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := start(t, []string{"redis 0.0.0.0:6379"}, node(1, nil), pod("redis", "h1", true))
		for i, step := range []struct {
			exempts bool
			wait    time.Duration
			shut    bool
		}{{false, 0, false}, {true, lookEvery, true}, {false, reloadTime / 2, true}, {false, reloadTime, false}} {
			p.exempts.Store(step.exempts)
			time.Sleep(step.wait)
			synctest.Wait()
			if shut, all := p.Rules().Shut, p.Problems(); shut != step.shut || shut != (len(all) == 1) {
				t.Errorf("step %d: shut is %v, and the problems are %+v", i, shut, all)
			}
		}
	})
}

func TestAPortThatSuchAFirewallOpensToAllIsNotShut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := start(t, []string{"hass 0.0.0.0:8123"}, node(1, nil), pod("hass", "h1", true))
		p.exempts.Store(true)
		for _, opens := range []bool{false, true, false} {
			p.opens.Store(opens)
			time.Sleep(lookEvery)
			synctest.Wait()
			rules, problems := p.Rules(), fmt.Sprint(p.Problems())
			if !rules.Shut || slices.Contains(rules.Open, rules.Listeners[0].Port) != opens ||
				strings.Contains(problems, "--add-port=8123/tcp &&") == opens {
				t.Errorf("open is %v, the rules are %+v, and the problems %s", opens, rules, problems)
			}
		}
	})
}

func TestANamespaceHasABoundedNumberOfFixedAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list string
		for i := range 5000 {
			list += fmt.Sprintf("172.20.%d.%d,", i/200, 1+i%200)
		}
		p := start(t, nil, node(1, nil), pod("web", "h1", false), &corev1.Service{ObjectMeta: metav1.ObjectMeta{
			Namespace: "app", Name: "db", Annotations: map[string]string{podoptions.FixedAddressesAnnotation: list},
		}})
		if got := len(p.Rules().Subnets[0].Fixed); got != maxFixed {
			t.Errorf("it has %d", got)
		}
	})
}

func TestANodePortThatTakesAListenersPortIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := start(t, []string{"plex 0.0.0.0:32400"}, node(1, nil), pod("plex", "h1", true), &corev1.Service{
			ObjectMeta: metav1.ObjectMeta{Namespace: "wiki", Name: "web"},
			Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{
				{Protocol: corev1.ProtocolTCP, NodePort: 32400}, {Protocol: corev1.ProtocolTCP, NodePort: 32401}, {Protocol: corev1.ProtocolTCP},
			}},
		})
		p.wantListeners(t, "10.42.1.1:32400")
		if all := p.Problems(); len(all) != 1 || !strings.Contains(all[0].What, "32400/tcp, but the machine's clients get the Service wiki/web") {
			t.Errorf("the problems are %+v", all)
		}
	})
}
