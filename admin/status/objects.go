package status

import (
	"slices"
	"strings"
	"time"

	registration "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/confinement"
	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/node/placement"
)

// acceptAnnotation on an object or its namespace makes remarks of its problems, if it is "true".
const acceptAnnotation = "rookery.io/accept-problems"

// Objects are what is declared in the API, with what their controllers say has become of it. They are not changed.
type Objects struct {
	Now time.Time
	// Alive tells whether a peer lives.
	Alive func(peer string) bool
	// Events are those about an object. They are asked for only where something is wrong.
	Events func(metav1.Object) []corev1.Event
	// Revisions are the ControllerRevisions of a StatefulSet or DaemonSet, or the names and revisions of a Deployment's
	// ReplicaSets. They too are asked for only then.
	Revisions func(metav1.Object) []appsv1.ControllerRevision
	// Lacks is why a peer could not start a pod of [Exposed] without a registry; empty: it could, or has not said.
	Lacks func(peer string, pod *corev1.Pod) string
	// IngressPorts are those on which the peer of a Node serves Ingresses.
	IngressPorts func(*corev1.Node) []string
	// BacksUpVolumes tells whether a scheduled backup saves the volumes; nil: that is not known.
	BacksUpVolumes func() bool
	// LAN is what the peers have found of the addresses there.
	LAN LAN

	Namespaces   []*corev1.Namespace
	Nodes        []*corev1.Node
	Pods         []*corev1.Pod
	Deployments  []*appsv1.Deployment
	ReplicaSets  []*appsv1.ReplicaSet // those of no Deployment
	StatefulSets []*appsv1.StatefulSet
	DaemonSets   []*appsv1.DaemonSet
	Jobs         []*batchv1.Job
	CronJobs     []*batchv1.CronJob
	Autoscalers  []*autoscalingv2.HorizontalPodAutoscaler
	Services     []*corev1.Service
	Slices       []*discoveryv1.EndpointSlice
	Ingresses    []*networkingv1.Ingress
	Claims       []*corev1.PersistentVolumeClaim
	Volumes      []*corev1.PersistentVolume
	Classes      []*storagev1.StorageClass
	Sources      []*delivery.Source
	Checkpoints  []*checkpoint.Checkpoint
	RBAC         confinement.RBAC

	MutatingWebhooks   []*registration.MutatingWebhookConfiguration
	ValidatingWebhooks []*registration.ValidatingWebhookConfiguration

	// Devices are those of dynamic resource allocation; nil: no pod has a ResourceClaim.
	Devices placement.Devices
	// Others are objects that say by their conditions whether they work: Gateways, routes, VolumeSnapshots, APIServices.
	Others []*unstructured.Unstructured
	// UnfinishedProjects are the Compose projects whose last `up` has begun to write, and has not ended well.
	UnfinishedProjects []types.NamespacedName
	// ProjectNames are those of Compose projects, by namespace. A project that it lacks is named as its namespace.
	ProjectNames map[string]string
	// Faults are what the Ingress controller has found.
	Faults []Fault
	// Rebalancing is the ConfigMap with its state; nil: there is none.
	Rebalancing *corev1.ConfigMap
}

// Fault is something that an object asks for and does not get, as its controller says it.
type Fault struct {
	Kind, Namespace, Name, Message string
	Closed                         bool // nobody is served by it
}

// Problems are the differences between what is declared and what is, and what would not survive the loss of a machine.
func (o Objects) Problems() []adminwire.Problem {
	all := o.Pods // a pod that is tried beside the one that it is to replace is no replica yet
	o.Pods = slices.DeleteFunc(slices.Clone(all), func(pod *corev1.Pod) bool { return rebalance.Surplus(pod, all) })
	c := comparison{Objects: o, podsOf: podsByOwner(o.Pods), failedOf: failedByOwner(o.Pods, o.Now), accepting: map[string]bool{}, asked: new(int)}
	for _, ns := range o.Namespaces {
		c.accepting[ns.Name] = accepted(ns)
	}
	c.hooks, c.composed = c.closedWebhooks(), o.composeServices()
	sets := c.replicated()
	return slices.Concat(c.workloads(sets), c.lonePods(), c.jobs(), c.cronJobs(), c.autoscalers(), c.services(sets), c.ingresses(), c.takenPorts(), c.publishedPorts(),
		c.conditions(), c.sources(), c.unfinishedProjects(), c.orphanedFolders(), c.storage(), c.checkpoints(), c.undone(), c.undeleted(),
		c.duplicateContainers(), c.danglingLinks(), c.lentClaims(), c.unsavedFolders(), c.remoteFolders(), c.webhooks(),
		c.survival(sets), c.moves(sets), c.strategies(), c.heldUpdates(sets), c.unconfined(),
		c.unpluggedGuests(), c.addresses())
}

// comparison is one look at the objects.
type comparison struct {
	Objects
	podsOf, failedOf map[owner][]*corev1.Pod
	accepting        map[string]bool // namespaces
	composed         map[owner]service
	hooks            []webhook
	asked            *int // how often Events and Revisions were
}

// maxAsked bounds the objects whose events are read in one look: each read walks through all events of a namespace.
const maxAsked = 50

func (c comparison) events(obj metav1.Object) []corev1.Event {
	if *c.asked++; *c.asked > maxAsked {
		return nil
	}
	return c.Events(obj)
}

func (c comparison) revisions(obj metav1.Object) []appsv1.ControllerRevision {
	if *c.asked++; *c.asked > maxAsked || c.Revisions == nil {
		return nil
	}
	return c.Revisions(obj)
}

// warning is what the newest Warning event of an object says; empty: there is none.
func (c comparison) warning(obj metav1.Object) string {
	return LastWarning(slices.DeleteFunc(slices.Clone(c.events(obj)), func(e corev1.Event) bool { return e.Type != corev1.EventTypeWarning }))
}

func accepted(obj metav1.Object) bool {
	return slices.Contains([]string{"true", "yes", "on", "1"}, strings.ToLower(obj.GetAnnotations()[acceptAnnotation]))
}

// about completes a problem of an object. p.What goes on from the object's name, p.ID from the object's ID; without a
// cure, describing the object is one.
func (c comparison) about(kind string, obj metav1.Object, p adminwire.Problem) adminwire.Problem {
	name, lower := obj.GetName(), strings.ToLower(kind)
	if obj.GetNamespace() != "" {
		name = obj.GetNamespace() + "/" + name
	}
	p.ID, p.What = strings.TrimSuffix(lower+"/"+name+"/"+p.ID, "/"), c.subject(kind, obj)+" "+p.What
	if p.Redacted != "" {
		p.Redacted = c.subject(kind, obj) + " " + p.Redacted
	}
	p.Object = objectOf(kind, obj)
	if s := c.composed[owner{kind, obj.GetNamespace(), obj.GetName()}]; p.Do == "" && s.exists() {
		p.See, p.Do = adminwire.SeeEvents, s.advice()
	} else if p.Do == "" {
		p.See, p.Do = adminwire.SeeEvents, "check its settings and events: "+command("describe "+lower, obj)
	}
	if accepted(obj) || c.accepting[obj.GetNamespace()] {
		p.Severity = adminwire.Remark
	}
	return p
}

// reasoned joins those of the parts that say something.
func reasoned(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), ": ")
}

// undeleted are objects that were deleted and do not go. A pod on a dead peer is that peer's problem.
func (c comparison) undeleted() (all []adminwire.Problem) {
	check := func(kind string, obj metav1.Object, why string) {
		if at := obj.GetDeletionTimestamp(); at != nil && at.Time.Before(c.Now) { // that of a pod is the end of its grace period
			var do string
			if why == "" && len(obj.GetFinalizers()) > 0 {
				why = "it waits for the finalizers " + strings.Join(obj.GetFinalizers(), ", ")
				do = "start the controller that owns them; if it is gone for good, skip its cleanup: " +
					command("patch "+strings.ToLower(kind), obj, `-p '{"metadata":{"finalizers":null}}'`)
			}
			all = append(all, c.about(kind, obj, adminwire.Problem{
				ID: "deleted", Early: adminwire.Hidden, Patience: busyTime, What: reasoned("is stuck in Terminating", why), Do: do,
			}))
		}
	}
	for _, pod := range c.Pods {
		if pod.Spec.NodeName == "" || c.Alive(pod.Spec.NodeName) {
			check("pod", pod, "")
		}
	}
	for _, ns := range c.Namespaces {
		why := ""
		for _, cond := range ns.Status.Conditions {
			if cond.Status == corev1.ConditionTrue {
				why = cond.Message
			}
		}
		check("Namespace", ns, why)
	}
	return all
}
