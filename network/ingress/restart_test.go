package ingress

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

func TestPortsAreHeldBeforeTheyClose(t *testing.T) {
	var w *world
	var held []uint16
	t.Cleanup(func() { // after the proxy has ended
		if !slices.Contains(held, w.http) {
			t.Errorf("held while open: %v", held)
		}
	})
	w = newWorld(t, func(cfg *Config) {
		cfg.HoldPorts = func(_ context.Context, ports []uint16) error {
			conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", cfg.HTTP))
			if err != nil {
				return err
			}
			held = ports
			return conn.Close()
		}
	})
	w.service("web", "n1="+backendServer(t, "web"))
	w.ingress(`{metadata: {name: web}, spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}}`)
	w.until(200, "http://shop.example/")
}

func TestAClosingPortKeepsItsBacklogAndAnswersNobodyElse(t *testing.T) {
	privileged.Require(t)
	l, err := listen(t.Context(), sockets.Kernel{}, 0)
	must(t, err)
	defer l.Close()
	addr := fmt.Sprint("127.0.0.1:", l.Addr().(*net.TCPAddr).Port)
	early, err := net.Dial("tcp", addr)
	must(t, err)
	defer early.Close()
	must(t, new(newcomers).quiesce(l.(*net.TCPListener)))
	if _, err := net.DialTimeout("tcp", addr, 100*time.Millisecond); !os.IsTimeout(err) {
		t.Errorf("a late client: %v", err)
	}
	conn, err := l.Accept()
	must(t, err)
	must(t, conn.Close())
}

func TestTheStartWaitsForGateways(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &gateways{cfg: Config{HasGateways: func() bool { return true }}}
		time.AfterFunc(time.Second, func() { g.kept.Store(&map[string]cache.Indexer{}) })
		began := time.Now()
		if g.await(t.Context()); time.Since(began).Round(time.Second) != time.Second {
			t.Errorf("waited for %v", time.Since(began))
		}
	})
}
