package translate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/go-units"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume"
)

// claimExtension is x-rookery of a volume, or of a mount that becomes a claim.
type claimExtension struct {
	// Size is a limit, such as 10Gi or 10g. Without it there is none.
	Size string `json:"size"`
	// Class names a StorageClass. Local stands for the class "local".
	Class string `json:"class"`
	Local bool   `json:"local"`
	// Pool names the pool of a new volume, in place of that of its class.
	Pool string `json:"pool"`
}

const (
	// nominalSize is the request of a claim without a size limit. Every claim needs one.
	nominalSize = "1Gi"
	// leastSize is the smallest limit in bytes. Less is a size that lacks its unit.
	leastSize = 1 << 20
)

// hasClaim tells whether the claim of that name exists, and stands for the source. The name counts too: a copy that
// somebody has restored beside it has the same label and annotation.
func (m *mounting) hasClaim(name, kind, source string) bool {
	claim := m.site.Claims[name]
	return claim != nil && claim.Labels[alias.KindLabel] == kind && claim.Annotations[alias.SourceAnnotation] == source
}

// addClaim puts a claim into the plan and returns it; nil: the plan has it already.
func (m *mounting) addClaim(key, name, kind, source string, wishes claimExtension) *v1.PersistentVolumeClaim {
	if m.made["claim/"+name] {
		return nil
	}
	m.made["claim/"+name] = true
	claim := &v1.PersistentVolumeClaim{ObjectMeta: m.meta(name)}
	claim.Labels[alias.KindLabel] = kind
	claim.Annotations = map[string]string{alias.SourceAnnotation: source}
	volume.SetUnlimited(&claim.ObjectMeta, wishes.Size == "")
	key += "." + extensionKey
	if wishes.Local && cmp.Or(wishes.Class, volume.KindLocal) != volume.KindLocal {
		m.refuse(key, "local: true is the class local, and class is %s: remove one of them", wishes.Class)
	} else if wishes.Local {
		wishes.Class = volume.KindLocal
	}
	claim.Spec.AccessModes = []v1.PersistentVolumeAccessMode{v1.ReadWriteOnce}
	claim.Spec.StorageClassName = new(cmp.Or(wishes.Class, volume.KindReplicated))
	claim.Spec.Resources.Requests = v1.ResourceList{v1.ResourceStorage: m.size(key, cmp.Or(wishes.Size, nominalSize))}
	if wishes.Pool != "" {
		if err := volume.ValidPool(wishes.Pool); err != nil {
			m.refuse(key+".pool", "%v", err)
		}
		claim.Annotations[volume.PoolAnnotation] = wishes.Pool
	}
	if old := m.site.Claims[name]; old != nil {
		m.keepImmutable(key, claim, old, wishes)
		for _, kept := range []string{volume.ImportAnnotation, volume.PreferredPoolAnnotation} { // the files say neither
			if value, has := old.Annotations[kept]; has {
				claim.Annotations[kept] = value
			}
		}
	}
	m.add(claim)
	return claim
}

// size reads a size as Kubernetes writes it (10Gi) or as Docker does (10g, 10GB). To Kubernetes, 500m is half a byte.
func (m *mounting) size(key, text string) resource.Quantity {
	if size, err := resource.ParseQuantity(text); err == nil && size.CmpInt64(leastSize) >= 0 {
		return size
	}
	bytes, err := units.RAMInBytes(text)
	if err != nil || bytes < leastSize {
		m.refuse(key+".size", "%q is not a size of 1Mi or more: write a number and a unit, as in 10Gi", text)
		return resource.MustParse(nominalSize)
	}
	return *resource.NewQuantity(bytes, resource.BinarySI)
}

// keepImmutable gives a claim what the existing one cannot change: its class, and a request that never shrinks.
func (m *mounting) keepImmutable(key string, claim, old *v1.PersistentVolumeClaim, wishes claimExtension) {
	if class := old.Spec.StorageClassName; class != nil && *class != *claim.Spec.StorageClassName {
		severity := compose.Note // it may have been made by hand
		if wishes.Class != "" {
			severity = compose.Warning
		}
		cure := "`rookery volumes export` it, delete it, and import the archive into a new claim"
		if old.Status.Phase == v1.ClaimPending && old.Spec.VolumeName == "" {
			cure = fmt.Sprintf("it has no volume yet, so run `rookery -n %s delete pvc %s`, and `up` again", old.Namespace, old.Name)
		} else if wishes.Class == volume.SynchronousClass && *class == volume.KindReplicated {
			cure = "write `synchronous: true` instead"
		}
		m.find(severity, key, "the claim %s keeps its class %q, which cannot be changed. To get %s: %s",
			[]any{old.Name, *class, *claim.Spec.StorageClassName, cure})
	}
	claim.Spec.StorageClassName, claim.Spec.AccessModes = old.Spec.StorageClassName, old.Spec.AccessModes
	if old.Status.Phase == v1.ClaimBound && old.Annotations[volume.PoolAnnotation] != wishes.Pool {
		m.warn(key+".pool", "the pool is chosen when a volume is made. To move that of claim %s: "+
			"`rookery volumes move %[1]s --pool %[2]s`", alias.Name(old), cmp.Or(wishes.Pool, volume.DefaultPool))
	}
	has, wanted := old.Spec.Resources.Requests.Storage(), claim.Spec.Resources.Requests.Storage()
	if wishes.Size != "" && has.Cmp(*wanted) > 0 {
		m.warn(key+".size", "the limit is %s, because the claim %s has asked for that and cannot shrink", has, old.Name)
	}
	// The request of a claim that waits for its first pod cannot grow either: the next `up` does that.
	if wishes.Size == "" || has.Cmp(*wanted) > 0 || old.Status.Phase != v1.ClaimBound {
		if wishes.Size != "" && has.Cmp(*wanted) < 0 {
			m.warn(key+".size", "the claim %s has no volume yet, and cannot grow: run `up` again when it has one", old.Name)
		}
		claim.Spec.Resources.Requests[v1.ResourceStorage] = *has
	}
}

// attachClaim mounts a claim, or a part of it. inPod is made the name of the pod's volume.
func (m *mounting) attachClaim(u user, inPod, claim, subPath string) *v1.VolumeMount {
	switch {
	case m.onManyMachines(claim):
	case u.pod.kind == kindDaemonSet:
		m.refuse(u.mount.key, "a global service runs on every peer, and the volume at %s is on one at a time. "+
			"Use an absolute path, a named volume that only global services have, or a small directory with :ro", u.mount.Target)
	case u.pod.replicas > 1 && len(m.site.Peers) != 1 && !u.pod.isForFirst(inPod):
		m.note(u.key("deploy.replicas"), "all replicas run on one peer and fail over together, because they share a volume")
	}
	return u.attach(stableLabel(inPod), claimref.Source(claim), subPath)
}

// joinGroups gives all pods of a chain of shared claims one claim in common, which they need not mount. The scheduler
// keeps only those pods together that share a claim: the ends of a chain could begin on two peers, and the pod between
// them would wait for ever.
func (m *mounting) joinGroups() {
	for _, group := range m.volumeGroups() {
		users := map[string]int{}
		for _, p := range group {
			for _, claim := range m.exclusiveClaims(p) {
				users[claim]++
			}
		}
		common := m.claimOfNetwork(group)
		if common == "" && len(group) >= 3 && len(users) > 0 {
			common = slices.MaxFunc(slices.Sorted(maps.Keys(users)), func(a, b string) int { return users[a] - users[b] })
		} else if common == "" {
			continue
		}
		for _, p := range group {
			if !slices.Contains(m.exclusiveClaims(p), common) {
				p.addVolume(stableLabel("claim-"+common), claimref.Source(common))
			}
		}
	}
}

// warnOfStranded warns if the plan has a new claim while the files have dropped an old one. A renamed directory has
// what it had before the first `up`, and a renamed volume nothing: the data is in the old claim.
func (m *mounting) warnOfStranded() {
	var fresh []string
	for _, object := range m.plan.Objects {
		claim, is := object.(*v1.PersistentVolumeClaim)
		if is && m.site.Claims[claim.Name] == nil && isLasting(claim) {
			fresh = append(fresh, claim.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.site.Claims)) {
		claim := m.site.Claims[name]
		if len(fresh) == 0 || !m.dropped(claim) {
			continue
		}
		source := claim.Annotations[alias.SourceAnnotation]
		if claim.Labels[alias.KindLabel] != alias.Named {
			source = shown(source)
		}
		m.warn("volumes", "the claim %s has the data of %s, which the files no longer name, and the new claim %s begins "+
			"without it. If that was renamed, write the old name again", name, source, strings.Join(fresh, ", "))
	}
}

// dropped tells whether a claim is of a named volume or a relative path that no service of any profile has.
func (m *mounting) dropped(claim *v1.PersistentVolumeClaim) bool {
	kind, source := claim.Labels[alias.KindLabel], claim.Annotations[alias.SourceAnnotation]
	if !isLasting(claim) || m.made["claim/"+claim.Name] || !m.hasCopy(claim.Name) {
		return false
	}
	for _, s := range m.project.AllServices() {
		for _, mount := range s.Volumes {
			if kind == alias.Named && m.project.Volumes[mount.Source].Name == source ||
				kind != alias.Named && below(mount.Source, m.place(source)) {
				return false
			}
		}
	}
	return true
}

// isLasting tells a claim that has a service's data under a name that the files give it.
func isLasting(claim *v1.PersistentVolumeClaim) bool {
	return slices.Contains([]string{alias.Named, alias.Directory, alias.File}, claim.Labels[alias.KindLabel])
}
