package translate

import (
	"encoding/json"
	"maps"
	"reflect"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
)

// workloads completes each pod's template and adds its workload to the plan.
func (t *translation) workloads() {
	for _, p := range t.pods {
		for _, s := range p.services {
			t.checkTmpfs(s)
			p.template.Spec.Containers = append(p.template.Spec.Containers, s.container)
			t.plan.Services = append(t.plan.Services,
				compose.Service{Name: s.Name, Kind: p.kind, Workload: p.name, Container: s.container.Name})
		}
		p.options.FailWhenLost = p.kind == kindJob
		p.freeReplicas()
		t.annotateOptions(p)
		t.annotateLabels(p)
		t.add(t.workload(p))
	}
}

func (t *translation) workload(p *pod) runtime.Object {
	meta := t.metaFor(p, p.name)
	meta.Annotations = p.annotations
	selector := &metav1.LabelSelector{MatchLabels: p.selector()}
	switch p.kind {
	case kindJob:
		return &batchv1.Job{ObjectMeta: meta, Spec: t.jobSpec(p)}
	case kindDaemonSet:
		d := &appsv1.DaemonSet{ObjectMeta: meta, Spec: appsv1.DaemonSetSpec{Selector: selector, Template: p.template}}
		t.setDaemonStrategy(p, d)
		return d
	default:
		d := &appsv1.Deployment{ObjectMeta: meta, Spec: appsv1.DeploymentSpec{
			Replicas: new(p.replicas), Selector: selector, Template: p.template,
		}}
		t.setStrategy(p, d)
		for _, volume := range p.unshared { // for `rookery scale` and autoscalers; it does not affect the strategy
			p.list(replica.FirstAnnotation, volume)
		}
		return d
	}
}

// checkTmpfs refuses a tmpfs in the place of a config or a secret. The loader only compares it with the volumes.
func (t *translation) checkTmpfs(s *service) {
	for _, mount := range s.container.VolumeMounts {
		if _, taken := s.options.Tmpfs[mount.MountPath]; taken {
			t.refuse(s.key("tmpfs"), "%q is the target of a tmpfs and of another mount: remove one of them", mount.MountPath)
		}
	}
}

// annotateOptions writes the options of the pod and its containers into its template, unless there are none.
func (t *translation) annotateOptions(p *pod) {
	if p.options.Containers == nil {
		p.options.Containers = map[string]*podoptions.Container{}
	}
	for _, s := range p.services {
		if !reflect.ValueOf(s.options).IsZero() {
			p.options.Containers[s.container.Name] = &s.options
		}
	}
	maps.DeleteFunc(p.options.Volumes, func(_ string, v *podoptions.Volume) bool {
		return v == nil || reflect.ValueOf(*v).IsZero()
	})
	text, err := json.Marshal(p.options)
	if err != nil {
		t.refuse("services."+p.services[0].Name, "its options cannot be written: %v", err)
	} else if string(text) != "{}" {
		p.template.Annotations[podoptions.Annotation] = string(text)
	}
}
