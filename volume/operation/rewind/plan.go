package rewind

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// Keeper is asked what the Kubernetes API does not have.
type Keeper interface {
	Promotion(ctx context.Context, volume string) (inventory.Promotion, error)
	// Discard deletes kept data. It is refused while a volume still needs the data.
	Discard(ctx context.Context, id string) error
}

// Restorer plans the restores that a person asks for.
type Restorer struct {
	Volumes
	Keeper Keeper
}

// Kinds of data, beside those of volumes. A backup's can be planned for, but has to become kept data before a run.
const (
	KindSnapshot = "snapshot"
	KindBackup   = "backup"
)

// Plan is a restore. It can be stored as JSON.
type Plan struct {
	Items []Item `json:"items"`
	// Discard are the IDs of kept data that is not needed once the claims have it.
	Discard []string `json:"discard,omitempty"`
	// Notes say what else happens, for a person.
	Notes []string `json:"-"`
}

// Item is data with the claim that gets it. Without a volume, that claim is created.
type Item struct {
	Target
	Claim string `json:"claim"` // NAMESPACE/NAME
}

// Shown is how a message names the claim. Another one than the data's own has no alias.
func (item Item) Shown() string {
	if item.Claim == item.From.Claim {
		return item.From.Owner()
	}
	return item.Claim
}

// Claims are those that the plan creates and those whose data it replaces. Neither is nil.
func (p Plan) Claims() (created, replaced []string) {
	created, replaced = []string{}, []string{}
	for _, item := range p.Items {
		if item.Volume == "" {
			created = append(created, item.Claim)
		} else {
			replaced = append(replaced, item.Claim)
		}
	}
	return created, replaced
}

// Note adds a sentence, unless the plan has it.
func (p *Plan) Note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.Notes, text) {
		p.Notes = append(p.Notes, text)
	}
}

// Consume has kept data discarded if all of it goes into existing claims. parts is how many claims its ID has.
func (p *Plan) Consume(id string, parts int) {
	others := func(item Item) bool { return item.From.ID != id || item.Volume == "" }
	if len(slices.DeleteFunc(slices.Clone(p.Items), others)) == parts && !slices.Contains(p.Discard, id) {
		p.Discard = append(p.Discard, id)
	}
}

// IsOf tells whether data is that of a claim, given as NAME or NAMESPACE/NAME.
func IsOf(k inventory.Kept, claim string) bool {
	return k.Claim == claim || strings.HasSuffix(k.Claim, "/"+claim)
}

// PlanKept plans for the kept data with one ID. only picks the data of one claim; "": all. as is as for [Restorer.Add].
func (r Restorer) PlanKept(ctx context.Context, all []inventory.Kept, only, as string) (p Plan, _ error) {
	var owners []string
	for _, k := range all {
		owners = append(owners, k.Owner())
	}
	items := slices.DeleteFunc(slices.Clone(all), func(k inventory.Kept) bool { return only != "" && !IsOf(k, only) })
	if len(items) == 0 || len(items) > 1 && as != "" {
		return p, fmt.Errorf("the data belongs to %s: name one by --claim", strings.Join(owners, " and "))
	}
	var summary []string
	for _, k := range items {
		if as == "" && (k.Claim == "" || k.Kind == KindSnapshot) {
			return p, errors.New("the data belongs to no known claim: name a new one by --as")
		}
		item, err := r.Add(ctx, &p, k, as)
		if err != nil {
			return p, err
		} else if item.Volume != "" {
			summary = append(summary, fmt.Sprintf("Claim %s goes back to the data of %s, which is kept on %s. "+
				"Its current data is kept too.", item.Shown(), k.AsOf(), k.Peers[0]))
		}
	}
	p.Notes = append(summary, p.Notes...)
	p.Consume(items[0].ID, len(all))
	return p, nil
}

// LeftOut names the data of other claims that was set aside together with the plan's: an application may need it too.
func (p Plan) LeftOut(others []inventory.Kept) (notes []string) {
	for _, k := range others {
		near := func(item Item) bool {
			return path.Dir(k.Claim) == path.Dir(item.Claim) && k.Reason == item.From.Reason &&
				k.Since.Sub(item.From.Since).Abs() < time.Minute
		}
		same := func(item Item) bool { return k.Claim == item.From.Claim }
		if slices.ContainsFunc(p.Items, near) && !slices.ContainsFunc(p.Items, same) {
			notes = append(notes, fmt.Sprintf("This leaves out %s as of %s, which is kept as %s.", k.Owner(), k.AsOf(), k.ID))
		}
	}
	return notes
}

// Add plans for the data of one claim, or says why it cannot be restored. It changes nothing but the plan. as is a new
// claim that gets the data, as NAME or NAMESPACE/NAME; "": its own.
func (r Restorer) Add(ctx context.Context, p *Plan, data inventory.Kept, as string) (item Item, err error) {
	namespace, name := claimref.Split(data.Claim, metav1.NamespaceDefault)
	if as != "" {
		namespace, name = claimref.Split(as, namespace)
	}
	if len(validation.IsDNS1123Label(namespace))+len(validation.IsDNS1123Subdomain(name)) > 0 {
		return item, fmt.Errorf("%q is not a valid claim name: use lower case letters, digits and dashes", as)
	}
	if err := r.checkDeletion(ctx, data); err != nil {
		return item, err
	}
	if data.Kind == KindSnapshot && data.ID == "" && !slices.ContainsFunc(data.Peers, r.Alive) {
		return item, fmt.Errorf("the snapshot of claim %s is only on %s, and no such peer answers: choose another restore point",
			data.Owner(), strings.Join(data.Peers, " and "))
	}
	item = Item{Target: Target{From: data}, Claim: namespace + "/" + name}
	switch claim, unread := r.API.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{}); {
	case apierrors.IsNotFound(unread) || unread == nil && claim.Status.Phase != v1.ClaimBound && createdFor(claim, data):
		if as != "" && data.ID != "" && !item.clones() {
			p.Note("The kept data %s moves into that claim, and is then no longer a restore point.", data.ID)
		}
	case unread != nil:
		err = unread
	case waitsFor(claim, data):
	case as != "":
		err = fmt.Errorf("there is a claim %s already: choose another name", item.Shown())
	case claim.DeletionTimestamp != nil:
		err = fmt.Errorf("claim %s is being deleted, and is removed when its last pod stops: delete its pods, "+
			"and try again. Its present data is then kept, as its newest restore point", item.Shown())
	case claim.Spec.VolumeName == "":
		err = fmt.Errorf("there is a new claim %s, which has no volume yet: delete it first, or use --as", item.Shown())
	default:
		err = r.inPlace(ctx, p, &item)
	}
	if err == nil {
		p.Items = append(p.Items, item)
	}
	return item, err
}

// checkDeletion is an error if kept data is that of a volume whose deletion is not complete.
func (r Restorer) checkDeletion(ctx context.Context, data inventory.Kept) error {
	if data.ID == "" {
		return nil
	}
	switch pv, err := r.API.CoreV1().PersistentVolumes().Get(ctx, data.Name, metav1.GetOptions{}); {
	case err == nil && pv.DeletionTimestamp != nil:
		return fmt.Errorf("the deletion of volume %s waits for %s, which may have newer data: bring that back, "+
			"or `rookery peers remove` it, and try again", pv.Name, volume.Home(pv))
	case !apierrors.IsNotFound(err):
		return err
	}
	return nil
}

// inPlace completes an item whose claim has a volume.
func (r Restorer) inPlace(ctx context.Context, p *Plan, item *Item) error {
	namespace, name := claimref.Split(item.Claim, "")
	pv, err := claims.Volume(ctx, r.API, namespace, name)
	switch data := item.From; {
	case err != nil:
		return err
	case volume.Kind(pv) != volume.KindReplicated || data.Kind == volume.KindLocal:
		return fmt.Errorf("there is a claim %s, and only replicated volumes are restored in place: "+
			"scale its pods to 0 and delete it first, or use --as", item.Shown())
	case data.Bytes > volume.Size(pv) && !volume.Unlimited(pv):
		return fmt.Errorf("the data takes %s, which is more than claim %s has room for: raise its size first",
			units.BytesSize(float64(data.Bytes)), item.Shown())
	case data.Snapshot == "" && data.Kind != KindBackup:
		return fmt.Errorf("there is no snapshot yet from which claim %s could be restored: try again, "+
			"delete the claim first, or use --as", item.Shown())
	}
	group, err1 := claims.GroupOf(ctx, r.API, namespace, name)
	costs, err2 := r.Keeper.Promotion(ctx, pv.Name)
	if err := errors.Join(err1, err2, group.Busy("")); err != nil {
		return err
	}
	record := volume.RecordOf(pv, nil)
	if item.Volume, item.Epoch = pv.Name, record.Epoch().Number; record.RestoredFrom() == item.From.Name {
		p.Note("Claim %s was restored to this data before: restoring it again replaces what was written since.", item.Shown())
	}
	if item.Away = costs.Away; item.Away {
		p.Note("%s, which has claim %s, is unreachable. Its data is saved when it returns.", costs.Peer, item.Shown())
	}
	if costs.Unfenced {
		p.Note("%s", inventory.NoLease(costs.Peer))
	}
	for _, v := range group.Volumes {
		if strings.Contains(v.Claim, "/") {
			p.Note("Claim %s of another project is used together with these, and is not restored with them.", v.Shown())
		}
	}
	for _, pod := range group.Pods {
		if pod.Namespace != namespace && claimref.Uses(&pod, namespace, name) {
			p.Note("Project %s shares claim %s: what it has written there goes back too.",
				pod.Namespace, claims.Claimed{Claim: name, PV: pv}.Shown())
		}
		if err := replaceable(&pod); err != nil {
			return err
		}
		if owner := metav1.GetControllerOf(&pod); owner.Kind == "Job" {
			p.Note("Pod %s is stopped for the restore. Job %s counts it as failed, "+
				"and runs again only if its backoffLimit allows.",
				pod.Name, owner.Name)
		} else {
			p.Note("Pod %s is replaced during the restore.", claimref.Relative(&pod, namespace))
		}
	}
	return nil
}

func replaceable(pod *v1.Pod) error {
	if metav1.GetControllerOf(pod) == nil {
		return fmt.Errorf("pod %s uses the volume, and has no controller to recreate it: delete it first", pod.Name)
	}
	return nil
}
