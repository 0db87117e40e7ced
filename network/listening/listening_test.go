package listening

import (
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/published"
)

func TestSocketsAreThoseThatWaitForClients(t *testing.T) {
	opened := func(c io.Closer, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
	}
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	opened(tcp, err)
	udp, err := net.ListenPacket("udp", "127.0.0.53:0")
	opened(udp, err)
	tcpClient, err := net.Dial("tcp", tcp.Addr().String())
	opened(tcpClient, err)
	udpClient, err := net.Dial("udp", udp.LocalAddr().String())
	opened(udpClient, err)

	all, err := Sockets()
	if err != nil {
		t.Fatal(err)
	}
	for addr, waits := range map[net.Addr]bool{
		tcp.Addr(): true, udp.LocalAddr(): true, tcpClient.LocalAddr(): false, udpClient.LocalAddr(): false,
	} {
		at := netip.MustParseAddrPort(addr.String())
		port := published.One(corev1.Protocol(strings.ToUpper(addr.Network())), int32(at.Port()))
		port.Addr = at.Addr()
		i := slices.IndexFunc(all, func(s Socket) bool { return s.Port == port })
		if i >= 0 != waits {
			t.Fatalf("%s is listed: %v, want %v", port, i >= 0, waits)
		}
		if !waits {
			continue
		}
		owners := Owners([]Socket{all[i], {}})
		if owner := owners[all[i].Inode]; !owner.Self || !strings.HasPrefix(owner.Program, "listening") {
			t.Errorf("%s belongs to %+v, want this test", port, owner)
		}
		if owners[0] != (Owner{Program: "the kernel"}) {
			t.Errorf("a socket of no process belongs to %+v", owners[0])
		}
	}
}

func TestTheWildcardOfIPv6HasBothFamilies(t *testing.T) {
	for text, want := range map[string]string{
		"00000000000000000000000000000000:0016": "22/tcp", "00000000:0016": "0.0.0.0:22/tcp", "000000:0016": "",
	} {
		if got, err := parsePort(text, corev1.ProtocolTCP); err == nil && got.String() != want || err != nil && want != "" {
			t.Errorf("%s: got %s, %v; want %q", text, got, err, want)
		}
	}
}

func TestTheKernelAndProcSayTheSame(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	ours := func(all []Socket) []Socket {
		return slices.DeleteFunc(all, func(s Socket) bool { return s.Port.String() != listener.Addr().String()+"/tcp" })
	}
	asked, err := diagnoseTCP()
	if err != nil {
		t.Skipf("this kernel has no tcp_diag: %v", err)
	}
	inProc, err := read(corev1.ProtocolTCP)
	if asked, inProc = ours(asked), ours(inProc); err != nil || len(asked) != 1 || !slices.Equal(asked, inProc) {
		t.Errorf("the kernel says %v, and /proc %v (%v)", asked, inProc, err)
	}
}
