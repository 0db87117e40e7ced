package status

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// pressure names the peers that are short of something. What a dead one said last is no news.
func (f Facts) pressure() (all []adminwire.Problem) {
	shortages := map[corev1.NodeConditionType]struct{ of, shownBy string }{
		corev1.NodeMemoryPressure: {"memory", "ps aux --sort=-rss | head"},
		corev1.NodeDiskPressure:   {"disk space", "df -h; df -i"},
		corev1.NodePIDPressure:    {"process ids", "ps -eLf"},
	}
	for _, peer := range f.Status.Peers {
		i := slices.IndexFunc(f.Nodes, func(n *corev1.Node) bool { return n.Name == peer.Name })
		if i < 0 || peer.State != adminapi.Alive {
			continue
		}
		for _, c := range f.Nodes[i].Status.Conditions {
			if short, ok := shortages[c.Type]; ok && c.Status == corev1.ConditionTrue {
				all = append(all, adminwire.Problem{
					ID: adminwire.PeerID(peer.Name, strings.ToLower(string(c.Type))),
					What: fmt.Sprintf("peer %s is short of %s (%s): new pods prefer other peers, and a pod is stopped if that helps",
						peer.Name, short.of, c.Type),
					Do: fmt.Sprintf("free %s on %s (see `%s`)", short.of, peer.Name, short.shownBy),
				})
			}
		}
	}
	return all
}
