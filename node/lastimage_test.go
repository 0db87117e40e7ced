package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/stall"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// alone is a site without other peers, whose daemon hears this of the registry; nil: that the tag has moved.
type alone struct{ registry error }

func (a alone) Resolve(context.Context, string, *runtime.RegistryAuth) (string, error) {
	return "reg.test/team/app@sha256:" + strings.Repeat("f", 64), a.registry
}

func (alone) Take(context.Context, images.Wanted, func(io.Reader) error) (images.Offer, error) {
	return images.Offer{}, runtime.ErrNotFound
}

func (alone) Turn(context.Context, string) (bool, func()) { return true, func() {} }

func TestPullsEndForLackOfProgress(t *testing.T) {
	type pod struct {
		revision    string
		pull, waits time.Duration // how long the engine's pull takes, and the pod
		progress    bool
		event       string
	}
	const pulled, last = "Successfully pulled", "last ran is used"
	for name, tt := range map[string]struct {
		daemon error
		pods   []pod
	}{
		"a slow uplink":            {nil, []pod{{"1", 40 * time.Minute, 40 * time.Minute, true, pulled}}},
		"a stall":                  {nil, []pod{{"2", time.Hour, 30 * time.Minute, false, "registry reg.test does not answer: the pull made no progress"}}},
		"a rate limit":             {nil, []pod{{"1", 130 * time.Second, 10 * time.Second, false, last}}},
		"a proxy for Podman alone": {runtime.ErrUnreachable, []pod{{"1", 0, 0, true, last}, {"2", 0, 0, true, pulled}, {"2", 0, 0, true, pulled}}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				replica := func(name, revision string) {
					owner := fmt.Sprintf("metadata: {ownerReferences: [{kind: ReplicaSet, name: app, uid: %q, controller: true}], ", revision)
					w.create(strings.Replace(app(name, "Always"), "metadata: {", owner, 1))
				}
				replica("first", "1")
				w.sleep(20 * time.Second)
				w.stop()
				w.sources = alone{tt.daemon}
				w.start()
				for i, p := range tt.pods {
					w.mu.Lock()
					w.pull = func(ctx context.Context, _ string, _ *runtime.RegistryAuth) error {
						for end := time.Now().Add(p.pull); time.Now().Before(end) && backoff.Sleep(ctx, time.Second); {
							if p.progress {
								stall.Progress(ctx)
							}
						}
						return ctx.Err()
					}
					w.mu.Unlock()
					name := fmt.Sprint("p", i)
					replica(name, p.revision)
					w.sleep(p.waits + 20*time.Second)
					if got := strings.Join(w.events(name), "\n"); !strings.Contains(got, p.event) {
						t.Errorf("pod %d has no event %q:\n%s", i, p.event, got)
					}
				}
			})
		})
	}
}

func TestAFailoverStartsNoOlderImage(t *testing.T) {
	const ref = "reg.test/team/app:1"
	built := func(day int, names ...string) runtime.Image {
		return runtime.Image{ID: fmt.Sprintf("sha256:%064d", day), Names: names, Created: time.Unix(int64(day)*86400, 0)}
	}
	// The workload ran the image of day 5 on another peer, in revision 1.
	for name, tt := range map[string]struct {
		tag, retag int // what has the tag here before that, and after
		copied     bool
		kind       string
		revision   string
		want       int // 0: the pod waits
	}{
		"the copy is here":       {tag: 3, copied: true, revision: "1", want: 5},
		"a restart lands here":   {tag: 3, copied: true, revision: "2", want: 5},
		"no copy":                {tag: 3, revision: "1"},
		"no copy, and a restart": {tag: 3, revision: "2", want: 3},
		"the tag is newer":       {tag: 7, copied: true, revision: "1", want: 7},
		"a Job":                  {kind: "Job", tag: 3, copied: true, revision: "1", want: 5},
		"a Job, no copy":         {kind: "Job", tag: 3, revision: "1"},
		"a DaemonSet":            {kind: "DaemonSet", tag: 3, copied: true, revision: "1", want: 5},
		"a DaemonSet, no copy":   {kind: "DaemonSet", tag: 3, revision: "1", want: 3},
		"a pod":                  {kind: "Pod", tag: 3, copied: true, want: 5},
		"a pod, no copy":         {kind: "Pod", tag: 3, want: 3},
		"a person goes back":     {tag: 3, retag: 2, copied: true, revision: "1", want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.sleep(10 * time.Second)
				w.mu.Lock()
				w.pull = func(context.Context, string, *runtime.RegistryAuth) error { return runtime.ErrUnreachable }
				w.mu.Unlock()
				if w.machine.AddImage(built(tt.tag, ref)); tt.copied {
					w.machine.AddImage(built(5))
				}
				kind, ran := cmp.Or(tt.kind, "ReplicaSet"), images.Run{Image: built(5).ID, Revision: "1"}
				owner := fmt.Sprintf("metadata: {ownerReferences: [{kind: %s, name: p, uid: %q, controller: true}], ", kind, tt.revision)
				if kind == "Pod" {
					owner, ran.Revision = "metadata: {", ""
				}
				use := images.Use{Workload: "default/" + strings.ToLower(kind) + "/p", Ref: ref}
				w.agent.images.Reread(w.t.Context())
				w.agent.images.NoteRuns(map[images.Use]images.Run{use: ran}, false, nil)
				if _, here := w.agent.images.Here(use, false, nil); here != tt.copied {
					t.Errorf("it would survive: %t", here)
				}
				if tt.retag > 0 {
					w.machine.AddImage(built(tt.retag, ref))
				}
				w.create(strings.Replace(app("p", "IfNotPresent"), "metadata: {", owner, 1))
				w.sleep(20 * time.Second)
				got := must(w.client.CoreV1().Pods("default").Get(w.t.Context(), "p", metav1.GetOptions{}))(t).Status.ContainerStatuses[0]
				if tt.want == 0 && got.State.Waiting == nil || tt.want > 0 && got.ImageID != built(tt.want).ID {
					t.Errorf("it runs %q, want day %d: %v", got.ImageID, tt.want, w.events("p"))
				}
			})
		})
	}
}

func (alone) Find(context.Context, images.Wanted) (images.Found, error) {
	return images.Found{}, runtime.ErrNotFound
}

func (alone) HasPlatform(context.Context, string, *runtime.RegistryAuth) (bool, error) {
	return false, errors.ErrUnsupported
}
