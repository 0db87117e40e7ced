package mounts

import (
	"net/netip"
	"os"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

func TestDockerResolvConf(t *testing.T) {
	own := &v1.PodDNSConfig{Searches: []string{"corp"}, Options: []v1.PodDNSConfigOption{{Name: "ndots", Value: new("2")}}}
	docker, quad9 := netip.MustParseAddr("127.0.0.11"), []string{"unbound", "9.9.9.9"}
	for _, tt := range []struct {
		name      string
		spec      v1.PodSpec
		resolver  netip.Addr
		upstreams []string
		want      string
	}{
		{"plain", v1.PodSpec{}, docker, quad9, "search lan\nnameserver 127.0.0.11\noptions edns0 ndots:0\n"},
		{"not routed", v1.PodSpec{}, netip.Addr{}, nil, "search lan\nnameserver 10.43.0.10\noptions edns0 ndots:0\n"},
		{"own", v1.PodSpec{DNSConfig: own}, docker, nil, "search corp\nnameserver 127.0.0.11\noptions ndots:2\n"},
		{"host", v1.PodSpec{HostNetwork: true}, netip.Addr{}, nil, "search lan\nnameserver 192.0.2.1\noptions ndots:3 edns0\n"},
		{"host, dns", v1.PodSpec{HostNetwork: true}, netip.Addr{}, quad9, "search lan\nnameserver 9.9.9.9\noptions ndots:3 edns0\n"},
	} {
		got := resolvConf(&v1.Pod{Spec: tt.spec}, Etc{
			ClusterDNS: netip.MustParseAddr("10.43.0.10"), Resolver: tt.resolver,
			HostResolv: []byte("nameserver 192.0.2.1\nsearch lan\noptions ndots:3 edns0\n"),
			Options:    podoptions.Options{Resolver: podoptions.Resolver{DNS: &podoptions.DNS{Upstreams: tt.upstreams}}},
		})
		if got != tt.want {
			t.Errorf("%s: got\n%swant\n%s", tt.name, got, tt.want)
		}
	}
}

func TestExtraHostsAndDomain(t *testing.T) {
	got := hosts(&v1.Pod{Spec: v1.PodSpec{Hostname: "mail"}}, Etc{
		PodIPs: []string{"10.42.0.2"}, Gateways: []netip.Addr{netip.MustParseAddr("fd42::1"), netip.MustParseAddr("10.42.0.1")},
		Options: podoptions.Options{Resolver: podoptions.Resolver{
			Domain: "example.org", Hosts: map[string][]string{"my_nas": {"192.0.2.5"}, "machine": {podoptions.HostGateway}},
		}},
	})
	if want := "10.42.0.2\tmail.example.org\tmail\n\n10.42.0.1\tmachine\n192.0.2.5\tmy_nas\n"; !strings.HasSuffix(got, want) {
		t.Errorf("got\n%swant it to end in\n%s", got, want)
	}
}

func TestAContainersOwnResolvConfLastsAsLongAsItsSandbox(t *testing.T) {
	const own = "nameserver 127.0.0.1\n"
	m, pod := New(t.TempDir(), &issuer{}, nil), podOf(t, "{containers: [{name: vpn}]}")
	options := optionsOf(t, `{"dns": {}}`)
	path := m.etcFile(pod.UID, "resolv.conf")
	must(t, m.WriteEtc(pod, Etc{Options: options, Sandbox: "first"}), os.WriteFile(path, []byte(own), 0o644))
	for _, sandbox := range []string{"first", "second"} {
		must(t, m.WriteEtc(pod, Etc{Options: options, Sandbox: sandbox}))
		if got, err := os.ReadFile(path); err != nil || (string(got) == own) != (sandbox == "first") {
			t.Errorf("the %s sandbox has %q (%v)", sandbox, got, err)
		}
	}
}

func TestAPodWithTheMachinesNameHasItInItsFile(t *testing.T) {
	want, err := os.Hostname()
	must(t, err)
	for spec, options := range map[string]string{"{hostNetwork: true}": "{}", "{hostname: own}": `{"hostUTS": true}`} {
		m, pod := New(t.TempDir(), &issuer{}, nil), podOf(t, spec)
		must(t, m.WriteEtc(pod, Etc{Options: optionsOf(t, options)}))
		if got, err := os.ReadFile(m.etcFile(pod.UID, "hostname")); err != nil || string(got) != want+"\n" {
			t.Errorf("%s with %s has %q (%v)", spec, options, got, err)
		}
	}
}
