// Package fill gives the claims of a project's relative bind mounts, such as ./data, their first files. It only reads
// their sources. apps/compose/deploy calls [Claims] before a translation, [Filler.Prepare] before it changes anything, and
// [Filler.Run] when the claims exist.
//
// The state is in the cluster: a volume that has never had files says so (volume.AwaitsImport), and no pod gets it.
// Only such a volume is filled, so Run can be interrupted and repeated. A single file also follows later edits, as long
// as no service has changed it.
package fill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"

	"github.com/docker/go-units"
	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation/transfer"
)

// Filler fills the claims of a plan. API and Peers are required.
type Filler struct {
	API   kubernetes.Interface
	Peers transfer.Peers // a client of /rookery/v1
	// Directory is the project's. Down: the project has no workloads.
	Directory string
	Down      bool
	// Unpacked: the sources are unpacked anew for each run, so their owners and times mean nothing.
	Unpacked bool
	// Files, if not nil, is this machine's file system from its root. A source is opened there, and copied through that
	// descriptor if it is an [*os.File].
	Files fs.FS
	// Room returns the bytes that a peer has free, by the kind of volume, as far as it says. nil: it is not checked.
	Room func(ctx context.Context, peer string) (map[string]int64, error)
	// Tell gets what a person should know of a copy: that it takes long, or may be torn. It is called concurrently.
	Tell func(compose.Finding)
}

// Claims returns the claims of a namespace, for [compose.Site].
func Claims(ctx context.Context, api kubernetes.Interface, namespace string) (
	map[string]*v1.PersistentVolumeClaim, error) {
	list, err := api.CoreV1().PersistentVolumeClaims(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the claims of namespace %s: %w", namespace, err)
	}
	claims := map[string]*v1.PersistentVolumeClaim{}
	for i := range list.Items {
		claims[list.Items[i].Name] = &list.Items[i]
	}
	return claims, nil
}

const (
	// atOnce is how many claims are looked at or filled at a time: most of the time of a small one is waiting.
	atOnce = 4
	// large is the number of bytes from which on a copy takes long enough to be announced.
	large = 50 << 20
)

// Run fills the claims of plan.Fills that have never had files, and returns when they have. The claims must exist.
func (f Filler) Run(ctx context.Context, plan *compose.Plan) error {
	var group errgroup.Group
	group.SetLimit(atOnce)
	errs := make([]error, len(plan.Fills))
	for i, fill := range plan.Fills {
		group.Go(func() error {
			if err := f.fill(ctx, plan, fill); err != nil {
				errs[i] = fmt.Errorf("copy %s into claim %s: %w", fill.Source, fill.Claim, err)
			}
			return errs[i]
		})
	}
	if group.Wait() == nil {
		return nil
	}
	return fmt.Errorf("%w\nNo service has got a part of these files, and the next `up` copies them again. "+
		"To leave a directory on this machine's disk instead, write its absolute path", errors.Join(errs...))
}

func (f Filler) fill(ctx context.Context, plan *compose.Plan, fill compose.Fill) error {
	claim, err := f.API.CoreV1().PersistentVolumeClaims(plan.Namespace).Get(ctx, fill.Claim, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if claim.DeletionTimestamp != nil {
		return errors.New("the claim is being deleted: stop the pods that use it with `rookery compose down`")
	}
	if fill.Edit != nil {
		return f.sendEdit(ctx, claim, fill.Edit)
	}
	switch awaits, err := f.Awaits(ctx, claim); {
	case err == nil && !awaits && fill.Live && claim.Spec.VolumeName == "": // as of a snapshot: its folder comes before its pod
		return transfer.Transfer{API: f.API, Peers: f.Peers}.Provision(ctx, claim.Namespace, claim.Name)
	case err != nil || !awaits:
		return err
	case fill.Unnamed:
		return unnamed(plan, fill)
	}
	before, err := f.look(fill.Source)
	if err != nil {
		return err
	}
	peer, err := f.peerFor(ctx, plan, fill.Claim)
	if err != nil {
		return err
	}
	// Before the files: a fingerprint without them is written again, and files without one would never be compared.
	if err := f.recordSource(ctx, claim, fill, before); err != nil {
		return err
	}
	if before.partial || before.bytes >= large {
		f.tell(compose.Note, fill, "copying %s (%s) into the volume %s on %s", fill.Source, before.size(), fill.Claim, peer)
	}
	if err := f.send(ctx, claim, fill, peer); err != nil {
		if f.filled(ctx, claim) {
			return nil
		}
		return err
	}
	if after, err := f.look(fill.Source); !fill.Live && (err != nil || after.fingerprint != before.fingerprint) {
		f.tell(compose.Warning, fill, "%s has changed during the copy. If a database was running on it, "+
			"stop that and copy it again: %s", fill.Source, again(claim))
	}
	return nil
}

func unnamed(plan *compose.Plan, fill compose.Fill) error {
	return fmt.Errorf("the empty claim %s asks for a copy of %q, which the files do not mount: delete it with "+
		"`rookery -n %s delete pvc %[1]s`", fill.Claim, fill.Source, plan.Namespace)
}

// filled tells whether a claim has got its files after all: from another `up`, or with an answer that was lost.
func (f Filler) filled(ctx context.Context, claim *v1.PersistentVolumeClaim) bool {
	now, err := f.API.CoreV1().PersistentVolumeClaims(claim.Namespace).Get(ctx, claim.Name, metav1.GetOptions{})
	if err != nil || now.UID != claim.UID || now.Spec.VolumeName == "" {
		return false
	}
	pv, err := f.API.CoreV1().PersistentVolumes().Get(ctx, now.Spec.VolumeName, metav1.GetOptions{})
	return err == nil && pv.Annotations[volume.MadeAnnotation] != ""
}

// send imports the source into the claim's volume on a peer.
func (f Filler) send(ctx context.Context, claim *v1.PersistentVolumeClaim, fill compose.Fill, peer string) error {
	files, in := io.Pipe()
	written := make(chan struct{})
	go func() {
		defer close(written)
		if f.Unpacked {
			in.CloseWithError(packUnpacked(ctx, in, fill.Source))
		} else {
			in.CloseWithError(f.packOpened(ctx, in, fill))
		}
	}()
	_, err := transfer.Transfer{API: f.API, Peers: f.Peers}.Import(ctx, files, claim.Namespace, claim.Name, peer)
	files.Close()
	<-written
	return err
}

// packOpened is [packOwned] of a source that a container may have replaced by a link since it was planned.
func (f Filler) packOpened(ctx context.Context, w io.Writer, fill compose.Fill) error {
	if f.Files == nil || fill.Source == "" {
		return packOwned(ctx, w, fill)
	}
	source, err := f.Files.Open(path.Join(".", fill.Source))
	if errors.Is(err, fs.ErrNotExist) && missing(fill.Source) == nil {
		fill.Source = "" // which stays missing
		return packOwned(ctx, w, fill)
	} else if err != nil {
		return err
	}
	defer source.Close()
	if file, is := source.(*os.File); is {
		fill.Source = fmt.Sprint("/proc/self/fd/", file.Fd())
	}
	return packOwned(ctx, w, fill)
}

// recordSource records what a claim is about to be filled with.
func (f Filler) recordSource(ctx context.Context, claim *v1.PersistentVolumeClaim, fill compose.Fill, s summary) error {
	if !fill.Follows {
		return f.record(ctx, claim, s.fingerprint)
	}
	_, sent, err := f.readSource(fill, claim)
	if err != nil {
		return err
	}
	return f.record(ctx, claim, sent.String())
}

// record writes the fingerprint of its source into a claim, and which project's directory has that.
func (f Filler) record(ctx context.Context, claim *v1.PersistentVolumeClaim, fingerprint string) error {
	annotations := map[string]string{compose.FilledAnnotation: fingerprint}
	if id := identify(f.Directory); id != "" {
		annotations[compose.DirectoryAnnotation] = id
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": annotations}})
	if err != nil {
		return err
	}
	claims := f.API.CoreV1().PersistentVolumeClaims(claim.Namespace)
	_, err = claims.Patch(ctx, claim.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

func (f Filler) tell(severity compose.Severity, fill compose.Fill, format string, args ...any) {
	if f.Tell != nil {
		f.Tell(compose.Finding{Severity: severity, Path: fill.Path, Message: fmt.Sprintf(format, args...)})
	}
}

// again says how a claim is filled anew.
func again(claim *v1.PersistentVolumeClaim) string {
	return fmt.Sprintf("`rookery compose down`, `rookery -n %s delete pvc %s` (its data is kept for a day), and `up`",
		claim.Namespace, claim.Name)
}

func (s summary) size() string {
	if s.partial {
		return "more than " + units.BytesSize(float64(s.bytes))
	}
	return units.BytesSize(float64(s.bytes))
}
