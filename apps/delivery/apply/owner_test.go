package apply

import (
	"encoding/json"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// publish writes the Source's status for other Sources to read.
func (s *site) publish() {
	patch, err := json.Marshal(map[string]any{"status": s.source.Status})
	s.must(err)
	_, err = s.hand.dynamic.Resource(delivery.Resource()).Namespace(s.source.Namespace).
		Patch(s.t.Context(), s.source.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	s.must(err)
}

func TestAnApplicationMovesAsTheRefusalAdvises(t *testing.T) {
	t.Parallel()
	from, to := newSite(t, "giver"), newSite(t, "taker")
	to.source.Spec.TargetNamespace = "giver"
	from.byHand(`{apiVersion: delivery.rookery.io/v1, kind: Source, metadata: {name: giver, namespace: kube-system},
  spec: {serviceAccountName: a, git: {url: "https://git.example.com/a"}}}`)
	app := from.chart("shop", "", map[string]string{
		"templates/a.yaml": configMap("name: generated", `password: "{{ randAlpha 20 }}"`),
	})
	app.Objects = from.manifests(mounting("db", "db:1", "data")).Objects
	app.Projects = from.project(`{services: {once: {image: "done:1"}, web: {image: "web:1", restart: always}}}`).Projects
	from.update(app)
	from.await()
	from.publish()
	state := func() []any {
		return []any{from.uid(kindClaim, "data"), from.live(kindConfigMap, "generated", "data"),
			from.uid(kindDeployment, "db"), from.uid(kindDeployment, "web"), from.live(kindDeployment, "web", "spec")}
	}
	before := state()
	_, err := to.Preview(t.Context(), app)
	to.says(err, "`rookery sync set kube-system/giver --prune never`")
	_, err = to.Preview(t.Context(), to.manifests(configMap("name: generated", "")))
	to.says(err, "belongs to the Source kube-system/giver")

	from.source.Spec.Prune = delivery.PruneNever
	left := from.update(from.manifests(configMap("name: rest", "")))
	from.publish()
	to.update(app)
	to.equal(filter(to.writes, func(w string) bool { return strings.HasPrefix(w, "DELETE") }), "[]")
	to.settled(app)
	from.source.Spec.Prune = delivery.PruneAll
	left, err = from.Prune(t.Context(), left, true)
	from.must(err)
	from.equal(left, "[]")
	from.equal(state(), before)
}

func TestTheClaimOfAProjectGoesToItsNextSource(t *testing.T) {
	t.Parallel()
	from, to := newSite(t, "former"), newSite(t, "latter")
	app := from.project(`{volumes: {data: {}}, services: {web: {image: "web:1", volumes: ["data:/data"]}}}`)
	from.update(app)
	left := from.pruneAllBut(nil)
	to.update(app)
	left, err := from.Prune(t.Context(), left, false)
	from.must(err)
	from.equal(left, "[]")
	from.equal(from.uid(kindClaim, "data") != nil, true)
}
