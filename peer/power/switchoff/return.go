package switchoff

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/procfs"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/internal/host/system"
)

// goneAfter is longer than a restart or an upgrade of the daemon on a slow board. Neither may give a vote back to a
// machine whose plug is about to be pulled.
const goneAfter = 2 * time.Minute

// Boot is [cluster.Peer.Boot]. It has the start of process 1, because a system container boots without its kernel.
// What /proc hides is left out: then only [goneAfter] tells a return.
func Boot(machine system.System) string {
	var first procfs.ProcStat
	if p, err := procfs.NewProc(1); err == nil {
		first, _ = p.Stat()
	}
	return fmt.Sprintf("%s/%d", machine.Boot(), first.Starttime)
}

// Lead takes peers back that have returned or were uncordoned, until ctx ends or a write fails. records and members
// say that these have changed.
func (s Site) Lead(ctx context.Context, records, members <-chan struct{}) error {
	seen := map[string]time.Time{} // when those that are going last answered, as far as this term knows
	for {
		all, failures := s.Registry.Peers()
		var again <-chan time.Time
		for _, r := range all {
			if r.Power != cluster.PowerOff {
				delete(seen, r.Name)
			} else {
				again = time.After(time.Second)
			}
			if r.Power != cluster.PowerOn {
				failures = errors.Join(failures, s.advance(ctx, r, seen))
			}
		}
		if failures != nil {
			return failures
		}
		select {
		case <-ctx.Done():
			return nil
		case <-records:
		case <-members:
		case <-again:
		}
	}
}

// advance takes a peer that is not on to its next state, if that is due.
func (s Site) advance(ctx context.Context, r cluster.Peer, seen map[string]time.Time) error {
	nodes, next := s.API.CoreV1().Nodes(), r.Power
	alive := slices.ContainsFunc(s.Peers(), func(p adminapi.PeerInfo) bool { return p.Name == r.Name && answers(p) })
	if r.Power == cluster.PowerOff && (alive || seen[r.Name].IsZero()) {
		seen[r.Name] = time.Now()
	}
	switch {
	case r.Power == cluster.PowerBack:
		uncordon := []byte(`{"spec":{"unschedulable":null}}`)
		_, err := nodes.Patch(ctx, r.Name, types.MergePatchType, uncordon, metav1.PatchOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("uncordon %s: %w", r.Name, err)
		}
		next = cluster.PowerOn
	case r.Power == cluster.PowerGone && alive:
		next = cluster.PowerBack
	case r.Power == cluster.PowerOff && alive:
		node, err := nodes.Get(ctx, r.Name, metav1.GetOptions{})
		if err != nil {
			return fmt.Errorf("read Node %s: %w", r.Name, err)
		}
		if !node.Spec.Unschedulable {
			next = cluster.PowerOn
		}
	case r.Power == cluster.PowerOff && time.Since(seen[r.Name]) >= goneAfter:
		next = cluster.PowerGone
	}
	if next == r.Power {
		return nil
	}
	return s.Registry.SwapPower(ctx, r.Name, r.Power, next)
}
