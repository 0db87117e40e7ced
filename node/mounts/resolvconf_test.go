package mounts

import (
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

const (
	oldRouter = "search old.example\nnameserver 192.0.2.100\n"
	newRouter = "search lan\nnameserver 192.0.2.1\n"
)

func behind(router string, options podoptions.Options) Etc {
	return Etc{
		Options: options, ClusterDNS: netip.MustParseAddr("10.43.0.10"), ClusterDomain: "c", Sandbox: "first", HostResolv: []byte(router),
	}
}

func optionsOf(t *testing.T, text string) podoptions.Options {
	options, err := podoptions.Of(map[string]string{podoptions.Annotation: text})
	must(t, err)
	return options
}

func hasText(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
}

func TestResolvConfFollowsTheMachine(t *testing.T) {
	for _, tt := range []struct{ spec, options, want string }{
		{"{hostNetwork: true, dnsPolicy: ClusterFirst}", "{}", newRouter},
		{"{dnsPolicy: Default}", "{}", newRouter},
		{"{dnsPolicy: ClusterFirst}", "{}", "search ns.svc.c svc.c c lan\nnameserver 10.43.0.10\noptions ndots:5\n"},
		{"{dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.9]}}", "{}", "nameserver 192.0.2.9\n"},
		{"{hostNetwork: true}", `{"dns": {}}`, newRouter},
		{"{}", `{"dns": {}}`, "search lan\nnameserver 10.43.0.10\noptions ndots:0\n"},
	} {
		t.Run(tt.spec+tt.options, func(t *testing.T) {
			m, pod := New(t.TempDir(), &issuer{}, nil), podOf(t, tt.spec)
			pod.Namespace = "ns"
			must(t, m.WriteEtc(pod, behind(oldRouter, optionsOf(t, tt.options))), m.ShareEtc("guest", pod.UID))
			mounted := m.etcFile("guest", "resolv.conf") // like a bind mount, a link stays with the file
			must(t, m.FollowResolvConf([]byte(newRouter)))
			hasText(t, mounted, tt.want)

			long := time.Unix(1e9, 0)
			must(t, os.Chtimes(mounted, long, long))
			for _, machine := range []string{newRouter, "# renewed\n" + newRouter, "# no lease\n"} {
				must(t, m.FollowResolvConf([]byte(machine)))
			}
			if info, err := os.Stat(mounted); err != nil || !info.ModTime().Equal(long) {
				t.Errorf("it was written without a change: %v", err)
			}
			must(t, m.Cleanup(pod.UID), m.FollowResolvConf([]byte(oldRouter)))
		})
	}
}

func TestOnlyAnUneditedResolvConfFollowsTheMachine(t *testing.T) {
	const own = "nameserver 127.0.0.1\n"
	pod := podOf(t, "{hostNetwork: true}")
	options := optionsOf(t, `{"dns": {}}`)
	for name, change := range map[string]func(*Manager) error{
		"while the daemon runs":    func(m *Manager) error { return m.FollowResolvConf([]byte(newRouter)) },
		"while the daemon is away": func(m *Manager) error { return New(m.dir, nil, nil).WriteEtc(pod, behind(newRouter, options)) },
	} {
		t.Run(name, func(t *testing.T) {
			for found, want := range map[string]string{own: own, oldRouter: newRouter} {
				m := New(t.TempDir(), &issuer{}, nil)
				resolv, hosts := m.etcFile(pod.UID, "resolv.conf"), m.etcFile(pod.UID, "hosts")
				must(t, m.WriteEtc(pod, behind(oldRouter, options)))
				must(t, os.WriteFile(resolv, []byte(found), 0o644), os.WriteFile(hosts, []byte("edited"), 0o644))
				must(t, change(m))
				hasText(t, resolv, want)
				must(t, New(m.dir, nil, nil).WriteEtc(pod, behind(newRouter, options)))
				hasText(t, resolv, want)
				hasText(t, hosts, "edited")
			}
		})
	}
}
