package main

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/cluster/identity"
)

// doubts are settings that have no effect, or probably not the one that was meant. They stop nothing: `check` warns of
// them, and a start logs them. cluster is what [config.clusterSettings] returns.
func (c *config) doubts(cluster identity.Settings) []check.Finding {
	return slices.Concat(c.notOfCluster(cluster), c.withoutMain(), c.doubtfulPaths(), c.dnsLoops(cluster), c.amongNodePorts())
}

func doubt(found, cure string) check.Finding {
	return check.Finding{What: whatConfiguration, Level: check.Warn, Found: found, Cure: cure}
}

// notOfCluster are the fixed settings that were given, and differ from those that the cluster was made with.
func (c *config) notOfCluster(cluster identity.Settings) (all []check.Finding) {
	own, err := c.settings()
	if err != nil { // which validate has said
		return nil
	}
	asked, has := fixedSettings(own), fixedSettings(cluster)
	for _, key := range []string{"pod-cidr", "service-cidr", "cluster-dns", "cluster-domain"} {
		if c.given[key] != "" && asked[key] != has[key] {
			all = append(all, doubt(fmt.Sprintf("%s %s has no effect: the cluster was made with %s", key, asked[key], has[key]),
				"remove the setting; only a new cluster can have another value"))
		}
	}
	return all
}

func fixedSettings(s identity.Settings) map[string]string {
	var pods, services, dns []string
	for _, r := range s.Ranges() {
		pods, services, dns = append(pods, r.PodCIDR.String()), append(services, r.ServiceCIDR.String()), append(dns, r.DNS.String())
	}
	return map[string]string{
		"pod-cidr": strings.Join(pods, ","), "service-cidr": strings.Join(services, ","), "cluster-dns": strings.Join(dns, ","),
		"cluster-domain": s.Domain,
	}
}

// withoutMain are settings of a feature that is not turned on.
func (c *config) withoutMain() (all []check.Finding) {
	for _, feature := range []struct {
		main, without string
		details       []string
	}{
		{"backup-to", "no backups are made", []string{"backup-every", "backup-keep", "backup-key-file", "backup-volumes", "backup-restic"}},
		{"backup-restic", "restic is not used", []string{"backup-restic-password-file", "backup-restic-append-only"}},
		{"ingress-acme", "no certificates are ordered", []string{"ingress-acme-email", "ingress-acme-ca-file"}},
		{"audit-log", "there is no audit log", []string{"audit-max-size", "audit-max-files"}},
	} {
		given := slices.DeleteFunc(feature.details, func(key string) bool { return c.given[key] == "" || c.given[key] == "false" })
		if c.given[feature.main] == "" && len(given) > 0 {
			all = append(all, doubt(fmt.Sprintf("%s is not set, so %s in spite of %s", feature.main, feature.without, strings.Join(given, ", ")),
				"set "+feature.main+", or remove the rest"))
		}
	}
	return all
}

func (c *config) doubtfulPaths() (all []check.Finding) {
	for _, o := range c.outputs() {
		switch mistake, _ := o.mistake(); {
		case mistake != "": // which is among the mistakes
		case !filepath.IsAbs(o.path):
			all = append(all, doubt(fmt.Sprintf("%s %q depends on the directory in which the peer is started", o.setting, o.path),
				"write an absolute path, such as "+o.example))
		case o.setting == "backup-to" && c.checking: // a start does not wait for a file server that is away
			if info, err := os.Stat(o.path); err != nil || !info.IsDir() {
				all = append(all, doubt(fmt.Sprintf("backup-to %s is not a directory here, "+
					"so backups fail while this peer leads", o.path),
					"mount the disk or the share there, or make the directory"))
			}
		}
	}
	return all
}

// dnsLoops are upstream servers that are the cluster's own DNS.
func (c *config) dnsLoops(cluster identity.Settings) (all []check.Finding) {
	for _, r := range cluster.Ranges() {
		isOwn := func(server string) bool {
			server = server[strings.LastIndex(server, "=")+1:]
			return server == r.DNS.String() || server == netip.AddrPortFrom(r.DNS, 53).String()
		}
		if slices.ContainsFunc(slices.Concat(c.Names.Upstreams, c.Names.Forward), isOwn) {
			all = append(all, doubt(fmt.Sprintf("upstream-dns or dns-forward has %s, which is the cluster's own DNS", r.DNS),
				"name a server outside the cluster, such as your router"))
		}
	}
	return all
}

// amongNodePorts tells of the peer's own ports that a Service could be given.
func (c *config) amongNodePorts() []check.Finding {
	first, count, _ := c.nodePorts() // which validate has read
	var own []string
	for _, use := range c.portUses() {
		if port := int(use.port); port >= first && port < first+count {
			own = append(own, fmt.Sprintf("%s %d", use.setting, port))
		}
	}
	if len(own) == 0 {
		return nil
	}
	return []check.Finding{doubt(fmt.Sprintf("node-ports %s includes %s, which a Service could be given",
		c.NodePorts, strings.Join(slices.Compact(own), ", ")), "choose a range without the peer's own ports")}
}
