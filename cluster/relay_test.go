package cluster

import (
	"net"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
)

func TestRelay(t *testing.T) {
	knows := func(ports map[string]*Port) PortConfig {
		return PortConfig{Resolve: func(name string) (addrs []string) {
			if p := ports[name]; p != nil {
				addrs = append(addrs, p.Addr().String())
			}
			return addrs
		}}
	}
	id := identitytest.New(t, "a")
	c := startPort(t, identitytest.Join(t, id, "c"), knows(nil))
	b := startPort(t, identitytest.Join(t, id, "b"), knows(map[string]*Port{"c": c, "impostor": c}))
	a := startPort(t, id, knows(map[string]*Port{"b": b}))
	for _, name := range []string{"c", "impostor", c.Addr().String()} {
		a.setRelay(name, "b")
		if name == "c" {
			continue
		}
		if _, err := a.Dial(t.Context(), name, ProtocolRaft); err == nil {
			t.Errorf("%s is dialled", name)
		}
	}
	conn, err := a.Dial(t.Context(), "c", ProtocolRaft)
	var far net.Conn
	if err == nil {
		far, err = c.Listener(ProtocolRaft).Accept()
	}
	if err == nil {
		_, err = conn.Write([]byte("hello\n"))
	}
	if err != nil {
		t.Fatal(err)
	}
	if line, err := readLine(far); !strings.HasPrefix(line, "hello") || PeerName(far) != "a" {
		t.Errorf("%q from %q: %v", line, PeerName(far), err)
	}
	a.setRelay("c", "")
	if _, err := conn.Write([]byte("more\n")); err == nil {
		t.Error("the relayed connection outlives the detour")
	}
}

func TestALongFaultIsGossipedShorter(t *testing.T) {
	b, err := meta{V: metaVersion, Key: strings.Repeat("k", 250), Fault: fitness.Fault{Ability: fitness.Disk, Cause: strings.Repeat("<ä", 900)}}.encode(512)
	if m, _ := decodeMeta(b); err != nil || !strings.HasPrefix(m.Fault.Cause, "<ä<ä") {
		t.Errorf("%s: %v", b, err)
	}
}
