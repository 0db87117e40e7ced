package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/control/rollout/reload"
)

const (
	// baselinesName is the Secret in kube-system that has each workload's [reload.Baseline], by its UID. On the workload
	// itself it would show hashes of Secrets to viewers, and `rollout undo` would bring an old one back.
	baselinesName = "rookery-reload"
	// applyPatience is how long a restart waits at most for a Source that is being applied.
	applyPatience = 5 * time.Minute
)

func reloads(obj any) bool {
	w, is := templated(obj)
	return is && w.GetDeletionTimestamp() == nil && reload.Annotated(w.GetAnnotations(), w.Template)
}

// reloader restarts the workloads whose ConfigMaps or Secrets have changed, as Reloader's annotations ask.
type reloader struct {
	*env
	writer    kubernetes.Interface
	timer     *time.Timer
	informers []cache.SharedIndexInformer
	objects   *summaries
	data      *checkpointAccess
	// stored is the Secret baselinesName as it was last read or written; nil: it has to be read.
	stored *corev1.Secret
	// noticed is when a change was first seen that has not restarted its workload yet.
	noticed map[types.UID]time.Time
	told    map[types.UID]string // what is wrong with a workload's annotations
	// restarted has the revision at which each workload's template last changed, where this leader has seen that.
	restarted sync.Map
}

func runReloader(ctx context.Context, e *env) error {
	client, err := e.adminClient()
	if err != nil {
		return err
	}
	w := newWaker()
	r := &reloader{
		env: e, writer: client, data: newCheckpointAccess(e), timer: time.AfterFunc(time.Hour, w.wake),
		informers: []cache.SharedIndexInformer{deploymentsOf(e), statefulSetsOf(e), daemonSetsOf(e)},
		objects:   &summaries{client: client, waker: w, watches: map[watched]*summaryWatch{}},
		noticed:   map[types.UID]time.Time{}, told: map[types.UID]string{},
	}
	defer r.timer.Stop()
	ctx, cancel := context.WithCancel(ctx)
	defer func() { cancel(); r.objects.running.Wait() }()
	for _, informer := range r.informers {
		if _, err := informer.AddEventHandler(r.handler(w)); err != nil {
			return fmt.Errorf("watch workloads: %w", err)
		}
	}
	if err := e.synced(ctx, r.informers...); err != nil {
		return err
	}
	e.loop(ctx, w, nil, rareTick, r.reconcile)
	return nil
}

func (r *reloader) handler(w waker) cache.ResourceEventHandler {
	return cache.ResourceEventHandlerFuncs{
		AddFunc: func(any) { w.wake() }, DeleteFunc: func(any) { w.wake() },
		UpdateFunc: func(old, obj any) {
			was, _ := templated(old)
			now, _ := templated(obj)
			if reloads(obj) && !equality.Semantic.DeepEqual(was.Template, now.Template) {
				r.restarted.Store(now.GetUID(), reload.Revision(now.GetResourceVersion()))
			} else if was.GetUID() == now.GetUID() && maps.Equal(was.GetAnnotations(), now.GetAnnotations()) &&
				was.GetGeneration() == now.GetGeneration() {
				return
			}
			w.wake()
		},
	}
}

func (r *reloader) reconcile(ctx context.Context) error {
	if err := r.readBaselines(ctx); err != nil {
		return err
	}
	baselines, left := map[string][]byte{}, r.leftToReloader()
	var errs []error
	for _, informer := range r.informers {
		for _, obj := range informer.GetStore().List() {
			if w, _ := templated(obj); reloads(obj) && !left[all] && !left[w.GetNamespace()] {
				next, err := r.look(ctx, w)
				if baselines[string(w.GetUID())] = next; err != nil && !stale(err) {
					errs = append(errs, fmt.Errorf("reload %s: %w", w, err))
				}
			}
		}
	}
	r.objects.sweep()
	r.forget(func(uid types.UID) bool { return baselines[string(uid)] == nil })
	if len(r.noticed) > 0 {
		r.timer.Reset(time.Second)
	}
	return errors.Join(append(errs, r.writeBaselines(ctx, baselines))...)
}

func (r *reloader) forget(gone func(types.UID) bool) {
	maps.DeleteFunc(r.noticed, func(uid types.UID, _ time.Time) bool { return gone(uid) })
	maps.DeleteFunc(r.told, func(uid types.UID, _ string) bool { return gone(uid) })
	for uid := range r.restarted.Range {
		if gone(uid.(types.UID)) {
			r.restarted.Delete(uid)
		}
	}
}

// leftToReloader are the namespaces that the real Reloader watches.
func (r *reloader) leftToReloader() map[string]bool {
	left := map[string]bool{}
	for _, obj := range r.informers[0].GetStore().List() {
		d := obj.(*appsv1.Deployment)
		switch is, namespaced := reload.IsReloader(&d.Spec.Template.Spec); {
		case !is || ptr.Deref(d.Spec.Replicas, 1) == 0:
		case namespaced:
			left[d.Namespace] = true
		default:
			left[all] = true
		}
	}
	return left
}

// look restarts a workload if that is due, and returns its baseline, also with an error.
func (r *reloader) look(ctx context.Context, w workload) ([]byte, error) {
	uid, stored := w.GetUID(), r.stored.Data[string(w.GetUID())]
	rules, wrong := reload.Parse(w.GetAnnotations(), w.Template)
	if wrong != nil && r.told[uid] != wrong.Error() {
		r.told[uid] = wrong.Error()
		w.tell(ctx, r.writer, r.logger, corev1.EventTypeWarning, "ReloadNotPossible", "%v", wrong)
	}
	var objects []reload.Object
	for _, kind := range []string{reload.ConfigMap, reload.Secret} {
		if !rules.Need(kind) {
			continue
		}
		some, err := r.objects.list(ctx, watched{w.GetNamespace(), kind})
		if err != nil {
			return stored, err
		}
		objects = append(objects, some...)
	}
	var was reload.Baseline
	if len(stored) > 0 && json.Unmarshal(stored, &was) != nil {
		r.logger.Warn("baseline cannot be read, taking a new one", "workload", w.String())
	}
	revision, _ := r.restarted.LoadOrStore(uid, int64(0))
	next, changed := reload.Decide(rules, objects, was, revision.(int64))
	if len(changed) == 0 {
		delete(r.noticed, uid)
	} else if done, err := r.restartIfDue(ctx, w, rules.Delay, reload.Stamp(objects, changed), changed); err != nil {
		return stored, err
	} else if done {
		next, _ = reload.Decide(rules, objects, nil, 0)
	}
	return json.Marshal(next)
}

func (r *reloader) restartIfDue(ctx context.Context, w workload, delay time.Duration, stamp string, changed []string) (
	bool, error) {
	if held, err := r.data.holds(ctx, w); held || err != nil { // its pods are yet to start, and get the new data
		delete(r.noticed, w.GetUID())
		return held, err
	}
	if r.noticed[w.GetUID()].IsZero() {
		r.noticed[w.GetUID()] = time.Now()
	}
	waited := time.Since(r.noticed[w.GetUID()])
	if waited < delay {
		return false, nil
	}
	if waited < delay+applyPatience {
		if busy, err := r.sourceApplies(ctx, w.GetNamespace()); busy || err != nil { // it may be about to change the template too
			return false, err
		}
	}
	patch := fmt.Appendf(nil, `{"metadata":{"resourceVersion":%q},"spec":{"template":{"metadata":{"annotations":{%q:%q}}}}}`,
		w.GetResourceVersion(), reload.Annotation, stamp)
	if err := w.patch(ctx, r.writer, types.MergePatchType, patch, reload.Manager); err != nil {
		return false, err
	}
	delete(r.noticed, w.GetUID())
	w.tell(ctx, r.writer, r.logger, corev1.EventTypeNormal, "Reloaded", "Restarting the pods after a change of %.500s",
		strings.Join(changed, ", "))
	return true, nil
}

func (r *reloader) readBaselines(ctx context.Context) error {
	if r.stored != nil {
		return nil
	}
	stored, err := r.writer.CoreV1().Secrets(metav1.NamespaceSystem).Get(ctx, baselinesName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		stored, err = &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: baselinesName}}, nil
	}
	if err != nil {
		return fmt.Errorf("read Secret %s: %w", baselinesName, err)
	}
	r.stored = stored
	return nil
}

func (r *reloader) writeBaselines(ctx context.Context, baselines map[string][]byte) (err error) {
	if maps.EqualFunc(baselines, r.stored.Data, slices.Equal) {
		return nil
	}
	secrets, secret := r.writer.CoreV1().Secrets(metav1.NamespaceSystem), r.stored
	if secret.Data = baselines; secret.ResourceVersion == "" {
		r.stored, err = secrets.Create(ctx, secret, metav1.CreateOptions{})
	} else {
		r.stored, err = secrets.Update(ctx, secret, metav1.UpdateOptions{})
	}
	if err != nil {
		r.stored = nil
		return fmt.Errorf("write Secret %s: %w", baselinesName, err)
	}
	return nil
}
