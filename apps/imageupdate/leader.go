package imageupdate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/apps/prefetch"
	"github.com/rundigitalplatform/rookery/volume"
)

// retryFetch is how long an image that could not be pulled is left alone. A window may be as short as an hour.
const retryFetch = 15 * time.Minute

// leader is the work of one term.
type leader struct {
	Config
	Term
	fetched map[workload]fetch
}

// fetch is the last try to get the newer images of a workload.
type fetch struct {
	digests string
	at      time.Time
	err     error
}

// reconcile checks all images, or else those whose containers have changed, and takes what is due.
func (l *leader) reconcile(ctx context.Context, all bool) error {
	stored, unread := read(l.Store)
	if len(stored) == 0 && !all && unread == nil {
		return nil
	}
	entries := map[use]*entry{}
	for _, e := range stored {
		entries[e.use] = &e
	}
	pods, err := l.Pods()
	if err != nil {
		return err
	}
	now := observe(pods)
	if due := l.due(all, now, entries); len(due) > 0 {
		if err := l.check(ctx, due, now, entries); err != nil {
			return err
		}
	}
	byWorkload := map[workload][]*entry{}
	for u, e := range entries {
		if now[u] == nil {
			e.Running = nil // so that the next pod is checked
		}
		if now[u] == nil || l.Every == 0 {
			e.Newer, e.Failure = "", ""
		}
		if e.worthKeeping() || e.Failure != "" {
			byWorkload[u.workload] = append(byWorkload[u.workload], e)
		}
	}
	maps.DeleteFunc(l.fetched, func(w workload, _ fetch) bool { return byWorkload[w] == nil })
	failures := []error{unread}
	for w, own := range byWorkload {
		if err := l.tend(ctx, w, own, now, entries); err != nil && !apierrors.IsConflict(err) {
			failures = append(failures, fmt.Errorf("%s: %w", w, err))
		}
	}
	return errors.Join(append(failures, write(ctx, l.Store, entries))...)
}

func (l *leader) due(all bool, now map[use]*running, entries map[use]*entry) (due []use) {
	for u, r := range now {
		if e := entries[u]; len(r.ids) > 0 && (all || e != nil && !slices.Equal(e.Running, r.ids)) {
			due = append(due, u)
		}
	}
	return due
}

// tend decides about the images of one workload. All that are due go into one update.
func (l *leader) tend(ctx context.Context, w workload, own []*entry, now map[use]*running, entries map[use]*entry) error {
	clients, err := l.Clients()
	if err != nil {
		return err
	}
	o, err := get(ctx, clients.Typed, w)
	if err != nil {
		return err
	}
	var wanted []*entry
	due := false
	for _, e := range own {
		if o == nil || !o.names(e.Ref) || e.UID != "" && e.UID != o.UID {
			*e = entry{use: e.use, Running: e.Running, Current: e.Current, Newer: e.Newer} // its past is another's
			if o != nil && !o.names(e.Ref) && e.Newer != "" && o.asks() {
				e.Waits = "its pod template does not name that image: a webhook sets it, or an update is under way"
			}
			continue
		}
		e.UID = o.UID
		if next := e.decide(o, now[e.use], time.Now()); next != nothing {
			wanted, due = append(wanted, e), next == take
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	if err := l.fetch(ctx, clients, o, wanted, now[wanted[0].use].pod); err != nil {
		for _, e := range wanted {
			e.Waits, e.Stuck = err.Error(), true
		}
		return ctx.Err()
	}
	if wanted = l.dropUnchanged(ctx, wanted); len(wanted) == 0 || !due {
		return nil
	}
	waits, err := l.obstacle(ctx, clients, o, wanted[0].workload)
	if err != nil {
		return err
	}
	stuck := false
	if waits == "" {
		for _, e := range wanted {
			e.prepare(o, now[e.use])
		}
		if err := write(ctx, l.Store, entries); err != nil {
			return err
		}
		if err = l.update(ctx, clients, o, wanted); err == nil || apierrors.IsConflict(err) {
			return err
		}
		waits, stuck = "the update is refused: "+err.Error(), true
	}
	for _, e := range wanted {
		e.Waits, e.Stuck = waits, stuck
	}
	return nil
}

// dropUnchanged forgets the newer images that have turned out to be those that run, and returns the other entries.
func (l *leader) dropUnchanged(ctx context.Context, fetched []*entry) []*entry {
	return slices.DeleteFunc(fetched, func(e *entry) bool {
		name := pinned(e.Ref, e.Newer)
		known := catalog(l.Site.Survey(ctx, "", facts.Question{Images: include(slices.Clone(e.Running), name)}))
		if len(e.Running) > 0 && known.unchanged(e.Running, name) {
			e.Newer, e.Waits = "", ""
		}
		return e.Newer == ""
	})
}

// obstacle says what keeps a workload from the newer images that are fetched; empty if nothing does.
func (l *leader) obstacle(ctx context.Context, clients Clients, o *object, w workload) (waits string, err error) {
	peers := l.Site.Survey(ctx, "", facts.Question{})
	if slices.ContainsFunc(peers, func(p facts.Peer) bool { return p.Version != peers[0].Version }) {
		return "the peers have different versions of Rookery", nil // an older leader would go by the tag
	}
	if when, _, _ := parsePolicy(o.Annotations[Annotation]); !when.Open(time.Now()) { // decide has parsed it
		return "the window has ended during the download", nil
	}
	if waits, err = heldBySource(ctx, clients, o); waits == "" && err == nil {
		waits, err = l.heldByVolume(ctx, clients, w)
	}
	return waits, err
}

// heldByVolume names the restore or the move of a claim that a pod of the workload uses; empty if there is none.
func (l *leader) heldByVolume(ctx context.Context, clients Clients, w workload) (string, error) {
	pods, err := l.Pods()
	if err != nil {
		return "", err
	}
	var claims []string
	for _, pod := range pods {
		if workloadOf(pod) == w {
			claims = append(claims, claimref.All(pod, "")...)
		}
	}
	volumes, err := clients.Typed.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", fmt.Errorf("list PersistentVolumes: %w", err)
	}
	for _, pv := range volumes.Items {
		ref := pv.Spec.ClaimRef
		if busy := volume.Busy(&pv, ""); busy != nil && ref != nil && slices.Contains(claims, ref.Namespace+"/"+ref.Name) {
			return busy.Error(), nil
		}
	}
	return "", nil
}

// fetch has the peers get the newer images by their digests, which moves no tag.
func (l *leader) fetch(ctx context.Context, clients Clients, o *object, wanted []*entry, pod *corev1.Pod) error {
	coming, digests := prefetch.Pod{Namespace: o.Namespace, Spec: o.template.Spec}, pins{}
	coming.Spec.InitContainers, coming.Spec.Containers, coming.Spec.Volumes = nil, nil, nil
	for _, e := range wanted {
		digests[e.Ref] = e.Newer
		coming.Spec.Containers = append(coming.Spec.Containers, corev1.Container{Image: pinned(e.Ref, e.Newer)})
	}
	w := wanted[0].workload
	if last := l.fetched[w]; last.digests == digests.String() && (last.err == nil || time.Since(last.at) < retryFetch) {
		return last.err
	}
	nodes, err := prepare(ctx, clients, &coming, pod)
	if err != nil {
		return err
	}
	err = prefetch.Images(ctx, l.Site, nodes, facts.Keep{For: w.String(), Revision: digests.String()}, []prefetch.Pod{coming})
	l.fetched[w] = fetch{digests.String(), time.Now(), err}
	return err
}

func (l *leader) update(ctx context.Context, clients Clients, o *object, wanted []*entry) error {
	all, w := pinsOf(o.template.Annotations), wanted[0].workload
	maps.DeleteFunc(all, func(ref, _ string) bool { return !o.names(ref) })
	for _, e := range wanted {
		all[e.Ref] = e.Newer
	}
	if err := setPins(ctx, clients.Typed, w, o, all); err != nil {
		return err
	}
	for _, e := range wanted {
		e.took(e.Newer)
		e.Waits = rollingOut
		l.Log.Info("a workload is updated to a newer image",
			"workload", w.String(), "image", e.Ref, "from", e.Current, "to", e.Newer)
	}
	return nil
}
