package kept

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/docker/go-units"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/internal/claims"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// Peers are asked what the Kubernetes API does not have.
type Peers interface {
	Promotion(ctx context.Context, volume string) (inventory.Promotion, error)
	// Discard deletes kept data. It is refused while a volume still needs the data.
	Discard(ctx context.Context, id string) error
}

// Restore brings back the kept data of one ID: call [Restore.Plan], then [Restore.Run], each once. All exported fields
// are required.
type Restore struct {
	API   kubernetes.Interface
	Peers Peers
	Out   io.Writer // is told the plan and each step, for a person

	whole         bool // all that has the ID
	anew, inPlace []target
	pods          []v1.Pod // that are restarted
}

// Replaces tells whether the plan replaces the data of a claim that exists. A new claim changes nothing that there is.
func (r *Restore) Replaces() bool { return len(r.inPlace) > 0 }

// Claims are those that the plan creates and those whose data it replaces, as NAMESPACE/NAME.
func (r *Restore) Claims() (created, replaced []string) {
	names := func(targets []target) []string {
		all := []string{}
		for _, t := range targets {
			all = append(all, t.namespace+"/"+t.claim)
		}
		return all
	}
	return names(r.anew), names(r.inPlace)
}

// target is kept data with the claim that gets it.
type target struct {
	inventory.Kept
	namespace, claim string
	volume           *v1.PersistentVolume // the claim's, if it is restored in place
}

// keptAnnotation of a claim names the kept data that it was created for.
const keptAnnotation = "rookery.io/kept"

// begun tells whether an earlier try has created a claim and was cut off, or the claim lacks only its PersistentVolume.
func (t target) begun(claim *v1.PersistentVolumeClaim) bool {
	return claim.Status.Phase == v1.ClaimPending && claim.Annotations[keptAnnotation] == t.Name ||
		claim.Status.Phase == v1.ClaimLost && claim.Spec.VolumeName == t.Name
}

// Plan decides what becomes of the kept data with one ID, tells Out, and changes nothing. only picks the data of one
// claim; "": all. as is the new claim that gets it; "": its own. Both are NAME or NAMESPACE/NAME.
func (r *Restore) Plan(ctx context.Context, items []inventory.Kept, only, as string) error {
	r.whole = only == "" || len(items) == 1
	var owners []string
	for _, k := range items {
		owners = append(owners, k.Owner())
	}
	items = slices.DeleteFunc(slices.Clone(items), func(k inventory.Kept) bool { return only != "" && !isOf(k, only) })
	if len(items) == 0 || len(items) > 1 && as != "" {
		return fmt.Errorf("the data is that of %s: name one by --claim", strings.Join(owners, " and "))
	}
	for _, k := range items {
		if as == "" && (k.Claim == "" || k.Kind == "snapshot") {
			return errors.New("the data is not known to be of a claim: name a new one by --as")
		}
		t := target{Kept: k}
		t.namespace, t.claim = claims.Split(k.Claim, metav1.NamespaceDefault)
		if as != "" {
			t.namespace, t.claim = claims.Split(as, t.namespace)
		}
		wrong := append(validation.IsDNS1123Label(t.namespace), validation.IsDNS1123Subdomain(t.claim)...)
		if len(wrong) > 0 {
			return fmt.Errorf("%q is no name of a claim: %s", as, wrong[0])
		}
		if err := r.add(ctx, t, as != ""); err != nil {
			return err
		}
	}
	return nil
}

// add plans for one claim, and says so.
func (r *Restore) add(ctx context.Context, t target, mustBeNew bool) error {
	name := t.namespace + "/" + t.claim
	pv, err := r.API.CoreV1().PersistentVolumes().Get(ctx, t.Name, metav1.GetOptions{})
	if err == nil && pv.DeletionTimestamp != nil {
		return fmt.Errorf("the deletion of volume %s waits for %s, which may have newer data: bring that back, "+
			"or `rookery peers remove` it, and try again", pv.Name, volume.Home(pv))
	} else if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	claim, err := r.API.CoreV1().PersistentVolumeClaims(t.namespace).Get(ctx, t.claim, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err) || err == nil && t.begun(claim):
		r.anew = append(r.anew, t)
		return nil
	case err != nil:
		return err
	case mustBeNew:
		return fmt.Errorf("there is a claim %s already: choose another name", name)
	case claim.DeletionTimestamp != nil:
		return fmt.Errorf("claim %s is being deleted: try again when it is gone", name)
	case claim.Spec.VolumeName == "":
		return fmt.Errorf("there is a new claim %s, which has no volume yet: delete it first, or use --as", name)
	}
	return r.addInPlace(ctx, t)
}

// addInPlace plans for a claim that has a volume.
func (r *Restore) addInPlace(ctx context.Context, t target) error {
	name := t.namespace + "/" + t.claim
	pv, err := claims.Volume(ctx, r.API, t.namespace, t.claim)
	switch {
	case err != nil:
		return err
	case volume.Kind(pv) != volume.KindReplicated || t.Kind != volume.KindReplicated:
		return fmt.Errorf("there is a claim %s, and only replicated volumes are restored in place: "+
			"scale its pods to 0 and delete it first, or use --as", name)
	case t.Bytes > volume.Size(pv) && !volume.Unlimited(pv):
		return fmt.Errorf("the data takes %s, which is more than claim %s has room for: raise its size first",
			units.BytesSize(float64(t.Bytes)), name)
	case t.Snapshot == "":
		return fmt.Errorf("there is no snapshot yet from which claim %s could go on: "+
			"try again, delete the claim first, or use --as", name)
	}
	group, err1 := claims.GroupOf(ctx, r.API, t.namespace, t.claim)
	costs, err2 := r.Peers.Promotion(ctx, pv.Name)
	if err := errors.Join(err1, err2, group.Busy(""), claims.EvictableTogether(ctx, r.API, group.Pods)); err != nil {
		return err
	}
	fmt.Fprintf(r.Out, "Claim %s goes back to the data of %s, which is kept on %s. What it has now is kept in turn.\n",
		name, t.AsOf(), t.Peers[0])
	if record := volume.RecordOf(pv, nil); record.RestoredFrom() == t.Name {
		fmt.Fprintln(r.Out, "It has gone back to this data before: doing so again takes away what it has written since.")
	}
	if costs.Unfenced {
		fmt.Fprintln(r.Out, inventory.NoLease(costs.Peer))
	}
	for _, pod := range group.Pods {
		if metav1.GetControllerOf(&pod) == nil {
			return fmt.Errorf("pod %s uses the volume, and nothing would create it again: delete it first", pod.Name)
		}
		if !slices.ContainsFunc(r.pods, func(p v1.Pod) bool { return p.UID == pod.UID }) {
			r.pods = append(r.pods, pod)
			fmt.Fprintf(r.Out, "Pod %s is replaced for that.\n", pod.Name)
		}
	}
	t.volume = pv
	r.inPlace = append(r.inPlace, t)
	return nil
}

// Mention names what else is kept of the namespaces that get data back: an application may need it too.
func (r *Restore) Mention(others []inventory.Kept) {
	for _, k := range others {
		if slices.ContainsFunc(slices.Concat(r.anew, r.inPlace), func(t target) bool {
			return strings.HasPrefix(k.Claim, t.namespace+"/") && k.Reason == t.Reason
		}) {
			fmt.Fprintf(r.Out, "This leaves out %s as of %s, which is kept as %s.\n", k.Claim, k.AsOf(), k.ID)
		}
	}
}
