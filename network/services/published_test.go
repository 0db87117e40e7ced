package services

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/network/listening"
)

func TestProgramsKeepTheirPortsThroughARestart(t *testing.T) {
	tcp := func(n int32) published.Port { return published.One(corev1.ProtocolTCP, n) }
	clusterDNS := tcp(53)
	clusterDNS.Addr = netip.MustParseAddr("10.43.0.10")
	ssh4 := tcp(22)
	ssh4.Addr = netip.IPv4Unspecified()
	sockets := []listening.Socket{
		{Port: ssh4, Inode: 6},
		{Port: tcp(22), Inode: 1}, {Port: tcp(25), Inode: 2}, {Port: tcp(80), Inode: 3}, {Port: clusterDNS, Inode: 4},
		{Port: published.One(corev1.ProtocolUDP, 50005), Inode: 5},
	}
	searched := 0
	h := holders{
		cfg: Config{
			Families:   []Self{{ServiceCIDR: netip.MustParsePrefix("10.43.0.0/16")}},
			Publishing: Publishing{Yielded: []uint16{80}},
		},
		sockets: func() ([]listening.Socket, error) { return append([]listening.Socket(nil), sockets...), nil },
		owners: func(of []listening.Socket) map[uint64]listening.Owner {
			owners := map[uint64]listening.Owner{}
			for _, s := range of {
				searched++
				owners[s.Inode] = map[uint64]listening.Owner{
					1: {Program: "sshd"}, 6: {Program: "sshd"}, 3: {Self: true}, 5: {Program: "avahi"},
				}[s.Inode]
			}
			return owners
		},
	}
	all := []publication{{&corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "git"}}, []published.Port{
		tcp(22), tcp(53), tcp(80), {Protocol: corev1.ProtocolUDP, First: 50000, Last: 60000},
	}}}
	start := time.Now()
	look := func(after time.Duration, want string, wantChanged bool) {
		t.Helper()
		held, changed, err := h.look(all, start.Add(after))
		got := ""
		for _, u := range held {
			got += fmt.Sprintf("%s %s %s %v; ", u.Service, u.Port, u.Program, u.Passing)
		}
		if err != nil || got != want || changed != wantChanged {
			t.Errorf("after %v: %q, changed %v, %v; want %q, %v", after, got, changed, err, want, wantChanged)
		}
	}
	const both = "git 22/tcp sshd false; git 50005/udp avahi true; "
	look(0, both, true)
	look(lookEvery, both, false)
	if searched != 4 {
		t.Errorf("the owners of %d sockets were searched, want those of 4, once", searched)
	}
	sockets = nil
	look(restartTime, both, false)
	look(restartTime+2*lookEvery, "", true)
}
