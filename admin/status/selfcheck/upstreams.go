package selfcheck

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/dnsserver"
)

const (
	setUpstream = "`rookery settings set upstream-dns=ADDRESS`"
	airGapped   = ". If the site is to have no internet from now on: `rookery annotate nodes --all " +
		dnsserver.InternetAnnotation + "-`"
)

// upstreams are the DNS servers that fail this peer's pods.
func (c *Checker) upstreams() (all []adminwire.Problem) {
	if c.cfg.Upstreams == nil {
		return nil
	}
	for _, f := range c.cfg.Upstreams() {
		part := "upstream-dns"
		if f.Domain != "." {
			part = "dns-forward/" + strings.TrimSuffix(f.Domain, ".")
		}
		what, do := upstreamTrouble(f)
		problem := c.problem(part, adminwire.Warning, what, do)
		problem.Early = adminwire.Remark // the router may boot later, and the server may be a pod
		if f.Expected {
			problem.Severity, problem.Do = adminwire.Remark, "unless this site has no internet on purpose, "+do
		}
		all = append(all, problem)
	}
	return all
}

func upstreamTrouble(f dnsserver.UpstreamFault) (what, do string) {
	names, source, correct := "outside names", "upstream-dns", "name another one with "+setUpstream
	switch {
	case f.Domain != ".":
		names, source = "names in "+strings.TrimSuffix(f.Domain, "."), "dns-forward"
		correct = "correct dns-forward with `rookery settings set`"
	case f.File != "":
		source, correct = f.File, "correct that file or what DHCP puts into it, or "+correct
	}
	lost := "its pods cannot resolve " + names + ": "
	silent := fmt.Sprintf("no answer comes from the DNS server at %s, which %s names", servers(f.Silent), source)
	switch {
	case len(f.Servers) == 0:
		return lost + source + " names no DNS server other than the cluster's own", correct + airGapped
	case len(f.Failing) > 0:
		do = "check the site's internet connection, and that server's own upstream servers"
		if slices.ContainsFunc(f.Failing, func(s netip.AddrPort) bool { return s.Addr().IsLoopback() }) {
			do += " (of systemd-resolved: `resolvectl status`)"
		}
		what = fmt.Sprintf("%sthe DNS server at %s, which %s names, answers but resolves none",
			lost, servers(f.Failing), source)
		if len(f.Silent) > 0 {
			what += ", and no answer comes from " + servers(f.Silent)
		}
		return what, do + "; or " + correct + airGapped
	case len(f.Silent) < len(f.Servers):
		return silent + ": " + names + " depend on the others, and may take 2 s longer", "start that server; or " + correct
	}
	return lost + silent, "start that server, or restore the connection to it; or " + correct
}

func servers(all []netip.AddrPort) string {
	var texts []string
	for _, s := range all {
		texts = append(texts, strings.TrimSuffix(s.String(), ":53"))
	}
	return strings.Join(texts, " or ")
}
