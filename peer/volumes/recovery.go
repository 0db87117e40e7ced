package volumes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/moby/sys/mountinfo"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
	"github.com/rundigitalplatform/rookery/volume/store/pools"
)

// Recovery makes volumes of the data that this machine's disks have from an earlier installation. Only root on the
// machine reaches it.
type Recovery struct{ v *Volumes }

// Recovery is that of this peer.
func (v *Volumes) Recovery() Recovery { return Recovery{v} }

// Find implements [folder.Machine.Find].
func (r Recovery) Find(measured []string) (folder.Findings, error) {
	disks, err := r.disks()
	if err != nil {
		return folder.Findings{}, err
	}
	all := r.v.pools.Found(disks, measured)
	for i, f := range all.Data {
		all.Data[i].Bound = r.boundTo(f.Name)
	}
	all.Data = slices.DeleteFunc(all.Data, func(f folder.Found) bool { return f.Bound == "" && r.v.Copier.ClaimOf(f.Name) != "" })
	return all, nil
}

// boundTo is [folder.Found.Bound].
func (r Recovery) boundTo(name string) string {
	if pv := r.v.pools.volume(name); pv != nil {
		return cmp.Or(volume.RecordOf(pv, nil).Claim, pv.Name)
	}
	return ""
}

func (r Recovery) disks() (pools.Disks, error) {
	table, err := mountinfo.GetMounts(nil)
	if err != nil {
		return pools.Disks{}, fmt.Errorf("look at what is mounted: %w", err)
	}
	return pools.Disks{Mounts: table, Overlay: r.v.cfg.MountProgram}, nil
}

// Take implements [folder.Machine.Take]. The data first becomes kept data, as after `pools add`.
func (r Recovery) Take(ctx context.Context, q folder.TakeRequest) error {
	claim := q.Claim.Namespace + "/" + q.Claim.Name
	if bound := r.boundTo(q.Name); bound == claim {
		return nil
	} else if bound != "" {
		return fmt.Errorf("it is the volume of claim %s", bound)
	}
	disks, err := r.disks()
	if err == nil {
		err = r.v.pools.Adopt(q.Dir, disks)
	}
	if err != nil {
		return err
	}
	data, err := r.awaitKept(ctx, q.Name)
	if err == nil {
		data.Manifest, err = manifestFor(q.Claim, data)
	}
	if err != nil {
		return err
	}
	data.Claim, data.Size = claim, q.Claim.Spec.Resources.Requests.Storage().Value()
	return rewind.Volumes{API: r.v.Client}.Create(ctx, data)
}

// keptTime is how long a peer may take to note the data of a pool that it has just added.
const keptTime = time.Minute

func (r Recovery) awaitKept(ctx context.Context, name string) (none inventory.Kept, _ error) {
	ctx, cancel := context.WithTimeout(ctx, keptTime)
	defer cancel()
	for {
		all, err := r.v.Survey.Kept(ctx)
		i := slices.IndexFunc(all.Items, func(k inventory.Kept) bool {
			return k.Name == name && k.Reason == lifecycle.Orphaned && slices.Contains(k.Peers, r.v.cfg.Self)
		})
		if i >= 0 {
			return all.Items[i], nil
		}
		if !backoff.Sleep(ctx, 200*time.Millisecond) {
			return none, cmp.Or(err, fmt.Errorf("its pool is added, but `rookery volumes kept` does not list %s", name))
		}
	}
}

// manifestFor fits a planned claim to its data. That stays in its pool, which other peers need not have.
func manifestFor(claim v1.PersistentVolumeClaim, data inventory.Kept) (string, error) {
	if kind := volume.BuiltInKind(&claim); kind != "" && kind != data.Kind {
		claim.Spec.StorageClassName = &data.Kind
	}
	if data.Pool != "" && claim.Annotations[volume.PoolAnnotation] == "" {
		metav1.SetMetaDataAnnotation(&claim.ObjectMeta, volume.PreferredPoolAnnotation, data.Pool)
	}
	if size := claim.Spec.Resources.Requests.Storage(); !volume.Unlimited(&claim) && size.CmpInt64(data.Bytes) < 0 {
		return "", fmt.Errorf("it takes %s, and its size is %s: raise that", resource.NewQuantity(data.Bytes, resource.BinarySI), size)
	}
	text, err := json.Marshal(claim)
	return string(text), err
}
