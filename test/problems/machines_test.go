package problems

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"
)

// restarted is the time of a fault that comes with the start of a daemon: the site has two minutes to settle.
const restarted = 2 * time.Minute

// restart starts the daemon of a host again, with further flags.
func restart(host string, more ...string) func(*testing.T, *site) {
	return func(t *testing.T, s *site) {
		must(t, errors.Join(s.Kill(t.Context(), host), s.Start(t.Context(), host, slices.Concat(flags, more)...)))
	}
}

func on(do func(*site, context.Context, string) error, hosts ...string) func(*testing.T, *site) {
	return func(t *testing.T, s *site) {
		for _, host := range hosts {
			must(t, do(s, t.Context(), host))
		}
	}
}

func start(s *site, ctx context.Context, host string) error { return s.Start(ctx, host, flags...) }

// portTaken is a fault in which another program has a port of h3 when its daemon starts, and then gives it up.
func portTaken(id, says, address, manifest string) fault {
	var taken io.Closer
	return fault{id: id, says: says, within: restarted, manifest: manifest,
		then: func(t *testing.T, s *site) {
			must(t, s.Kill(t.Context(), "h3"))
			var err error
			taken, err = s.ListenOn(t.Context(), "h3", address)
			must(t, errors.Join(err, start(s, t.Context(), "h3")))
		},
		mend: func(t *testing.T, _ *site) { must(t, taken.Close()) },
	}
}

// dnsPortsTaken is portTaken for all the ports that the cluster's DNS chooses from.
func dnsPortsTaken() fault {
	var taken []io.Closer
	return fault{id: "peer/h3/dns", says: "there is no cluster DNS", within: restarted,
		then: func(t *testing.T, s *site) {
			must(t, s.Kill(t.Context(), "h3"))
			for port := 61053; port <= 61152; port++ {
				l, err := s.ListenOn(t.Context(), "h3", ":"+strconv.Itoa(port))
				must(t, err)
				taken = append(taken, l)
			}
			must(t, start(s, t.Context(), "h3"))
		},
		mend: func(t *testing.T, _ *site) {
			for _, l := range taken {
				must(t, l.Close())
			}
		},
	}
}

func shell(host, script string) func(*testing.T, *site) {
	return func(t *testing.T, s *site) { s.Must(t, host, "sh", "-c", script) }
}

func machineFaults() []fault {
	return []fault{
		{id: "peer/h3/podman", says: "Podman on h3 does not answer", within: time.Minute,
			then: on((*site).KillPodman, "h3"), mend: func(t *testing.T, s *site) { must(t, s.StartPodman(t.Context(), "h3")) }},
		{id: "peer/h2/forwarding", says: "the chain forward of table ip other", within: time.Minute,
			also: []string{"link/", "peer/h2/"},
			then: shell("h2", "nft add table ip other; nft add chain ip other forward '{ type filter hook forward priority 0; }'; "+
				"nft add rule ip other forward ip saddr 10.0.0.0/8 drop"),
			mend: shell("h2", "nft delete table ip other")},
		{id: "peer/h2/disk", says: "is nearly full", within: time.Minute, also: []string{"peer/h2/"},
			then: func(t *testing.T, s *site) { must(t, s.FillDisk("h2")) }, mend: func(t *testing.T, s *site) { must(t, s.FreeDisk("h2")) }},
		{id: "alerts/settings", says: "there is no Secret", within: time.Minute, also: []string{"alerts/receiver/chat"},
			manifest: settings + "    - {name: chat, webhook: {url: {secretKey: url}}}\n", cure: settings},
		{id: "peer/h3/away", says: "peer h3 (10.77.0.3) does not answer", within: 30 * time.Second, away: []string{"h3"},
			then: on((*site).Cut, "h3"), mend: on((*site).Heal, "h3")},
		{id: "peer/h2/away", says: "peer h2 (10.77.0.2) does not answer", within: restarted, away: []string{"h2"},
			then: on((*site).Crash, "h2"), mend: on(start, "h2")},
		{id: "cluster/quorum", says: "there is no quorum", within: restarted, away: []string{"h2", "h3"}, also: []string{"peer/h2/away", "peer/h3/away"},
			then: on((*site).Kill, "h2", "h3"), mend: on(start, "h2", "h3")},
		{id: "peer/h3/node", says: "living room", within: restarted, then: restart("h3", "--labels", "room=living room"), mend: restart("h3")},
		dnsPortsTaken(),
		portTaken("peer/h3/kubelet-port", "monitoring does not find", ":10250", ""),
		portTaken("peer/h3/port/80", "Ingresses and Gateways are not served", ":80", ingress("taken", "kubernetes", "")),
		{id: "backup/schedule", says: "there is no backup in", within: restarted, also: []string{"backup/keys"},
			then: func(t *testing.T, s *site) {
				to := filepath.Join(s.Dir, "no-directory")
				must(t, os.WriteFile(to, nil, 0o600))
				for _, peer := range s.Peers() {
					restart(peer.Name, "--backup-to", to+"/backups")(t, s)
				}
			},
			mend: func(t *testing.T, s *site) {
				for _, peer := range s.Peers() {
					restart(peer.Name)(t, s)
				}
			}},
	}
}
