package cluster

import (
	"bytes"
	"net/netip"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/internal/host/sockets"
)

func TestCalls(t *testing.T) {
	a := gossip(t, "a", 'k')
	b := gossip(t, "b", 'k', a)
	stranger := gossip(t, "c", 'x')
	a.expect(t, 10*time.Second, "a:alive b:alive")
	moved := netip.MustParseAddrPort("127.0.0.9:9")
	packet := func(from *gossiper, name string) []byte {
		t.Helper()
		p, err := from.sealCall(call{name, moved})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	own := packet(a, "a")
	for _, tt := range []struct {
		what   string
		packet []byte
		taken  bool
	}{
		{"of a peer that is here", packet(b, "b"), true},
		{"our own", own, true},
		{"of another cluster", packet(stranger, "b"), true},
		{"damaged", append(bytes.Clone(own), 1), true},
		{"cut", own[:len(callMark)+3], true},
		{"memberlist's", []byte{1, 2, 3}, false},
		{"nothing", nil, false},
	} {
		if taken := a.hear(tt.packet); taken != tt.taken || a.calledFrom("b").IsValid() || a.calledFrom("a").IsValid() {
			t.Errorf("%s: taken %t, b called from %s", tt.what, taken, a.calledFrom("b"))
		}
	}
	b.stop(t)
	a.expect(t, 20*time.Second, "a:alive b:dead")
	if a.hear(packet(b, "b")); a.calledFrom("b") != moved || a.rejoin.missing()["b"][0] != moved.String() {
		t.Errorf("b called from %s, and is looked for at %v", a.calledFrom("b"), a.rejoin.missing()["b"])
	}
}

func TestEverybody(t *testing.T) {
	for ours, want := range map[string]string{"127.0.0.1": "127.255.255.255", "192.0.2.1": "invalid IP"} {
		if to, err := everybody(sockets.Kernel{}, netip.MustParseAddr(ours)); err != nil || to.String() != want {
			t.Errorf("from %s: %s, %v, want %s", ours, to, err, want)
		}
	}
}
