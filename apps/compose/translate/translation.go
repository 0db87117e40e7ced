package translate

import (
	"fmt"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// translation is a project on its way to a plan. Each step adds to its pods, its objects and its findings.
type translation struct {
	project *types.Project
	site    compose.Site
	plan    *compose.Plan
	// pods are in the order of their dependencies.
	pods   []*pod
	byName map[string]*service
	// awaited are the services whose end another waits for; nil until runsToCompletion asks.
	awaited map[string]bool
	// pathUses are pinned last, by findHomes.
	pathUses []pathUse
	// withheld are the requests that no Ingress may serve.
	withheld []match
	// namespace is the project's. Steps may add labels and annotations.
	namespace *v1.Namespace
}

// pod becomes one workload. It has one service, and those that share its namespaces and are no guests.
type pod struct {
	name     string // of the workload; a DNS label
	kind     string // Deployment, DaemonSet or Job
	replicas int32  // of a Deployment or Job
	// several: its template is for replicas that are all alike. Otherwise it has the host name and the claims
	// of the first.
	several  bool
	services []*service // the one that owns the network first
	// owner is the pod whose network it joins; nil: it is no guest.
	owner *pod
	// annotations are those of the workload itself.
	annotations map[string]string
	// template gets its containers, and options become its annotation, after the last step.
	template v1.PodTemplateSpec
	options  podoptions.Options
	// peers are the only ones on which it can run; nil: all. See restrict.
	peers []string
	// pins are the reasons for peers, and rules what else its Node has to meet.
	pins  []pin
	rules []nodeRule
	// staying are the keys of its folders that are not replicated.
	staying []string
	// unshared are the anonymous volumes of a single replica, which replicas that are added later must not get.
	unshared []string
}

// service becomes one container.
type service struct {
	types.ServiceConfig
	pod       *pod
	container v1.Container
	options   podoptions.Container
	restart   *podoptions.Restart // also of a Job, whose options have none; nil: it is refused
	extension serviceExtension
	hidden    types.MappingWithEquals // see hide
}

// services returns all services, in the order of their pods.
func (t *translation) services() (all []*service) {
	for _, p := range t.pods {
		all = append(all, p.services...)
	}
	return all
}

// key is the path of one of the service's keys, for a finding.
func (s *service) key(name string) string { return "services." + s.Name + "." + name }

// meta is the metadata of an object of the project.
func (t *translation) meta(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Name: name, Namespace: t.plan.Namespace, Labels: map[string]string{compose.ProjectLabel: t.plan.Namespace},
	}
}

// metaFor is the metadata of an object that only this pod's workload needs, and that is removed with it.
func (t *translation) metaFor(p *pod, name string) metav1.ObjectMeta {
	meta := t.meta(name)
	meta.Labels[compose.ServiceLabel] = p.name
	return meta
}

// selector selects the pods of the workload.
func (p *pod) selector() map[string]string { return map[string]string{compose.ServiceLabel: p.name} }

// add puts an object into the plan, before all workloads.
func (t *translation) add(object runtime.Object) { t.plan.Objects = append(t.plan.Objects, object) }

func (t *translation) note(path, format string, args ...any) {
	t.find(compose.Note, path, format, args)
}

func (t *translation) warn(path, format string, args ...any) {
	t.find(compose.Warning, path, format, args)
}

func (t *translation) refuse(path, format string, args ...any) {
	t.find(compose.Refusal, path, format, args)
}

func (t *translation) find(severity compose.Severity, path, format string, args []any) {
	finding := compose.Finding{Severity: severity, Path: path, Message: fmt.Sprintf(format, args...)}
	t.plan.Findings = append(t.plan.Findings, finding)
}
