package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func volumesRestoreCommand() *cobra.Command {
	var as, only string
	var yes bool
	var timeout time.Duration
	c := &cobra.Command{Use: "restore ID", Short: "Bring kept data back, in place or as a new claim", Args: cobra.ExactArgs(1),
		Long: `Brings back data that "rookery volumes kept" lists. If its claim is gone, it is
created again. If the claim is there, its pods are restarted with the kept data,
and what it has now is kept in turn. With --as it becomes a new claim instead.`,
		Example: `  rookery volumes restore 3f9a1c07be
  rookery volumes restore 3f9a1c07be --as data-before`,
		RunE: func(c *cobra.Command, args []string) error {
			api, err1 := dialAPI()
			client, err2 := dial()
			if err := errors.Join(err1, err2); err != nil {
				return err
			}
			items, others, err := keptByID(c.Context(), client, args[0], c.ErrOrStderr())
			if err != nil {
				return err
			}
			r := &keptRestore{api: api, client: client, out: c.OutOrStdout(), whole: only == "" || len(items) == 1}
			if err := r.plan(c.Context(), items, only, as); err != nil {
				return err
			}
			r.mention(others)
			// A new claim changes nothing that there is.
			if err := confirm(c, yes || len(r.inPlace) == 0, "Go back to the kept data?"); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), timeout)
			defer cancel()
			return r.run(ctx)
		}}
	c.Flags().StringVar(&as, "as", "", "make it the new claim [NAMESPACE/]NAME")
	c.Flags().StringVar(&only, "claim", "", "of several claims with this ID, only this one")
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	c.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "how long it may take")
	return c
}

// keptRestore brings back the kept data of one ID.
type keptRestore struct {
	api    kubernetes.Interface
	client *admin.Client
	out    io.Writer
	whole  bool // all that has the ID

	anew, inPlace []keptTarget
	pods          []v1.Pod // that are restarted
}

// keptTarget is kept data with the claim that gets it.
type keptTarget struct {
	admin.Kept
	namespace, claim string
	volume           *v1.PersistentVolume // the claim's, if it is restored in place
}

// keptAnnotation of a claim names the kept data that it was created for.
const keptAnnotation = "rookery.io/kept"

// begun tells whether an earlier try has created a claim and was cut off, or the claim lacks only its PersistentVolume.
func (t keptTarget) begun(claim *v1.PersistentVolumeClaim) bool {
	return claim.Status.Phase == v1.ClaimPending && claim.Annotations[keptAnnotation] == t.Name ||
		claim.Status.Phase == v1.ClaimLost && claim.Spec.VolumeName == t.Name
}

func (r *keptRestore) plan(ctx context.Context, items []admin.Kept, only, as string) error {
	var claims []string
	for _, k := range items {
		claims = append(claims, claimOrName(k))
	}
	items = slices.DeleteFunc(items, func(k admin.Kept) bool { return only != "" && k.Claim != only && !strings.HasSuffix(k.Claim, "/"+only) })
	if len(items) == 0 || len(items) > 1 && as != "" {
		return fmt.Errorf("the data is that of %s: name one by --claim", strings.Join(claims, " and "))
	}
	for _, k := range items {
		if as == "" && (k.Claim == "" || k.Kind == "snapshot") {
			return errors.New("the data is not known to be of a claim: name a new one by --as")
		}
		t := keptTarget{Kept: k}
		t.namespace, t.claim = splitClaim(k.Claim, metav1.NamespaceDefault)
		if as != "" {
			t.namespace, t.claim = splitClaim(as, t.namespace)
		}
		if wrong := append(validation.IsDNS1123Label(t.namespace), validation.IsDNS1123Subdomain(t.claim)...); len(wrong) > 0 {
			return fmt.Errorf("%q is no name of a claim: %s", as, wrong[0])
		}
		if err := r.add(ctx, t, as != ""); err != nil {
			return err
		}
	}
	return nil
}

// add plans for one claim, and says so.
func (r *keptRestore) add(ctx context.Context, t keptTarget, mustBeNew bool) error {
	name := t.namespace + "/" + t.claim
	if pv, err := r.api.CoreV1().PersistentVolumes().Get(ctx, t.Name, metav1.GetOptions{}); err == nil && pv.DeletionTimestamp != nil {
		return fmt.Errorf("the deletion of volume %s waits for %s, which may have newer data: bring that back, "+
			"or `rookery peers remove` it, and try again", pv.Name, volume.Home(pv))
	} else if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	claim, err := r.api.CoreV1().PersistentVolumeClaims(t.namespace).Get(ctx, t.claim, metav1.GetOptions{})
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
	pv, err := volumeOf(ctx, r.api, t.namespace, t.claim)
	switch {
	case err != nil:
		return err
	case volume.Kind(pv) != volume.KindReplicated || t.Kind != volume.KindReplicated:
		return fmt.Errorf("there is a claim %s, and only replicated volumes are restored in place: "+
			"scale its pods to 0 and delete it first, or use --as", name)
	case t.Bytes > volume.Size(pv):
		return fmt.Errorf("the data takes %s, which is more than claim %s has room for: raise its size first", units.BytesSize(float64(t.Bytes)), name)
	case t.Snapshot == "":
		return fmt.Errorf("there is no snapshot yet from which claim %s could go on: try again, delete the claim first, or use --as", name)
	}
	group, err1 := groupOfClaim(ctx, r.api, t.namespace, t.claim)
	costs, err2 := r.client.Promotion(ctx, pv.Name)
	if err := errors.Join(err1, err2, evictableTogether(ctx, r.api, group.pods)); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "Claim %s goes back to the data of %s, which is kept on %s. What it has now is kept in turn.\n",
		name, asOf(t.Kept), t.Peers[0])
	if costs.Unfenced {
		warnOfNoLease(r.out, costs.Peer)
	}
	for _, pod := range group.pods {
		if metav1.GetControllerOf(&pod) == nil {
			return fmt.Errorf("pod %s uses the volume, and nothing would create it again: delete it first", pod.Name)
		}
		if !slices.ContainsFunc(r.pods, func(p v1.Pod) bool { return p.UID == pod.UID }) {
			r.pods = append(r.pods, pod)
			fmt.Fprintf(r.out, "Pod %s is replaced for that.\n", pod.Name)
		}
	}
	t.volume = pv
	r.inPlace = append(r.inPlace, t)
	return nil
}

func (r *keptRestore) run(ctx context.Context) error {
	for _, t := range r.anew {
		if err := r.create(ctx, t); err != nil {
			return fmt.Errorf("create claim %s/%s: %w", t.namespace, t.claim, err)
		}
		fmt.Fprintf(r.out, "Claim %s/%s has the data now, on %s.\n", t.namespace, t.claim, t.Peers[0])
	}
	if len(r.inPlace) == 0 {
		return nil
	}
	words := map[string]string{}
	var together []string
	for _, t := range r.inPlace {
		together = append(together, volume.Name(t.volume))
	}
	for _, t := range r.inPlace {
		from := lifecycle.Source{Peer: t.Peers[0], Name: t.Name, Snapshot: t.Snapshot, With: strings.Join(together, ",")}
		words[t.volume.Name] = volume.RestoreWord(from)
	}
	err := order(ctx, r.api, volume.RestoreAnnotation, words, func() (err error) {
		for i := 0; err == nil && i < len(r.pods); i++ {
			err = evictPod(ctx, r.api, r.out, &r.pods[i])
		}
		return err
	})
	if err == nil && r.whole {
		err = r.forget(ctx)
	}
	if err != nil {
		return fmt.Errorf("restore: %w. `rookery status` says how the volume is", err)
	}
	for _, t := range r.inPlace {
		fmt.Fprintf(r.out, "Claim %s/%s goes on from the kept data.\n", t.namespace, t.claim)
	}
	return nil
}

// forget deletes the kept data that volumes have now. Its peer refuses that until they have.
func (r *keptRestore) forget(ctx context.Context) error {
	if len(r.anew) > 0 {
		return nil // their data has that ID too, until its peer has heard of them
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		err := r.client.Discard(ctx, r.inPlace[0].ID)
		if err == nil {
			return nil
		}
		if pause(ctx, 500*time.Millisecond) != nil {
			return fmt.Errorf("%s has not confirmed that the volume has the data (%w)", r.inPlace[0].Peers[0], err)
		}
	}
}

// mention names what else is kept of the namespaces that get data back: an application may need it too.
func (r *keptRestore) mention(others []admin.Kept) {
	for _, k := range others {
		if slices.ContainsFunc(slices.Concat(r.anew, r.inPlace), func(t keptTarget) bool {
			return strings.HasPrefix(k.Claim, t.namespace+"/") && k.Reason == t.Reason
		}) {
			fmt.Fprintf(r.out, "This leaves out %s as of %s, which is kept as %s.\n", k.Claim, asOf(k), k.ID)
		}
	}
}

// create makes a claim, and then the PersistentVolume whose data is there already.
func (r *keptRestore) create(ctx context.Context, t keptTarget) error {
	found := volume.Found{
		Name: t.Name, Peer: t.Peers[0], Snapshot: t.Snapshot, Manifest: t.Manifest, Retain: t.Reason == lifecycle.Retained,
		Local: t.Kind == volume.KindLocal, Size: cmp.Or(t.Size, max(2*t.Bytes, 1<<30)),
	}
	renamed := t.Claim != t.namespace+"/"+t.claim
	// Who looks at changes under another name may want to go back to them afterwards.
	if t.Kind == "snapshot" || renamed && (t.Reason == lifecycle.Diverged || t.Reason == lifecycle.Replaced) {
		found.Clone, found.Retain = "pvc-"+string(uuid.NewUUID()), false
	}
	claim, err := found.Claim(t.namespace, t.claim)
	if err != nil {
		return err
	}
	if metav1.SetMetaDataAnnotation(&claim.ObjectMeta, keptAnnotation, t.Name); renamed {
		claim.Labels = nil // they are those of another claim, by which its owner finds it
	}
	core := r.api.CoreV1()
	if _, err = core.Namespaces().Get(ctx, t.namespace, metav1.GetOptions{}); apierrors.IsNotFound(err) {
		_, err = core.Namespaces().Create(ctx, &v1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: t.namespace}}, metav1.CreateOptions{})
	}
	if err != nil {
		return err
	}
	if claim, err = core.PersistentVolumeClaims(t.namespace).Create(ctx, claim, metav1.CreateOptions{}); apierrors.IsAlreadyExists(err) {
		claim, err = core.PersistentVolumeClaims(t.namespace).Get(ctx, t.claim, metav1.GetOptions{})
	}
	if err != nil {
		return err
	}
	class, err := r.api.StorageV1().StorageClasses().Get(ctx, *claim.Spec.StorageClassName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		class, err = nil, nil
	}
	if err != nil {
		return err
	}
	if _, err = core.PersistentVolumes().Create(ctx, found.Volume(claim, class), metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("%w. The data is kept still: run the command again", err)
	}
	return r.awaitBinding(ctx, t)
}

// awaitBinding returns when a new claim is bound. The binder would look at it again only after some seconds, so it is changed.
func (r *keptRestore) awaitBinding(ctx context.Context, t keptTarget) error {
	for {
		patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"rookery.io/restored-at":%q}}}`, time.Now().UTC().Format(time.RFC3339))
		claim, err := r.api.CoreV1().PersistentVolumeClaims(t.namespace).Patch(ctx, t.claim, types.MergePatchType, patch, metav1.PatchOptions{})
		if err != nil || claim.Status.Phase == v1.ClaimBound {
			return err
		}
		if err := pause(ctx, 200*time.Millisecond); err != nil {
			return fmt.Errorf("it is not bound to its volume yet: %w", err)
		}
	}
}
