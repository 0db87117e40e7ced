package acme

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/internal/testing/testport"
	"github.com/rundigitalplatform/rookery/network/ingress/acme/dns01"
	"github.com/rundigitalplatform/rookery/test/issuer"
)

// site is Pebble, a name server for the zone "test.", a port for http-01, and a cluster with a leader, all on loopback.
// Hosts in dns.test are proved by dns-01.
type site struct {
	t       *testing.T
	client  *fake.Clientset
	pebble  *issuer.Pebble
	process *exec.Cmd
	solver  *dns01.Solver

	manager *Manager
	term    context.Context
	endTerm context.CancelFunc

	orders atomic.Int32
	busy   atomic.Bool // the issuer refuses orders for a day
	hang   atomic.Bool // adding a record takes effect, and does not return
	broken atomic.Bool // records cannot be removed
	stepCA atomic.Bool // the issuer cannot reach the site, and says so as step-ca does
	txt    sync.Map    // of dns01.Record
}

var secretName = types.NamespacedName{Namespace: "shop", Name: "tls"}

func newSite(t *testing.T) *site {
	t.Parallel()
	s := &site{t: t, client: fake.NewSimpleClientset()}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m, err := s.client.CoreV1().ConfigMaps("kube-system").Get(r.Context(), Challenges, metav1.GetOptions{}); err == nil {
			fmt.Fprint(w, m.Data[path.Base(r.URL.Path)])
		}
	}))
	t.Cleanup(web.Close)
	tcp, udp := listenDNS(t)
	for _, server := range []*dns.Server{{Listener: tcp, Handler: s}, {PacketConn: udp, Handler: s}} {
		go server.ActivateAndServe()
	}
	s.solver = &dns01.Solver{Provider: s, Domains: []string{"dns.test"}, Resolvers: []string{tcp.Addr().String()}}
	s.pebble = issuer.New(t, issuer.Options{
		Program: "../../../bin/pebble", Host: "127.0.0.1", Port: int(testport.Free(t)), Admin: int(testport.Free(t)),
		HTTP: web.Listener.Addr().(*net.TCPAddr).Port, DNS: tcp.Addr().String(),
	})
	s.startIssuer()
	s.newTerm()
	t.Cleanup(func() { s.endTerm(); s.manager.Wait() })
	return s
}

func listenDNS(t *testing.T) (net.Listener, net.PacketConn) {
	for {
		tcp, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		t.Cleanup(func() { tcp.Close() })
		if udp, err := net.ListenPacket("udp", tcp.Addr().String()); err == nil {
			t.Cleanup(func() { udp.Close() })
			return tcp, udp
		}
	}
}

// startIssuer starts a Pebble that knows no account and no certificate.
func (s *site) startIssuer() {
	s.process = exec.Command(s.pebble.Command[0], s.pebble.Command[1:]...)
	s.process.Stdout, s.process.Stderr = s.t.Output(), s.t.Output()
	must(s.t, s.process.Start())
	s.t.Cleanup(s.stopIssuer)
	poll.Until(s.t, 2*time.Minute, "Pebble answers", func() bool {
		resp, err := (&http.Client{Transport: s.pebble.Transport()}).Get(s.pebble.Directory)
		return err == nil && resp.Body.Close() == nil
	})
}

func (s *site) stopIssuer() {
	if s.process.ProcessState != nil {
		return
	}
	must(s.t, s.process.Process.Kill())
	_ = s.process.Wait() // which says that it was killed
}

// newTerm ends the leader wherever it is, and starts another.
func (s *site) newTerm() {
	if s.manager != nil {
		s.endTerm()
		s.manager.Wait()
	}
	s.term, s.endTerm = context.WithCancel(context.Background())
	s.manager = New(Config{
		Directory: s.pebble.Directory, Email: "ops@example.com", HTTP: &http.Client{Transport: s}, DNS: s.solver,
		Client: s.client, Changed: func() {}, Logger: slog.New(slog.NewTextHandler(s.t.Output(), nil)),
	})
}

func (s *site) RoundTrip(req *http.Request) (*http.Response, error) {
	if s.stepCA.Load() && strings.Contains(req.URL.Path, "/chalZ/") {
		w := httptest.NewRecorder()
		w.Header().Set("Content-Type", "application/json")
		w.WriteString(`{"status": "pending", "error": {"type": "urn:ietf:params:acme:error:connection",
			"detail": "The server could not connect to validation target"}}`)
		return w.Result(), nil
	}
	if path.Base(req.URL.Path) != "order-plz" {
		return s.pebble.Transport().RoundTrip(req)
	}
	if s.busy.Load() {
		s.orders.Add(1)
		w := httptest.NewRecorder()
		w.Header().Set("Content-Type", "application/problem+json")
		w.Header().Set("Retry-After", "86400")
		w.WriteHeader(http.StatusTooManyRequests)
		w.WriteString(`{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many orders"}`)
		return w.Result(), nil
	}
	resp, err := s.pebble.Transport().RoundTrip(req)
	if err == nil && resp.StatusCode == http.StatusCreated {
		s.orders.Add(1)
	}
	return resp, err
}

// ServeDNS knows no name with "typo" in it. Its own name has no address, so it is asked as a resolver.
func (s *site) ServeDNS(w dns.ResponseWriter, r *dns.Msg) {
	answer, q := new(dns.Msg).SetReply(r), r.Question[0]
	add := func(data string) {
		rr, _ := dns.NewRR(q.Name + " 1 " + data)
		answer.Answer = append(answer.Answer, rr)
	}
	switch {
	case q.Qtype == dns.TypeNS && q.Name == "test.":
		add("NS ns.typo.test.")
	case q.Qtype == dns.TypeA && !strings.Contains(q.Name, "typo"):
		add("A 127.0.0.1")
	case q.Qtype == dns.TypeTXT:
		for _, record := range s.records() {
			if record.Name == q.Name {
				add("TXT " + record.Value)
			}
		}
	}
	_ = w.WriteMsg(answer) // the client's test fails
}

func (s *site) Add(ctx context.Context, r dns01.Record) error {
	if s.txt.Store(r, true); s.hang.Load() {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (s *site) Remove(ctx context.Context, r dns01.Record) error {
	if s.broken.Load() || ctx.Err() != nil {
		return fmt.Errorf("the provider is away")
	}
	s.txt.Delete(r)
	return nil
}

func (s *site) records() (all []dns01.Record) {
	for r := range s.txt.Range {
		all = append(all, r.(dns01.Record))
	}
	return all
}

func (s *site) secret(name types.NamespacedName) *corev1.Secret {
	secret, err := read(s.t.Context(), s.client.CoreV1().Secrets(name.Namespace), name.Name)
	must(s.t, err)
	return secret
}

func (s *site) sync(hosts ...string) Report {
	return s.manager.Sync(s.term, []Want{{Secret: secretName, Hosts: hosts, Have: s.secret(secretName)}})
}

// settle syncs until no job is left.
func (s *site) settle(hosts ...string) (r Report) {
	s.t.Helper()
	poll.Until(s.t, 2*time.Minute, "the jobs end", func() bool { r = s.sync(hosts...); return len(s.manager.jobs) == 0 })
	return r
}

// obtain wants a certificate of one more order, with nothing left behind.
func (s *site) obtain(hosts ...string) stored {
	s.t.Helper()
	orders, before := s.orders.Load(), storedIn(s.secret(secretName))
	r, got := s.settle(hosts...), storedIn(s.secret(secretName))
	if len(r.Problems) > 0 || r.Leftover != nil || got.origin != rookery || got.leaf == nil || missing(got.leaf, hosts) != "" || got.id() == before.id() {
		s.t.Fatalf("no new certificate for %v: %+v", hosts, r)
	}
	if n := s.orders.Load() - orders; n != 1 {
		s.t.Errorf("%d orders for %v", n, hosts)
	}
	s.clean()
	return got
}

func (s *site) clean() {
	s.t.Helper()
	all, err := s.client.CoreV1().ConfigMaps("kube-system").List(s.t.Context(), metav1.ListOptions{})
	must(s.t, err)
	for _, m := range all.Items {
		if len(m.Data) > 0 {
			s.t.Errorf("%s still has %v", m.Name, m.Data)
		}
	}
	if left := s.records(); len(left) > 0 {
		s.t.Errorf("records are left: %v", left)
	}
}

func (s *site) delete(name types.NamespacedName) {
	must(s.t, s.client.CoreV1().Secrets(name.Namespace).Delete(s.t.Context(), name.Name, metav1.DeleteOptions{}))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
