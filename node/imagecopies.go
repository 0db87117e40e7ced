package node

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	batchlisters "k8s.io/client-go/listers/batch/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/node/images/ahead"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/volume"
)

// imageCopies is the copier of images with what it reads of the API.
type imageCopies struct {
	*ahead.Copier
	nodes    corelisters.NodeLister
	claims   corelisters.PersistentVolumeClaimLister
	volumes  corelisters.PersistentVolumeLister
	cronJobs batchlisters.CronJobLister
	handlers follow.Handlers
}

// newImageCopies needs a.images.
func (a *Agent) newImageCopies() imageCopies {
	core, cronJobs := a.cfg.Informers.Core().V1(), a.cfg.Informers.Batch().V1().CronJobs()
	cfg := ahead.Config{Name: a.cfg.Name, Site: a.site, Images: a.images, Reread: a.images.Reread, Logger: a.log}
	if !a.cfg.Images.NoCopies {
		cfg.Copy = a.copyImage
	}
	c := imageCopies{
		Copier: ahead.New(cfg), nodes: core.Nodes().Lister(), claims: core.PersistentVolumeClaims().Lister(),
		volumes: core.PersistentVolumes().Lister(), cronJobs: cronJobs.Lister(),
	}
	changed := follow.Each(func(any) { c.Changed() })
	pods := cache.ResourceEventHandlerFuncs{
		AddFunc: func(any) { c.Changed() }, UpdateFunc: func(_, _ any) { c.Changed() },
		DeleteFunc: func(obj any) {
			if pod, ok := follow.Last(obj).(*v1.Pod); ok {
				c.Deleted(pod)
			}
		},
	}
	c.handlers = follow.Handlers{
		a.api.informer: pods, cronJobs.Informer(): changed, core.PersistentVolumeClaims().Informer(): changed,
		core.Nodes().Informer(): onChange(c.Changed, func(n *v1.Node) any { return []any{n.Labels, n.Spec, ahead.Ready(n)} }),
		core.PersistentVolumes().Informer(): onChange(c.Changed, func(pv *v1.PersistentVolume) any {
			return []any{pv.Spec.NodeAffinity, volume.Home(pv), volume.Copies(pv)}
		}),
	}
	return c
}

// onChange is a handler that calls changed when an object comes or goes, or that part of it changes.
func onChange[T any](changed func(), part func(T) any) cache.ResourceEventHandler {
	return cache.ResourceEventHandlerFuncs{
		AddFunc: func(any) { changed() }, DeleteFunc: func(any) { changed() },
		UpdateFunc: func(old, now any) {
			if !reflect.DeepEqual(part(old.(T)), part(now.(T))) {
				changed()
			}
		},
	}
}

// keepImages copies and collects images until ctx ends. Nothing is collected before it is known what has to be kept.
func (a *Agent) keepImages(ctx context.Context) {
	stop, err := follow.Watch(ctx, a.log, a.copies.handlers)
	defer stop()
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		a.log.Error("images are not copied ahead", "err", err)
	}
	a.spawn(func() { a.images.Run(ctx) })
	a.copies.Run(ctx)
}

func (a *Agent) site() ahead.Site {
	nodes, err1 := a.copies.nodes.List(everything())
	pods, err2 := a.api.pods.List(everything())
	cronJobs, err3 := a.copies.cronJobs.List(everything())
	if err := errors.Join(err1, err2, err3); err != nil {
		a.log.Error("list what images are needed for", "err", err) // a lister cannot fail but by a programming error
	}
	return ahead.Site{Nodes: nodes, Pods: pods, CronJobs: cronJobs, Volumes: a.copies.volumesOf}
}

func (c imageCopies) volumesOf(pod *v1.Pod) (out []*v1.PersistentVolume) {
	for i := range pod.Spec.Volumes {
		namespace, name := claimref.Split(claimref.Named(&pod.Spec.Volumes[i]), pod.Namespace)
		claim, err := c.claims.PersistentVolumeClaims(namespace).Get(name)
		if err != nil {
			continue // none, or not there yet
		}
		if pv, err := c.volumes.Get(claim.Spec.VolumeName); err == nil {
			out = append(out, pv)
		}
	}
	return out
}

func (a *Agent) useOf(pod *v1.Pod, ref string) images.Use {
	return images.Use{Ref: ref, Workload: ahead.Workload(pod, func(name string) bool {
		_, err := a.copies.cronJobs.CronJobs(pod.Namespace).Get(name)
		return err == nil
	})}
}

// copyImage copies with the logins of the workload's pods, so that the copy is for whom the original is.
func (a *Agent) copyImage(ctx context.Context, need ahead.Need) error {
	if slices.Contains(a.pressure.Conditions(), v1.NodeDiskPressure) {
		return images.ErrNoRoom
	}
	namespace, _, _ := strings.Cut(need.Workload, "/")
	var pullSecrets []v1.Secret
	for _, name := range need.Secrets {
		if name == "" {
			continue
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		secret, err := a.cfg.PullSecrets.Secrets(namespace).Get(call, name, metav1.GetOptions{})
		cancel()
		if err == nil {
			pullSecrets = append(pullSecrets, *secret)
		} else if !apierrors.IsNotFound(err) { // a pod goes on without it, too
			return fmt.Errorf("read the imagePullSecret %s: %w", name, err)
		}
	}
	logins, err := loginsFor(need.Ref, pullSecrets)
	if err != nil {
		a.log.Debug("an image pull secret cannot be read", "workload", need.Workload, "err", err) // the pod has an event
	}
	return a.images.Copy(ctx, need.Use, logins, need.Registry)
}

// mountedImage is [images.Config.Mounted].
func (a *Agent) mountedImage(uid, ref string) string {
	if w := a.worker(types.UID(uid)); w != nil {
		return w.snapshot().ran[ref]
	}
	return ""
}

// evictAt is [images.Config.EvictAt]. Images and volumes are taken to be on one disk.
func (a *Agent) evictAt(total int64) (free int64) {
	for _, t := range a.pressure.thresholds {
		if t.Signal == eviction.ImageFSAvailable || t.Signal == eviction.NodeFSAvailable {
			free = max(free, t.Value.Of(total)+t.Reclaim.Of(total))
		}
	}
	return free
}

// LacksImage is empty if this peer could start the pod, which runs elsewhere, without any registry. Else it is an image
// of the pod and why it is not here: "nginx:1: there is no room on the disk". It answers from memory.
func (a *Agent) LacksImage(pod *v1.Pod) string {
	for _, image := range ahead.Images(pod) {
		use := a.useOf(pod, image.Ref)
		if _, here := a.images.Here(use, image.Always(), ahead.Secrets(pod)); !here {
			return image.Ref + ": " + a.copies.Why(use)
		}
	}
	return ""
}

// ImageUse is an image of a workload on this peer.
type ImageUse struct {
	images.Use
	ID  string // of the local image; empty if that should be here and is not
	Why string // it is not
	// Next: a pod would start with it here, and it is not known to be what the workload last ran.
	Next bool
}

// Images are those on this peer, and what workloads have to do with them. It asks the engine.
func (a *Agent) Images(ctx context.Context) (all []runtime.Image, uses []ImageUse) {
	a.images.Reread(ctx)
	for _, need := range a.copies.Needs() {
		if image, here := a.images.Here(need.Use, need.Always, need.Secrets); here {
			last, ran := a.images.Here(need.Use, true, need.Secrets) // whatever has the tag now
			uses = append(uses, ImageUse{Use: need.Use, ID: image.ID, Next: last.ID != image.ID})
			if ran && last.ID != image.ID {
				uses = append(uses, ImageUse{Use: need.Use, ID: last.ID})
			}
		} else if slices.Contains(need.Peers, a.cfg.Name) {
			uses = append(uses, ImageUse{Use: need.Use, Why: a.copies.Why(need.Use)})
		}
	}
	return a.images.List(), uses
}
