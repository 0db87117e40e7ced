package deploy

import (
	"context"
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/node/placement/successor"
)

func TestAnImpossibleUpdateChangesNothing(t *testing.T) {
	t.Parallel()
	u := newUser(t, "impossible")
	u.must(u.up(`services: {app: {image: a}, orphan: {image: o}}`, UpOptions{}))
	before := u.ids()
	const file = `{secrets: {key: {external: true}}, services: {migrate: {image: m, command: exit 0, %s},
  app: {image: a:2, ports: ["7031:80"], depends_on: {migrate: {condition: service_completed_successfully}}, %s}}}`
	for _, c := range []struct{ migrate, app, service, why string }{
		{"", "secrets: [key]", "services.app", "Secret key does not exist"},
		{"secrets: [key]", "", "services.migrate", "Secret key does not exist"},
	} {
		err := u.up(fmt.Sprintf(file, c.migrate, c.app), UpOptions{RemoveOrphans: true})
		u.fails(err, "nothing was changed", c.service, c.why)
		u.wantNoWrites()
	}
	const renamed = `{secrets: {key: {external: true}}, services: {renamed: {image: a, secrets: [key]}}}`
	u.fails(u.up(renamed, UpOptions{RemoveOrphans: true}), "nothing was changed", "services.renamed", "Secret key does not exist")
	u.wantNoWrites()
	u.wantReplaced(before)
}

func TestTheServicesOfAnUpdateShareTheRoom(t *testing.T) {
	node := &v1.Node{}
	node.Name, node.Status.Allocatable = "a", v1.ResourceList{"pods": resource.MustParse("9"), "memory": resource.MustParse("1Gi")}
	grows := func(name string, startsFirst bool) *change {
		d := &appsv1.Deployment{}
		d.Name, d.Spec.Template.Spec.Containers = name, make([]v1.Container, 1)
		d.Spec.Template.Spec.Containers[0].Resources.Requests = v1.ResourceList{"memory": resource.MustParse("600Mi")}
		if startsFirst {
			d.Spec.Strategy.RollingUpdate = &appsv1.RollingUpdateDeployment{MaxUnavailable: new(intstr.FromInt32(0))}
		}
		old := &v1.Pod{Spec: d.Spec.Template.Spec}
		old.Name, old.Spec.NodeName = name+"-old", "a"
		planned, _ := container.WorkloadOf("", d)
		c := &change{want: &object{}, planned: &workload{*planned}, running: &workload{container.Workload{Pods: []*v1.Pod{old}, View: health.WorkloadOf(d)}}}
		return c
	}
	s := succession{upgrade: &upgrade{Project: &Project{}}, site: successor.Site{Nodes: []*v1.Node{node}}}
	for i, c := range []struct {
		change     *change
		disk, want string
	}{
		{grows("web", true), "", "while the old one runs, a has too little memory"},
		{grows("web", false), "its disk is full", "on a, its disk is full"},
		{grows("web", false), "", ""},
		{grows("db", false), "", "a has too little memory"},
	} {
		s.diskFault = func(context.Context, string) (string, error) { return c.disk, nil }
		why, err := s.obstacle(t.Context(), c.change)
		if got, _, _ := strings.Cut(why, "."); got != c.want || err != nil {
			t.Errorf("%d: got %q, %v, want %q", i, why, err, c.want)
		}
	}
}
