package status

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// service is a workload as the user of a Compose project knows it. The zero value is a workload of no project.
type service struct {
	project string
	// names are those of its services: first the one whose network the others share.
	names []string
}

// serviceName matches what is fit for a command that root pastes. A tenant can write any name on a workload.
var serviceName = regexp.MustCompile(`^\w[\w.-]*$`)

// composeServices are the workloads of Compose projects.
func (o Objects) composeServices() map[owner]service {
	all := map[owner]service{}
	add := func(kind string, obj metav1.Object) {
		if obj.GetLabels()[compose.ProjectLabel] != obj.GetNamespace() {
			return
		}
		s := service{project: o.projectName(obj.GetNamespace())}
		for _, c := range container.NamesOf(s.project, kind, obj) {
			if serviceName.MatchString(c.Service) && !slices.Contains(s.names, c.Service) {
				s.names = append(s.names, c.Service)
			}
		}
		if len(s.names) == 0 {
			s.names = []string{obj.GetName()}
		}
		all[owner{kind, obj.GetNamespace(), obj.GetName()}] = s
	}
	for _, d := range o.Deployments {
		add("Deployment", d)
	}
	for _, d := range o.DaemonSets {
		add("DaemonSet", d)
	}
	for _, j := range o.Jobs {
		add("Job", j)
	}
	return all
}

func (o Objects) projectName(namespace string) string {
	return cmp.Or(o.ProjectNames[namespace], namespace)
}

func (o Objects) aliases() alias.Set { return alias.NewSet(alias.All(o.Claims)) }

// claimsOf lists claims of a Checkpoint in a sentence.
func (o Objects) claimsOf(cp *checkpoint.Checkpoint, names ...string) string {
	return strings.Join(o.aliases().AllIn(cp.Namespace, names), " and ")
}

func (s service) exists() bool { return s.project != "" }

// command is a quoted `rookery compose` verb for the services. It works in any directory.
func (s service) command(verb string) string {
	return "`rookery compose -p " + s.project + " " + verb + " " + strings.Join(s.names, " ") + "`"
}

// serviceOf returns the service that a pod runs.
func (c comparison) serviceOf(pod *corev1.Pod) service { return c.composed[ownerOf(pod)] }

// called is how a sentence about a service's workload begins to speak of one of its pods.
func (c comparison) called(pod *corev1.Pod) string {
	if c.serviceOf(pod).exists() {
		return "its container"
	}
	return "pod " + pod.Name
}

// claimCalled names a claim in a sentence about a workload of its namespace.
func (c comparison) claimCalled(namespace, name string) string {
	claim := find(c.Claims, func(claim *corev1.PersistentVolumeClaim) bool {
		return claim.Namespace == namespace && claim.Name == name
	})
	if claim == nil || alias.Of(claim).Source == "" {
		return "claim " + name
	}
	return alias.Called(claim)
}

// subject names an object at the beginning of a problem: as its Compose file does, or else by its kind.
func (c comparison) subject(kind string, obj metav1.Object) string {
	namespace := obj.GetNamespace()
	if s := c.composed[owner{kind, namespace, obj.GetName()}]; s.exists() {
		return "service " + s.project + "/" + s.names[0]
	}
	switch {
	case kind == "claim":
		return alias.Called(obj)
	case kind == "Project":
		return "project " + obj.GetName()
	case kind == checkpoint.Kind && c.ProjectNames[namespace] != "":
		return "the checkpoint for an update of project " + c.projectName(namespace)
	case kind == "VolumeSnapshot" && c.ProjectNames[namespace] != "":
		return "a restore point of project " + c.projectName(namespace)
	case namespace == "":
		return kind + " " + obj.GetName()
	}
	return kind + " " + namespace + "/" + obj.GetName()
}

// problem is [obstacle.problem] for a pod of the service.
func (s service) problem(o obstacle, pod *corev1.Pod) adminwire.Problem {
	const edit = ", and run `rookery compose up -d` in the project's directory"
	p, logs := o.problem("", pod), s.command("logs")
	p.What = cmp.Or(o.plain, o.why)
	switch {
	case o.reason.LacksImage():
		p.Do = "check the name and tag of its image" + edit + "; a private registry needs `podman login` first. " +
			"Without access to the registry: `rookery image load FILE`"
	case o.reason == health.Exited:
		p.Do = "read its log: " + logs + "; then start it: " + s.command("start") +
			". With `restart: unless-stopped` it restarts by itself"
	case o.reason == health.CrashLoop:
		p.Do = "read why it crashed: " + logs
	case o.reason == health.Unhealthy:
		p.See, p.Do = adminwire.SeeLogs, "read its log: "+logs+"; or correct its healthcheck"+edit
	case o.reason == "" || p.Do == eventsAdvice(pod):
		p.Do = s.advice()
	}
	return p
}

// advice is what to do if nothing better is known.
func (s service) advice() string {
	return "see its state with " + s.command("ps -a") + ", and its log with " + s.command("logs")
}

// Refer gives the problems of Compose projects their Project, Service and Folder, by their objects.
func (o Objects) Refer(problems []adminwire.Problem) {
	services := o.composeServices()
	for i := range problems {
		p := &problems[i]
		object := p.WithObject().Object
		s := services[owner{object.Kind, object.Namespace, object.Name}]
		if p.Project = cmp.Or(s.project, o.ProjectNames[object.Namespace]); s.exists() {
			p.Service = s.names[0]
		}
		if p.Project == "" || object.Kind != "PersistentVolumeClaim" {
			continue
		}
		for _, claim := range o.Claims {
			if claim.Namespace == object.Namespace && claim.Name == object.Name && alias.IsPath(alias.Of(claim).Source) {
				p.Folder = alias.InProject(claim)
			}
		}
	}
}
