package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

// site drives one Source, whose target namespace has its name, as the pipeline does. It notes what is written.
type site struct {
	*Applier
	t      *testing.T
	source *delivery.Source
	// hand is an administrator, whose writes are not noted.
	hand *Applier
	next http.RoundTripper

	mu     sync.Mutex
	writes []string
	// budget is how many writes get through before the process dies; negative: all.
	budget int
	// die ends the context of the dying process, if it is not nil.
	die context.CancelFunc
}

func newSite(t *testing.T, name string, identity ...string) *site {
	if len(identity) == 0 {
		identity = []string{"admin", "system:masters"}
	}
	s := &site{t: t, budget: -1, source: &delivery.Source{
		ObjectMeta: metav1.ObjectMeta{Namespace: delivery.SiteNamespace, Name: name},
		Spec:       delivery.Spec{TargetNamespace: name, ServiceAccountName: name},
	}}
	config := server.ClientConfig(identity[0], identity[1:]...)
	s.next, config.Transport = config.Transport, s
	var errs [2]error
	s.Applier, errs[0] = New(Config{REST: config, Source: s.source})
	s.hand, errs[1] = New(Config{REST: server.ClientConfig("admin", "system:masters"), Source: s.source})
	s.must(errors.Join(errs[:]...))
	return s
}

// RoundTrip implements http.RoundTripper.
func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	dead := s.budget == 0
	if !dead && r.Method != http.MethodGet && !r.URL.Query().Has("dryRun") && !strings.HasSuffix(r.URL.Path, "reviews") {
		s.budget, s.writes = s.budget-1, append(s.writes, r.Method+" "+r.URL.Path)
	}
	if dead && s.die != nil {
		s.die()
	}
	if s.mu.Unlock(); dead {
		return nil, errors.New("killed")
	}
	return s.next.RoundTrip(r)
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) says(got any, words ...string) {
	s.t.Helper()
	for _, word := range words {
		if !strings.Contains(fmt.Sprint(got), word) {
			s.t.Fatalf("%q is missing in: %v", word, got)
		}
	}
}

func (s *site) equal(got, want any) {
	s.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Fatalf("got %v, want %v", got, want)
	}
}

func (s *site) manifests(documents ...string) *render.Contents {
	s.t.Helper()
	objects, err := decode(strings.NewReader(strings.Join(documents, "\n---\n")))
	s.must(err)
	return &render.Contents{Objects: objects}
}

func (s *site) preview(contents *render.Contents) *Preview {
	s.t.Helper()
	s.writes = nil
	preview, err := s.Preview(s.t.Context(), contents)
	s.must(err)
	s.equal(s.writes, "[]")
	return preview
}

// update previews, applies and prunes. It returns what is retained.
func (s *site) update(contents *render.Contents) []delivery.Item {
	s.t.Helper()
	items := s.preview(contents).Items
	s.must(s.during(delivery.Applying, func() error { return s.Apply(s.t.Context(), contents) }))
	return s.pruneAllBut(items)
}

func (s *site) during(phase delivery.Phase, f func() error) error {
	s.source.Status.Update = &delivery.Update{Phase: phase, Since: metav1.Now().Rfc3339Copy()}
	defer func() { s.source.Status.Update = nil }()
	return f()
}

func (s *site) pruneAllBut(items []delivery.Item) []delivery.Item {
	s.t.Helper()
	gone := filter(s.source.Status.Inventory, func(item delivery.Item) bool { return !slices.Contains(items, item) })
	s.source.Status.Inventory = items
	retained, err := s.Prune(s.t.Context(), gone, false)
	s.must(err)
	slices.SortFunc(retained, func(a, b delivery.Item) int { return cmp.Compare(a.String(), b.String()) })
	return retained
}

// removals say what an empty revision would do.
func (s *site) removals() (all []string) {
	s.t.Helper()
	changes, err := s.preview(&render.Contents{}).Removals(s.t.Context())
	s.must(err)
	for _, c := range changes {
		all = append(all, fmt.Sprint(c.Action, " ", c.Item))
	}
	return all
}

// settled checks that neither a preview nor an Apply finds anything to do.
func (s *site) settled(contents *render.Contents) {
	s.t.Helper()
	s.equal(s.preview(contents).Changes, "[]")
	s.must(s.Apply(s.t.Context(), contents))
	s.equal(s.writes, "[]")
}

// await waits until the ailments of the inventory have these words; without any, until there is none.
func (s *site) await(words ...string) {
	s.t.Helper()
	poll.NoError(s.t, patience, func() error {
		ailments, err := s.Health(s.t.Context(), s.source.Status.Inventory)
		var got string
		for _, a := range ailments {
			got += fmt.Sprintf("%s failed=%t progressing=%t %s crashed=%s\n", a.Item, a.Failed, a.Progressing, a.Why, a.Crashed)
		}
		if len(words) == 0 && got != "" || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(got, w) }) {
			return fmt.Errorf("want %q, got %s (%v)", words, got, err)
		}
		return err
	})
}

func (s *site) fingerprint() string {
	s.t.Helper()
	fingerprint, err := s.Fingerprint(s.t.Context(), s.source.Status.Inventory)
	s.must(err)
	return fingerprint
}

func (s *site) item(kind, name string) delivery.Item {
	if kind == kindNamespace || kind == kindDefinition {
		return newItem(kind, "", name)
	}
	return newItem(kind, s.source.Target(), name)
}

// live is a field of an object; nil if there is no such field or object.
func (s *site) live(kind, name string, path ...string) any {
	s.t.Helper()
	o, err := s.hand.get(s.t.Context(), s.item(kind, name))
	if s.must(err); o == nil {
		return nil
	}
	return field(o, path...)
}

func (s *site) uid(kind, name string) any { return s.live(kind, name, "metadata", "uid") }

func (s *site) edit(kind, name, patch string) {
	s.t.Helper()
	resource, err := s.hand.resource(s.item(kind, name))
	s.must(err)
	_, err = resource.Patch(s.t.Context(), name, types.MergePatchType, json.RawMessage(patch), metav1.PatchOptions{FieldManager: "hand"})
	s.must(err)
}

func (s *site) delete(kind, name string) {
	s.t.Helper()
	resource, err := s.hand.resource(s.item(kind, name))
	s.must(err)
	s.must(resource.Delete(s.t.Context(), name, metav1.DeleteOptions{}))
}

// byHand creates objects as `kubectl apply` does.
func (s *site) byHand(documents ...string) {
	s.t.Helper()
	p := s.hand.begin()
	s.must(p.createNamespaces(s.t.Context(), []string{s.source.Target()}))
	for _, o := range s.manifests(documents...).Objects {
		s.must(p.place(o, nil, s.source.Target()))
		poll.NoError(s.t, patience, func() error {
			resource, err := p.resourceOf(o)
			if err == nil {
				_, err = resource.Create(s.t.Context(), o, metav1.CreateOptions{FieldManager: "kubectl-client-side-apply"})
			}
			return err
		})
	}
}

func workload(kind, name, image, more string) string {
	return fmt.Sprintf(`{apiVersion: apps/v1, kind: %s, metadata: {name: %s}, spec: {%s selector: {matchLabels: {app: %[2]s}},
  template: {metadata: {labels: {app: %[2]s}}, spec: {containers: [{name: app, image: "%[4]s"}]}}}}`, kind, name, more, image)
}

func job(metadata, image string) string {
	return fmt.Sprintf(`{apiVersion: batch/v1, kind: Job, metadata: {%s}, spec: {backoffLimit: 0, ttlSecondsAfterFinished: 0,
  template: {spec: {restartPolicy: Never, containers: [{name: app, image: "%s"}]}}}}`, metadata, image)
}

func claim(metadata, size string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {%s},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: %s}}}}`, metadata, size)
}

func configMap(metadata, data string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: ConfigMap, metadata: {%s}, data: {%s}}`, metadata, data)
}

func definition(group, properties string) string {
	return fmt.Sprintf(`{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: widgets.%s},
  spec: {group: %[1]s, scope: Namespaced, names: {kind: Widget, plural: widgets}, versions: [{name: v1, served: true, storage: true,
    schema: {openAPIV3Schema: {type: object, properties: {%s}}}}]}}`, group, properties)
}
