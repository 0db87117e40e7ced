package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/test/sim/internal/machine"
)

// workload is the manifest of an application without data. The strings are further fields, in YAML's flow style.
type workload struct {
	kind, name           string
	image                string // "": WebImage
	version              int
	spec, pod, container string
}

const recreate = "strategy: {type: Recreate}"

func (p *Peer) deploy(w workload) {
	p.site.Must(p.Apply(fmt.Sprintf("%s %s, version %d", w.kind, w.name, w.version), fmt.Sprintf(
		`{apiVersion: apps/v1, kind: %s, metadata: {name: %s}, spec: {selector: {matchLabels: {app: %[2]s}}, template: {
		metadata: {labels: {app: %[2]s, version: "%d"}}, spec: {containers: [{name: main, image: %q, %s}], %s}}, %s}}`,
		w.kind, w.name, w.version, cmp.Or(w.image, WebImage), w.container, w.pod, w.spec)))
}

func (p *Peer) label(node *Peer, labels string) {
	p.site.Must(p.Apply(node.Name+" with "+labels, "{apiVersion: v1, kind: Node, metadata: {name: "+node.Name+", labels: {"+labels+"}}}"))
}

// awaitPods returns when the pods of an application that are not being deleted are as wanted: for each its peer and
// version, as in "h1:2 h3:2", with a question mark if it is not ready.
func (p *Peer) awaitPods(app, want string, within time.Duration) {
	p.site.Await(within, "the pods of "+app, func() error {
		pods, err := p.Pods(app)
		if err != nil {
			return err
		}
		var got []string
		for _, pod := range pods {
			if pod.DeletionTimestamp == nil {
				got = append(got, pod.Spec.NodeName+":"+pod.Labels["version"]+map[bool]string{false: "?"}[isReady(pod)])
			}
		}
		slices.Sort(got)
		return is(strings.Join(got, " "), want)
	})
}

// endpointsOn counts the ready endpoints that Services have on a peer.
func (p *Peer) endpointsOn(node *Peer) (ready int) {
	all, err := ask(p, func(ctx context.Context, c *Client) (*discoveryv1.EndpointSliceList, error) {
		return c.Kube.DiscoveryV1().EndpointSlices(namespace).List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	})
	p.site.Must(err)
	for _, slice := range all.Items {
		for _, e := range slice.Endpoints {
			if e.TargetRef != nil && *e.NodeName == node.Name && *e.Conditions.Ready {
				ready++
			}
		}
	}
	return ready
}

// The updates begin while the old pods are still waited for, so they have to go on by themselves when those are given up.
func TestAnUpdateDoesNotWaitForADeadPeer(t *testing.T) {
	Run(t, 3, func(s *Site) {
		user := s.Peer("h1")
		user.deploy(workload{kind: "Deployment", name: web, version: 1, spec: "replicas: 3, " + recreate})
		user.deploy(workload{kind: "DaemonSet", name: "log", version: 1})
		user.awaitPods(web, "h1:1 h2:1 h3:1", time.Minute)
		user.awaitPods("log", "h1:1 h2:1 h3:1", time.Minute)
		s.Peer("h2").CutPower()
		user.deploy(workload{kind: "Deployment", name: web, version: 2, spec: "replicas: 2, " + recreate})
		user.deploy(workload{kind: "DaemonSet", name: "log", version: 2, pod: "nodeSelector: {stopped: here}"})
		user.awaitPods(web, "h1:2 h3:2", 30*time.Second)
		s.Await(30*time.Second, "only lost pods to be left of the others", func() error {
			pods, err := user.Pods("")
			s.Must(err)
			old := slices.DeleteFunc(pods, func(pod v1.Pod) bool { return pod.Labels["version"] == "2" })
			return is(len(old) > 1 && !slices.ContainsFunc(old, func(pod v1.Pod) bool { return !podoptions.Lost(&pod) }), true)
		})
	})
}

// A new leader replaces the pods of a dead peer under a full quota, while a kind cannot be listed, and while a webhook
// and a policy refuse all but new pods.
func TestFailoverNeedsNothingThatDiedWithThePeer(t *testing.T) {
	const (
		everything = `[{apiGroups: ["*"], apiVersions: ["*"], resources: ["*/*"], operations: ["*"]}]`
		newPod     = `request.kind.kind == 'Pod' && request.operation == 'CREATE'`
		gone       = `clientConfig: {service: {namespace: default, name: gone}}`
	)
	Run(t, 3, func(s *Site) {
		dead := s.Leader()
		user, third := s.Others(dead)[0], s.Others(dead)[1]
		s.Must(user.Apply(web, Web(web, 6, 1)))
		user.AwaitReplicas(web, 6, time.Minute)
		s.Must(user.Apply("a quota and a kind", `
{apiVersion: v1, kind: ResourceQuota, metadata: {name: full}, spec: {hard: {pods: 6, count/pods: 6}}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: things.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: things, kind: Thing}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
  - {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object}}}
  conversion: {strategy: Webhook, webhook: {conversionReviewVersions: [v1], `+gone+`}}`))
		time.Sleep(10 * time.Second)
		s.Must(user.Apply("an object that needs conversion, a policy and a webhook", `
{apiVersion: example.com/v1, kind: Thing, metadata: {name: a}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: never}
spec: {matchConstraints: {resourceRules: `+everything+`}, validations: [{expression: "`+newPod+`"}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: never}
spec: {policyName: never, validationActions: [Deny]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: gone}
webhooks:
- name: gone.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  `+gone+`
  matchConditions: [{name: others, expression: "!(`+newPod+`)"}]
  rules: `+everything))
		time.Sleep(10 * time.Second)
		s.Must(is(user.endpointsOn(dead) > 0, true))
		dead.CutPower()
		s.Await(30*time.Second, "its endpoints to go", func() error { return is(user.endpointsOn(dead), 0) })
		s.Await(time.Minute, "six pods on the others", func() error { return is(len(user.Containers(web))+len(third.Containers(web)), 6) })
	})
}

func TestAnUnfitOrUnreachablePeerKeepsOnlyWhatCannotMove(t *testing.T) {
	Run(t, 3, func(s *Site) {
		user, ill, other := s.Peer("h1"), s.Peer("h2"), s.Peer("h3")
		user.label(ill, "tied: here, free: here")
		for _, name := range []string{"tied", "free"} {
			user.deploy(workload{kind: "Deployment", name: name, version: 1, pod: "nodeSelector: {" + name + ": here}"})
			user.awaitPods(name, "h2:1", time.Minute)
		}
		s.Must(user.Apply("a Service", "{apiVersion: v1, kind: Service, metadata: {name: tied}, spec: {selector: {app: tied}, ports: [{port: 80}]}}"))
		user.label(other, "free: here")
		ill.BreakEngine()
		user.awaitPods("free", "h3:1", 6*time.Minute) // the peer is patient while its containers run
		time.Sleep(2 * time.Minute)
		user.awaitPods("tied", "h2:1", 0)
		s.Must(is(user.endpointsOn(ill), 1))
		free, err := user.Pods("free")
		s.Must(err)
		evicted := free[slices.IndexFunc(free, func(pod v1.Pod) bool { return pod.Spec.NodeName == ill.Name })]
		s.Must(is(slices.ContainsFunc(evicted.Status.Conditions, func(c v1.PodCondition) bool { return c.Type == v1.DisruptionTarget }), true))

		ill.Unplug()
		time.Sleep(time.Minute)
		user.awaitPods("tied", "h2:1?", 0)
		s.Must(is(user.endpointsOn(ill), 0))
		user.label(other, "free: here, tied: here")
		user.awaitPods("tied", "h3:1", 30*time.Second)
	})
}

func TestAPodStaysOnALostPeerWhileTheOthersAreFull(t *testing.T) {
	Run(t, 3, func(s *Site) {
		user := s.Peer("h3")
		large := workload{kind: "Deployment", version: 1, container: "resources: {requests: {memory: 2500Mi}}"}
		for _, name := range []string{"h2", "h3"} {
			large.name, large.pod = "on-"+name, "nodeSelector: {kubernetes.io/hostname: "+name+"}"
			user.deploy(large)
			user.awaitPods(large.name, name+":1", time.Minute)
		}
		large.name, large.pod = web, ""
		user.deploy(large)
		user.awaitPods(web, "h1:1", time.Minute)
		s.Peer("h1").Unplug()
		time.Sleep(time.Minute)
		user.awaitPods(web, "h1:1?", 0)
		user.deploy(workload{kind: "Deployment", name: "on-h2", spec: "replicas: 0"})
		user.awaitPods(web, "h2:1", 30*time.Second)
	})
}

// A Node and its pods go with their peer, and its share of the replicas runs on the others.
func TestARemovedPeerTakesItsNodeAlong(t *testing.T) {
	Run(t, 3, func(s *Site) {
		user := s.Peer("h1")
		s.Must(user.Apply(web, Web(web, 6, 1)))
		user.AwaitReplicas(web, 6, time.Minute)
		s.Peer("h2").CutPower()
		s.Await(30*time.Second, "its removal", func() error { return user.RemovePeer("h2") })
		s.Await(time.Minute, "its Node and its pods to go", func() error {
			return user.Do(func(ctx context.Context, c *Client) error {
				nodes, err := c.Kube.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
				s.Must(err)
				pods, err := user.Pods(web)
				s.Must(err)
				return is([2]int{len(nodes.Items), len(pods)}, [2]int{2, 6})
			})
		})
		user.AwaitReplicas(web, 6, time.Minute)
	})
}

// An update that cannot start is held, whatever the strategy. The previous version comes back after a power cut, and
// the update goes on by itself when it can.
func TestAHeldUpdateOutlastsAPowerCut(t *testing.T) {
	Run(t, 3, func(s *Site) {
		user := s.Peer("h2")
		const onH1 = "nodeSelector: {kubernetes.io/hostname: h1}"
		all := []workload{
			{kind: "Deployment", name: "recreate", spec: recreate},
			{kind: "Deployment", name: "no-surge", spec: "strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}"},
			{kind: "StatefulSet", name: "stateful"},
			{kind: "DaemonSet", name: "daemon"},
		}
		for _, w := range all {
			w.version, w.pod = 1, onH1
			user.deploy(w)
			user.awaitPods(w.name, "h1:1", time.Minute)
			w.version, w.container = 2, "envFrom: [{secretRef: {name: late}}]"
			user.deploy(w)
		}
		before := s.Peer("h1").machine.Containers()
		time.Sleep(time.Minute)
		s.Must(is(slices.ContainsFunc(before, (*machine.Container).Ended), false))
		s.Blackout()
		for _, p := range s.Peers {
			p.Start()
		}
		time.Sleep(time.Minute)
		for _, w := range all {
			user.awaitPods(w.name, "h1:1", 0)
		}
		s.Must(user.Apply("the Secret", "{apiVersion: v1, kind: Secret, metadata: {name: late}}"))
		for _, w := range all {
			user.awaitPods(w.name, "h1:2", 30*time.Second)
		}
		s.AwaitHealthy()
	})
}

// The Node shows a full disk only after some seconds.
func TestAnUpdateJustAfterTheDiskHasFilledIsHeld(t *testing.T) {
	Run(t, 1, func(s *Site) {
		only, app := s.Peer("h1"), workload{kind: "Deployment", name: "app", spec: recreate, version: 1}
		only.deploy(app)
		only.awaitPods(app.name, "h1:1", time.Minute)
		before := only.machine.Containers()
		only.FillDisk()
		app.version = 2
		only.deploy(app)
		time.Sleep(20 * time.Second)
		s.Must(is(slices.ContainsFunc(before, (*machine.Container).Ended), false))
		only.Repair()
		only.awaitPods(app.name, "h1:2", 3*time.Minute)
	})
}
