package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagehelpers "k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// poolNeed is the pool that the volume of a claim asks for.
type poolNeed struct {
	claim, pool string
	holders     []string // nodes that have its data already, perhaps in another pool
	preferred   bool     // a node without it will do
}

// refusal is why a node will not do; "": it will.
func (n poolNeed) refusal(node *corev1.Node) string {
	switch state := volume.PoolsOf(node).State(n.pool); {
	case state == lifecycle.PoolFailed:
		return fmt.Sprintf("node(s) cannot use their pool %s, which claim %s needs (`rookery pools` says why)", n.pool, n.claim)
	case state == lifecycle.PoolReady || n.preferred || slices.Contains(n.holders, node.Name):
		return ""
	}
	return fmt.Sprintf("node(s) have no pool %s, which claim %s needs (`rookery pools add` adds it)", n.pool, n.claim)
}

// poolNeed is that of a claim; false: the default pool will do, or its volume is not on the peers' disks.
func (l *locality) poolNeed(namespace, name string) (poolNeed, bool) {
	claim, err := l.claims.PersistentVolumeClaims(namespace).Get(name)
	if err != nil {
		return poolNeed{}, false
	}
	need := poolNeed{claim: alias.InProject(claim), pool: volume.DefaultPool}
	if pv, err := l.volumes.Get(claim.Spec.VolumeName); err == nil {
		if volume.Name(pv) != "" {
			r := volume.RecordOf(pv, nil)
			need.pool, need.holders = cmp.Or(r.Preferred, volume.Pool(pv)), append(r.InSync, r.Primary())
			need.preferred = r.Preferred != ""
		}
	} else if class, err := l.classes.Get(storagehelpers.GetPersistentVolumeClaimClass(claim)); err == nil &&
		class.Provisioner == volume.Driver {
		attributes, _ := l.attributes.Get(ptr.Deref(claim.Spec.VolumeAttributesClassName, "")) // nil: there is none
		need.pool = volume.PoolFor(claim, class, attributes)
	}
	return need, need.pool != volume.DefaultPool
}
