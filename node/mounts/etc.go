package mounts

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// Etc is what the files in a pod's /etc are made from.
type Etc struct {
	Options       podoptions.Options
	PodIPs        []string
	ClusterDNS    netip.Addr // invalid: the cluster has none
	ClusterDomain string
	HostHosts     []byte // the host's /etc/hosts, for pods in its network
	HostResolv    []byte // the host's resolv.conf
	// Resolver stands for ClusterDNS in a pod with Docker's resolver; invalid: nothing does.
	Resolver netip.Addr
	// Gateways are the machine's addresses for [podoptions.HostGateway].
	Gateways []netip.Addr
	// Sandbox tells the pod's sandbox from its earlier ones.
	Sandbox string
}

func (m *Manager) etcFile(uid types.UID, name string) string {
	return filepath.Join(m.PodDir(uid), "etc", name)
}

// WriteEtc writes hosts, hostname and resolv.conf in place, for they are bound into
// running containers as files. Unchanged ones are not touched. See also [Manager.FollowResolvConf].
func (m *Manager) WriteEtc(pod *v1.Pod, e Etc) error {
	if err := os.MkdirAll(filepath.Join(m.PodDir(pod.UID), "etc"), 0o755); err != nil {
		return fmt.Errorf("create etc: %w", err)
	}
	var err error
	files := map[string]string{"hosts": hosts(pod, e), "resolv.conf": resolvConf(pod, e)}
	if pod.Spec.HostNetwork || e.Options.HostUTS {
		err = m.writeMachineName(pod.UID)
	} else {
		files["hostname"], err = spec.Nodename(pod, e.Options, e.ClusterDomain)
		files["hostname"] += "\n"
	}
	if err != nil {
		return err
	}
	m.resolvers.forget(pod.UID) // so that nothing else writes meanwhile
	if e.Options.DNS != nil {
		err = m.writeEtcOnce(pod.UID, e.Sandbox, files)
	} else {
		err = m.writeEtc(pod.UID, files)
	}
	if err == nil {
		err = m.updateResolvConf(pod.UID, files["resolv.conf"])
	}
	if err == nil {
		m.resolvers.remember(pod, e)
	}
	return err
}

// ShareEtc gives a guest the very files that [Manager.WriteEtc] has written for the pod whose network it joins. As in
// Docker, it then asks the DNS server that a VPN client has put there.
func (m *Manager) ShareEtc(guest, owner types.UID) error {
	if err := os.MkdirAll(filepath.Join(m.PodDir(guest), "etc"), 0o755); err != nil {
		return fmt.Errorf("create etc: %w", err)
	}
	for _, name := range []string{"hosts", "hostname", "resolv.conf"} {
		from, to := m.etcFile(owner, name), m.etcFile(guest, name)
		theirs, err := os.Stat(from)
		if err != nil {
			return fmt.Errorf("share %s: %w", name, err)
		}
		if ours, err := os.Stat(to); err == nil && os.SameFile(ours, theirs) {
			continue
		}
		if err := os.Remove(to); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("share %s: %w", name, err)
		}
		if err := os.Link(from, to); err != nil {
			return fmt.Errorf("share %s: %w", name, err)
		}
	}
	return nil
}

// dockerEnv is the empty file by which programs tell that they run in a container.
const dockerEnv = "/.dockerenv"

// dockerEnvFile returns the file that is mounted as [dockerEnv].
func (m *Manager) dockerEnvFile(uid types.UID) (string, error) {
	const name = "dockerenv"
	if err := os.MkdirAll(filepath.Join(m.PodDir(uid), "etc"), 0o755); err != nil {
		return "", fmt.Errorf("create etc: %w", err)
	}
	return m.etcFile(uid, name), m.writeEtc(uid, map[string]string{name: ""})
}

// writeMachineName is for a pod in the machine's UTS namespace. Podman would put the container's ID into the file.
func (m *Manager) writeMachineName(uid types.UID) error {
	name, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("read the machine's name: %w", err)
	}
	return m.writeEtc(uid, map[string]string{"hostname": name + "\n"})
}

// writeEtcOnce leaves the files alone if it has written the same for this sandbox, but for resolv.conf, which follows
// the machine's. As in Docker, what a container has made of them outlasts a restart of the daemon: a VPN client names
// its own DNS server there.
func (m *Manager) writeEtcOnce(uid types.UID, sandbox string, files map[string]string) error {
	const record = "written"
	sum := func(of ...any) string { return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, of...))) }
	digest, ofEarlierVersions := sum(sandbox, files["hosts"], files["hostname"]), sum(sandbox, files)
	last, err := os.ReadFile(m.etcFile(uid, record))
	if err != nil || string(last) != digest && string(last) != ofEarlierVersions {
		if err := m.writeEtc(uid, files); err != nil {
			return err
		}
	}
	return m.writeEtc(uid, map[string]string{record: digest})
}

func (m *Manager) writeEtc(uid types.UID, files map[string]string) error {
	for name, content := range files {
		path := m.etcFile(uid, name)
		if have, err := os.ReadFile(path); err == nil && bytes.Equal(have, []byte(content)) {
			continue
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
		if err := os.Chmod(path, 0o644); err != nil {
			return fmt.Errorf("chmod %s: %w", name, err)
		}
	}
	return nil
}

func hosts(pod *v1.Pod, e Etc) string {
	var b strings.Builder
	if pod.Spec.HostNetwork {
		b.Write(e.HostHosts)
	} else {
		b.WriteString("# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n" +
			"fe00::0\tip6-localnet\nfe00::0\tip6-mcastprefix\nfe00::1\tip6-allnodes\nfe00::2\tip6-allrouters\n")
		names := spec.Hostname(pod, e.Options)
		if fqdn := spec.FQDN(pod, e.Options, e.ClusterDomain); fqdn != "" {
			names = fqdn + "\t" + names
		}
		if e.Options.Domain != "" {
			names = spec.Hostname(pod, e.Options) + "." + e.Options.Domain + "\t" + names
		}
		for _, ip := range ownAddresses(e) {
			fmt.Fprintf(&b, "%s\t%s\n", ip, names)
		}
	}
	if len(e.Options.Hosts) > 0 {
		b.WriteString("\n" + extraHosts(e.Options.Hosts, e.Gateways))
	}
	if len(pod.Spec.HostAliases) > 0 {
		b.WriteString("\n# Entries added by HostAliases.\n")
		for _, a := range pod.Spec.HostAliases {
			fmt.Fprintf(&b, "%s\t%s\n", a.IP, strings.Join(a.Hostnames, "\t"))
		}
	}
	return b.String()
}

// ownAddresses are those of the pod's eth0, which a program tells others when it looks up its host name.
func ownAddresses(e Etc) (all []string) {
	for _, lan := range e.Options.LANs {
		for _, addr := range lan.Addrs() {
			if lan.Interface == "eth0" {
				all = append(all, addr.String())
			}
		}
	}
	if len(all) == 0 {
		return e.PodIPs
	}
	return all
}

// The limits of the resolver in libc that Kubernetes keeps to.
const (
	maxNameservers = 3
	maxSearches    = 32
	maxSearchChars = 2048 // of all of them in one line
)

func resolvConf(pod *v1.Pod, e Etc) string {
	servers, searches, options := parseResolv(e.HostResolv)
	policy := pod.Spec.DNSPolicy
	if policy == v1.DNSClusterFirst && pod.Spec.HostNetwork || !e.ClusterDNS.IsValid() && policy != v1.DNSNone {
		policy = v1.DNSDefault
	}
	switch {
	case e.Options.DNS != nil:
		servers, searches, options = dockerResolver(pod, *e.Options.DNS, e)
	case policy == v1.DNSNone:
		servers, searches, options = nil, nil, nil
	case policy == v1.DNSDefault:
	default: // ClusterFirst, ClusterFirstWithHostNet
		servers = []string{e.ClusterDNS.String()}
		svc := "svc." + e.ClusterDomain
		searches = append([]string{pod.Namespace + "." + svc, svc, e.ClusterDomain}, searches...)
		options = []string{"ndots:5"}
	}
	if c := pod.Spec.DNSConfig; c != nil {
		servers = append(servers, c.Nameservers...)
		searches = append(searches, c.Searches...)
		for _, o := range c.Options {
			options = slices.DeleteFunc(options, func(have string) bool {
				name, _, _ := strings.Cut(have, ":")
				return name == o.Name
			})
			if o.Value != nil && *o.Value != "" {
				options = append(options, o.Name+":"+*o.Value)
			} else {
				options = append(options, o.Name)
			}
		}
	}
	servers, searches = unique(servers, maxNameservers), unique(searches, maxSearches)
	for len(strings.Join(searches, " ")) > maxSearchChars {
		searches = searches[:len(searches)-1]
	}
	var b strings.Builder
	if len(searches) > 0 {
		fmt.Fprintf(&b, "search %s\n", strings.Join(searches, " "))
	}
	for _, s := range servers {
		fmt.Fprintf(&b, "nameserver %s\n", s)
	}
	if len(options) > 0 {
		fmt.Fprintf(&b, "options %s\n", strings.Join(options, " "))
	}
	return b.String()
}

func parseResolv(conf []byte) (servers, searches, options []string) {
	for line := range strings.Lines(string(conf)) {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}
		switch fields[0] {
		case "nameserver":
			servers = append(servers, fields[1])
		case "search":
			searches = fields[1:]
		case "options":
			options = fields[1:]
		}
	}
	return servers, searches, options
}

func unique(in []string, limit int) []string {
	var out []string
	for _, s := range in {
		if !slices.Contains(out, s) && len(out) < limit {
			out = append(out, s)
		}
	}
	return out
}
