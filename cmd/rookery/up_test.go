package main

import (
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Who is a peer already and is to join another cluster is told so, and does not go on in the old one.
func TestPeerIsNotJoinedElsewhere(t *testing.T) {
	cfg := config{Name: "one", DataDir: t.TempDir(), clusterConfig: clusterConfig{
		PodCIDR: []string{"10.42.0.0/16"}, ServiceCIDR: []string{"10.43.0.0/16"}, ClusterDomain: "cluster.local", Network: "wireguard",
	}}
	settings, err := cfg.settings()
	if err != nil {
		t.Fatal(err)
	}
	id, err := identity.Create(cfg.DataDir, identity.Options{Name: cfg.Name, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, Settings: settings})
	if err != nil {
		t.Fatal(err)
	}
	for pin, wrong := range map[[identity.PinSize]byte]string{id.Pin(): "", {1}: "a peer of another cluster than the token"} {
		token, err := cluster.NewTokens(raftstore.NewMemory(), func() [identity.PinSize]byte { return pin }).Create(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		cfg.Join, cfg.Token = []string{"192.0.2.2"}, token.String()
		_, _, err = become(t.Context(), cfg, netip.Addr{}, slog.New(slog.DiscardHandler))
		if wrong == "" && err != nil || wrong != "" && (err == nil || !strings.Contains(err.Error(), wrong)) {
			t.Errorf("%v, want %q", err, wrong)
		}
	}
}

func TestReadiness(t *testing.T) {
	socket, ready, err := readiness()
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(filepath.Dir(socket))
	conn, err := net.Dial("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, text := range []string{"STATUS=not yet", "READY=1"} {
		select {
		case <-ready:
			t.Fatal("ready before it was said")
		default:
		}
		if _, err := conn.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	<-ready
}

// A daemon that ends has emptied its file, and still holds it.
func TestRunningWhileItEnds(t *testing.T) {
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, "rookery.pid"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if pid, err := daemon.Running(dir); pid != 0 || err != nil {
		t.Errorf("process %d, %v", pid, err)
	}
}

func TestLastWords(t *testing.T) {
	log := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(log, []byte("before\nrookery: the name is taken\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for began, want := range map[int64]string{7: "the name is taken", 34: "it exited without a message", 1000: "it exited without a message"} {
		if got := lastWords(log, began); got != want {
			t.Errorf("from %d: %q, want %q", began, got, want)
		}
	}
}
