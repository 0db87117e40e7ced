package translate

import (
	"cmp"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// Translate makes the plan for the enabled services of a project, which it does not change. The same project and site
// give the same plan. A plan with a [compose.Refusal] among its findings must not be applied.
func Translate(project *types.Project, site compose.Site) *compose.Plan {
	t := &translation{
		project: project, site: site,
		plan: &compose.Plan{
			Project: project.Name, Namespace: Namespace(project.Name), Creates: map[string]string{}, Homes: site.Homes,
		},
	}
	t.namespace = &v1.Namespace{ObjectMeta: metav1.ObjectMeta{
		Name: t.plan.Namespace, Labels: map[string]string{compose.ProjectLabel: t.plan.Namespace},
		Annotations: map[string]string{},
	}}
	t.add(t.namespace)

	t.makePods()
	t.process()
	t.lifecycle()
	t.storage()
	t.networks()
	mappings := t.ports()
	t.ingresses(mappings)
	t.images()
	t.sockets()
	t.warnOfControllers()
	t.initContainers()
	t.placement()
	t.findTies()
	t.followUpdates()
	t.workloads()
	t.addLabelsSecret()
	t.reportUnkept()
	t.reportSecrets()

	t.setKinds()
	t.sortFindings()
	return t.plan
}

// Namespace returns the name of a project's namespace. Two projects can have the same: my_app and my-app.
func Namespace(project string) string { return dnsLabel(project) }

// setKinds fills in apiVersion and kind where a step has left them out.
func (t *translation) setKinds() {
	for _, object := range t.plan.Objects {
		if !object.GetObjectKind().GroupVersionKind().Empty() {
			continue
		}
		kinds, _, err := scheme.Scheme.ObjectKinds(object)
		if err != nil {
			panic(err) // a step has added an object of a type that is not Kubernetes' own, without its kind
		}
		object.GetObjectKind().SetGroupVersionKind(kinds[0])
	}
}

// sortFindings orders the findings by key, and drops repeated ones.
func (t *translation) sortFindings() {
	slices.SortFunc(t.plan.Findings, func(a, b compose.Finding) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(b.Severity, a.Severity), cmp.Compare(a.Message, b.Message))
	})
	t.plan.Findings = slices.Compact(t.plan.Findings)
}
