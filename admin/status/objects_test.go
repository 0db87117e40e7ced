package status

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/control/rebalance"
)

var noon = time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)

func ago(d time.Duration) metav1.Time { return metav1.NewTime(noon.Add(-d)) }

func parse[T any](format string, args ...any) *T {
	out := new(T)
	if err := yaml.UnmarshalStrict(fmt.Appendf(nil, format, args...), out); err != nil {
		panic(err)
	}
	return out
}

// site is two machines, and on a the one pod of a Deployment with its Service.
func site() *Objects {
	const node = `{metadata: {name: %[1]s, labels: {host: %[1]s}}, status: {allocatable: {memory: 1Gi, pods: 10}}}`
	return &Objects{
		Now: noon, Alive: func(string) bool { return true }, Lacks: func(string, *corev1.Pod) string { return "" },
		Events:      func(metav1.Object) []corev1.Event { return nil },
		Nodes:       []*corev1.Node{parse[corev1.Node](node, "a"), parse[corev1.Node](node, "b")},
		Deployments: []*appsv1.Deployment{parse[appsv1.Deployment](`{metadata: {namespace: shop, name: web}, spec: {template: {metadata: {labels: {app: web}}}}}`)},
		Pods: []*corev1.Pod{parse[corev1.Pod](`
metadata: {namespace: shop, name: web-1-x, labels: {app: web, pod-template-hash: "1"}, ownerReferences: [{kind: ReplicaSet, name: web-1, controller: true}]}
spec: {nodeName: a, containers: [{name: web, resources: {requests: {memory: 600Mi}}}]}
status: {phase: Running, conditions: [{type: Ready, status: "True"}], containerStatuses: [{name: web}]}`)},
		Services: []*corev1.Service{parse[corev1.Service](`{metadata: {namespace: shop, name: web}, spec: {selector: {app: web}, ports: [{targetPort: http}]}}`)},
		Slices: []*discoveryv1.EndpointSlice{parse[discoveryv1.EndpointSlice](
			`{metadata: {namespace: shop, labels: {kubernetes.io/service-name: web}}, ports: [{name: ""}], endpoints: [{}]}`)},
	}
}

func unready(o *Objects, since time.Duration) *corev1.Pod {
	o.Pods[0].Status.Conditions[0] = corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionFalse, LastTransitionTime: ago(since)}
	return o.Pods[0]
}

func warns(o *Objects, message string) {
	o.Events = func(metav1.Object) []corev1.Event {
		return []corev1.Event{{Type: corev1.EventTypeWarning, Reason: "Failed", Message: message}}
	}
}

// nightly adds a CronJob that ran last so long ago, and its runs, the oldest first.
func nightly(o *Objects, last time.Duration, runs ...string) *batchv1.CronJob {
	cron := parse[batchv1.CronJob](`{metadata: {namespace: shop, name: dump, uid: u}, spec: {schedule: "0 3 * * *", timeZone: UTC}}`)
	cron.Status.LastScheduleTime, cron.Status.LastSuccessfulTime = new(ago(last)), new(ago(last-time.Minute))
	if len(runs) > 0 && runs[len(runs)-1] != "Complete" {
		cron.Status.LastSuccessfulTime = nil
	}
	for i, end := range runs {
		o.Jobs = append(o.Jobs, parse[batchv1.Job](`
metadata: {namespace: shop, name: dump-%d, ownerReferences: [{kind: CronJob, uid: u, controller: true}]}
status: {conditions: [{type: %s, status: "True", message: too many tries}]}`, i, end))
	}
	o.CronJobs = append(o.CronJobs, cron)
	return cron
}

func other(o *Objects, kind, status string) {
	o.Others = append(o.Others, parse[unstructured.Unstructured](`{apiVersion: v1, kind: %s, metadata: {namespace: shop, name: x}, status: %s}`, kind, status))
}

func TestObjects(t *testing.T) {
	// want is "ID severity early: a part of what it says"; empty: nothing is wrong.
	for name, c := range map[string]struct {
		change func(*Objects)
		want   string
	}{
		"healthy": {func(*Objects) {}, ""},
		"starting": {func(o *Objects) { unready(o, time.Second) },
			"deployment/shop/web critical hidden: its pods are slow"},
		"not ready, with an event": {func(o *Objects) { unready(o, time.Hour); warns(o, "probe") },
			"deployment/shop/web critical : has 0 of 1 pods ready: pod web-1-x: Failed: probe"},
		"refused, as only an event tells": {func(o *Objects) {
			o.Pods, o.Events = nil, func(metav1.Object) []corev1.Event {
				return []corev1.Event{{Type: corev1.EventTypeWarning, Reason: "FailedCreate", Message: "policy never"}}
			}
		}, "deployment/shop/web critical : policy never"},
		"between two crashes": {func(o *Objects) {
			s := &o.Pods[0].Status.ContainerStatuses[0]
			s.RestartCount, s.State.Running = 5, &corev1.ContainerStateRunning{StartedAt: ago(time.Minute)}
			s.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{ExitCode: 137, StartedAt: ago(2 * time.Minute), FinishedAt: ago(time.Minute)}
		}, "deployment/shop/web warning : web has been restarted 5 times"},
		"after a few power losses": {func(o *Objects) {
			s := &o.Pods[0].Status.ContainerStatuses[0]
			s.RestartCount, s.State.Running = 5, &corev1.ContainerStateRunning{StartedAt: ago(time.Minute)}
			s.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{
				ExitCode: 137, Reason: "ContainerStatusUnknown", StartedAt: ago(2 * time.Minute), FinishedAt: ago(time.Minute),
			}
		}, ""},
		"well after a few crashes": {func(o *Objects) {
			s := &o.Pods[0].Status.ContainerStatuses[0]
			s.RestartCount, s.State.Running = 3, &corev1.ContainerStateRunning{StartedAt: ago(time.Minute)}
			s.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{ExitCode: 1, StartedAt: ago(91 * time.Second), FinishedAt: ago(90 * time.Second)}
		}, ""},
		"out of memory": {func(o *Objects) {
			s := &unready(o, time.Second).Status.ContainerStatuses[0]
			s.State.Waiting = &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}
			s.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{ExitCode: 137, Reason: "OOMKilled"}
		}, "deployment/shop/web critical : CrashLoopBackOff: container web exits with code 137 (OOMKilled)"},
		"restarted by many reboots": {func(o *Objects) {
			s := &o.Pods[0].Status.ContainerStatuses[0]
			s.RestartCount, s.State.Running = 5, &corev1.ContainerStateRunning{StartedAt: ago(time.Minute)}
			s.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{ExitCode: 137, StartedAt: ago(time.Hour), FinishedAt: ago(time.Minute)}
		}, ""},
		"its pods are refused": {func(o *Objects) {
			o.Pods = nil
			o.Deployments[0].Status.Conditions = []appsv1.DeploymentCondition{{Type: "ReplicaFailure", Status: "True", Message: "no such account"}}
		}, "deployment/shop/web critical : has 0 of 1 pods ready: no such account"},
		"for no known reason": {func(o *Objects) { o.Deployments[0].Spec.Replicas = new(int32(2)) },
			"deployment/shop/web warning hidden: has 1 of 2 pods ready: the missing pods are not being created"},
		"its old pod does not end": {func(o *Objects) {
			o.Pods[0].DeletionTimestamp, o.Alive = new(ago(time.Minute)), func(peer string) bool { return peer != "a" }
		}, "deployment/shop/web critical hidden: has 0 of 1 pods ready: pod web-1-x is stuck in Terminating on a"},
		"in a rolling update": {func(o *Objects) { o.Deployments[0].Spec.Replicas, o.Deployments[0].Status.Replicas = new(int32(2)), 1 }, ""},
		"taken back": {func(o *Objects) {
			o.Deployments[0].Status.Conditions = []appsv1.DeploymentCondition{{Type: "Progressing", Status: "False", Message: "taken back"}}
		}, "deployment/shop/web warning : and is not updated: taken back"},
		"a move has failed": {func(o *Objects) {
			move := rebalance.Move{Namespace: "shop", Workload: "deployment/web", To: "b"}
			o.Rebalancing = rebalance.State{Failures: []rebalance.Result{{Move: move, Why: "it crashed"}}}.In(nil)
		}, "deployment/shop/web/rebalance warning : could not be moved to b: it crashed"},
		"its pods are evicted": {func(o *Objects) {
			for range 3 {
				pod := o.Pods[0].DeepCopy()
				pod.CreationTimestamp, pod.Status = ago(time.Minute), corev1.PodStatus{Phase: corev1.PodFailed, Reason: "Evicted"}
				o.Pods = append(o.Pods, pod)
			}
		}, "deployment/shop/web warning : has pods that keep failing: pod web-1-x: Evicted"},
		"no such Node": {func(o *Objects) { o.Pods, o.Deployments[0].Spec.Template.Spec.NodeName = nil, "pi4" },
			"deployment/shop/web critical : its nodeName is pi4"},
		"an init container waits": {func(o *Objects) {
			pod := unready(o, time.Hour)
			pod.Spec.InitContainers = []corev1.Container{{}}
			pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{Name: "db", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
		}, "deployment/shop/web critical remark: waits for its init container db"},
		"a port that is not declared": {func(o *Objects) {
			o.Pods[0].Spec.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: 8080}}
			o.Services[0].Spec.Ports[0].TargetPort.IntVal = 80
		}, "service/shop/web remark : its targetPort is 80, and its pods have the ports [8080]"},
		"the port of Ingresses": {func(o *Objects) {
			o.Pods[0].Spec.Containers[0].Ports = []corev1.ContainerPort{{HostPort: 80, Protocol: "TCP"}}
			o.IngressPorts = func(*corev1.Node) []string { return []string{"80", "443"} }
		}, "peer/a/port/80 warning : so a serves no Ingress there"},
		"a published port of Ingresses": {func(o *Objects) {
			publish(o.Services[0], 80)
			o.IngressPorts = func(*corev1.Node) []string { return []string{"80", "443"} }
		}, "service/shop/web/ingress warning : publishes 80/tcp"},
		"a published port is a host port": {func(o *Objects) {
			publish(o.Services[0], 9100)
			o.IngressPorts = func(*corev1.Node) []string { return nil }
			o.Pods[0].Spec.Containers[0].Ports = []corev1.ContainerPort{{HostPort: 9100, Protocol: "TCP"}}
			o.Services[0].Spec.Ports[0].TargetPort.IntVal = 0
		}, "service/shop/web/published warning hidden: 9100/tcp of a, a hostPort of pod shop/web-1-x"},
		"an update annotation that is too long": {func(o *Objects) {
			o.Deployments[0].Annotations = map[string]string{"rookery.io/update": strings.Repeat("x", 100_000)}
		}, "deployment/shop/web/update warning : has 100000 bytes"},
		"no controller":  {func(o *Objects) { o.Deployments[0].Generation = 2 }, "deployment/shop/web warning hidden: its rollout has not started"},
		"scaled to zero": {func(o *Objects) { o.Pods, o.Slices, o.Deployments[0].Spec.Replicas = nil, nil, new(int32(0)) }, ""},
		"accepted": {func(o *Objects) {
			o.Deployments[0].Generation = 2
			o.Namespaces = []*corev1.Namespace{parse[corev1.Namespace](`{metadata: {name: shop, annotations: {rookery.io/accept-problems: "true"}}}`)}
		}, "deployment/shop/web remark hidden: "},
		"a DaemonSet's pod on a dead peer": {func(o *Objects) {
			o.Alive, o.Deployments = func(peer string) bool { return peer != "a" }, nil
			unready(o, time.Hour).OwnerReferences[0] = metav1.OwnerReference{Kind: "DaemonSet", Name: "web", Controller: new(true)}
			o.DaemonSets = []*appsv1.DaemonSet{parse[appsv1.DaemonSet](`{metadata: {namespace: shop, name: web}, status: {desiredNumberScheduled: 1}}`)}
		}, ""},
		"a DaemonSet that no longer counts a dead peer": {func(o *Objects) {
			o.Alive, o.Deployments = func(peer string) bool { return peer != "a" }, nil
			o.Pods[0].OwnerReferences[0] = metav1.OwnerReference{Kind: "DaemonSet", Name: "web", Controller: new(true)}
			other := o.Pods[0].DeepCopy()
			other.Name, other.Spec.NodeName = "other", "b"
			o.Pods = []*corev1.Pod{o.Pods[0], other}
			o.DaemonSets = []*appsv1.DaemonSet{parse[appsv1.DaemonSet](`{metadata: {namespace: shop, name: web, generation: 1},
				status: {desiredNumberScheduled: 1, updatedNumberScheduled: 1, observedGeneration: 1}}`)}
		}, ""},
		"a pod that a Checkpoint holds": {func(o *Objects) {
			unready(o, time.Hour).Spec.SchedulingGates = []corev1.PodSchedulingGate{{Name: "rookery.io/checkpoint"}}
			o.Deployments = nil
		}, ""},
		"a pod of nobody": {func(o *Objects) { o.Deployments, unready(o, time.Hour).OwnerReferences = nil, nil },
			"pod/shop/web-1-x warning : reports no reason"},
		"a pod that does not go": {func(o *Objects) {
			o.Deployments, o.Pods[0].DeletionTimestamp, o.Pods[0].Finalizers = nil, new(ago(time.Minute)), []string{"x.io/y"}
		}, "pod/shop/web-1-x/deleted warning hidden: finalizers x.io/y"},

		"a CronJob is on time":   {func(o *Objects) { nightly(o, 9*time.Hour, "Failed", "Complete") }, ""},
		"its last run failed":    {func(o *Objects) { nightly(o, 9*time.Hour, "Complete", "Failed") }, "cronjob/shop/dump warning : dump-1, that has failed: too many"},
		"also during the next":   {func(o *Objects) { nightly(o, 9*time.Hour, "Failed", "Other") }, "cronjob/shop/dump warning : dump-0, that has failed"},
		"a success is forgotten": {func(o *Objects) { nightly(o, 9*time.Hour, "Failed").Status.LastSuccessfulTime = new(ago(time.Hour)) }, ""},
		"its failed runs are deleted": {func(o *Objects) { nightly(o, 9*time.Hour).Status.LastSuccessfulTime = new(ago(32 * time.Hour)) },
			"cronjob/shop/dump warning hidden: no successful run since"},
		"a run is under way": {func(o *Objects) {
			s := &nightly(o, 9*time.Hour).Status
			s.LastSuccessfulTime, s.Active = new(ago(32*time.Hour)), []corev1.ObjectReference{{}}
		}, ""},
		"each run replaces one that hangs": {func(o *Objects) {
			s := &nightly(o, 9*time.Hour).Status
			s.LastSuccessfulTime, s.Active = new(ago(56*time.Hour)), []corev1.ObjectReference{{}}
		}, "cronjob/shop/dump warning hidden: no successful run since"},
		"it has not run":  {func(o *Objects) { nightly(o, 33*time.Hour) }, "cronjob/shop/dump/schedule warning hidden: has not run"},
		"it is suspended": {func(o *Objects) { nightly(o, 33*time.Hour, "Failed").Spec.Suspend = new(true) }, ""},
		"an autoscaler is blind": {func(o *Objects) {
			o.Autoscalers = append(o.Autoscalers, parse[autoscalingv2.HorizontalPodAutoscaler](
				`{metadata: {namespace: shop, name: web}, status: {conditions: [{type: ScalingActive, status: "False", message: no request}]}}`))
		}, "horizontalpodautoscaler/shop/web warning hidden: no request"},

		"a wrong selector": {func(o *Objects) { o.Slices, o.Services[0].Spec.Selector["app"] = nil, "wbe" },
			"service/shop/web warning hidden: no pod and no workload has the labels app=wbe"},
		"the Service of a Job whose pod is gone": {func(o *Objects) {
			o.Slices, o.Services[0].Spec.Selector["app"] = nil, "seed"
			o.Jobs = append(o.Jobs, parse[batchv1.Job](`{metadata: {namespace: shop, name: seed},
  spec: {template: {metadata: {labels: {app: seed}}}}, status: {conditions: [{type: Complete, status: "True"}]}}`))
		}, ""},
		"a wrong port": {func(o *Objects) { o.Slices[0].Ports = nil }, "service/shop/web warning hidden: the target port http"},
		"no address":   {func(o *Objects) { o.Services[0].Spec.Type = "LoadBalancer" }, "service/shop/web/address warning hidden: no address"},
		"another load balancer's class": {func(o *Objects) {
			o.Services[0].Spec.Type, o.Services[0].Spec.LoadBalancerClass = "LoadBalancer", new("metallb.io/l2")
		}, "service/shop/web/address warning hidden: no controller of its loadBalancerClass metallb.io/l2"},
		"faults of an Ingress": {func(o *Objects) {
			o.Faults = []Fault{{"Ingress", "shop", "web", "b", false}, {"Ingress", "shop", "web", "a", false}}
		},
			"ingress/shop/web/served warning : a; b"},
		"an Ingress that lets nobody in": {func(o *Objects) { o.Faults = []Fault{{"Ingress", "shop", "web", "a", true}} },
			"ingress/shop/web/served critical : a"},
		"a route without a backend": {func(o *Objects) {
			other(o, "HTTPRoute", `{parents: [{conditions: [{type: ResolvedRefs, status: "False", reason: BackendNotFound}]}]}`)
		}, "httproute/shop/x warning hidden: BackendNotFound"},
		"a route without a Gateway": {func(o *Objects) { other(o, "HTTPRoute", `{}`) }, "httproute/shop/x warning hidden: no Gateway"},
		"a Gateway that works": {func(o *Objects) {
			other(o, "Gateway", `{listeners: [{conditions: [{type: Conflicted, status: "False"}]}]}`)
		}, ""},
		"a snapshot that failed": {func(o *Objects) { other(o, "VolumeSnapshot", `{error: {message: no claim}}`) }, "volumesnapshot/shop/x warning hidden: no claim"},
		"a claim has lost its folder": {func(o *Objects) {
			o.Claims = append(o.Claims, parse[corev1.PersistentVolumeClaim](`{metadata: {namespace: shop, name: data,
 annotations: {rookery.io/folder: '{"path":"/srv/db","state":"orphaned"}'}}, status: {phase: Bound}}`))
			o.Pods[0].Spec.Volumes = []corev1.Volume{{VolumeSource: claimref.Source("data")}}
		}, "claim/shop/data/folder warning hidden: is disconnected from /srv/db"},
		"a claim does not grow": {func(o *Objects) {
			o.Claims = append(o.Claims, parse[corev1.PersistentVolumeClaim](
				`{metadata: {namespace: shop, name: data}, spec: {resources: {requests: {storage: 2Gi}}}, status: {phase: Bound, capacity: {storage: 1Gi}}}`))
		}, "claim/shop/data/size warning hidden: asks for 2Gi and has 1Gi"},

		"no room elsewhere": {func(o *Objects) { o.Nodes[1].Status.Allocatable["memory"] = resource.MustParse("500Mi") },
			"deployment/shop/web/survival warning remark: the loss of a: no other machine has room for it (b has too little memory)"},
		"the only stick": {func(o *Objects) {
			o.Pods[0].Spec.Containers[0].Resources.Requests["devic.es/serial"] = resource.MustParse("1")
		},
			"deployment/shop/web/survival remark remark: no other machine has the device devic.es/serial"},
		"room for one of two": {func(o *Objects) {
			pod, d := o.Pods[0].DeepCopy(), o.Deployments[0].DeepCopy()
			pod.Name, pod.OwnerReferences[0].Name, d.Name = "wiki-1-x", "wiki-1", "wiki"
			o.Pods, o.Deployments = append(o.Pods, pod), append(o.Deployments, d)
		}, "deployment/shop/wiki/survival warning remark: b has too little memory"},
		"a replica on each": {func(o *Objects) {
			pod := o.Pods[0].DeepCopy()
			pod.Name, pod.Spec.NodeName = "web-1-y", "b"
			o.Pods = append(o.Pods, pod)
		}, ""},
		"no image elsewhere": {func(o *Objects) { o.Lacks = func(string, *corev1.Pod) string { return "web:1" } },
			"deployment/shop/web/survival warning remark: has its image (b lacks web:1)"},
		"it is meant to be there": {func(o *Objects) { o.Pods[0].Spec.NodeSelector = map[string]string{"host": "a"} },
			"deployment/shop/web/survival remark remark: it selects no other machine"},
		"it writes to its machine": {func(o *Objects) {
			o.Pods[0].Spec.Volumes = []corev1.Volume{*parse[corev1.Volume](`{name: v, hostPath: {path: /srv}}`)}
			o.Pods[0].Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "v"}}
		}, "deployment/shop/web/survival remark remark: the hostPath /srv"},
		"all machines have what it writes": {func(o *Objects) {
			o.Pods[0].Spec.Volumes = []corev1.Volume{*parse[corev1.Volume](`{name: v, hostPath: {path: /srv}}`)}
			o.Pods[0].Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "v"}}
			o.Deployments[0].Annotations = map[string]string{compose.SharedAnnotation: "u,v"}
		}, ""},
		"nothing makes it again": {func(o *Objects) {
			o.Deployments, o.Pods[0].OwnerReferences, o.Pods[0].Spec.RestartPolicy = nil, nil, "Always"
		},
			"pod/shop/web-1-x/survival remark : nothing would create it again"},
		"endpoints by hand are missing": {func(o *Objects) { o.Slices, o.Services[0].Spec.Selector = nil, nil },
			"service/shop/web remark : no selector"},
		"one machine": {func(o *Objects) { o.Nodes = o.Nodes[:1] }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			o := site()
			c.change(o)
			got := o.Problems()
			if c.want == "" && len(got) == 0 {
				return
			}
			head, text, _ := strings.Cut(c.want, ": ")
			if len(got) != 1 {
				t.Fatalf("got %+v, want %q", got, c.want)
			}
			p := got[0]
			if p.Severity == "" {
				p.Severity = adminwire.Warning
			}
			if p.ID+" "+p.Severity+" "+p.Early != head || !strings.Contains(p.What, text) || p.Do == "" {
				t.Errorf("got %+v, want %q", p, c.want)
			}
		})
	}
}

func publish(s *corev1.Service, port int32) {
	s.Spec.Type, s.Spec.LoadBalancerClass = corev1.ServiceTypeLoadBalancer, new("rookery/peers")
	s.Spec.Ports[0].Port, s.Spec.Ports[0].Protocol = port, corev1.ProtocolTCP
}

func TestCertificates(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		age, left time.Duration
		want      string
	}{
		{60 * day, 30 * day, ""}, {77 * day, 13 * day, "expires on"}, {4 * day, 2 * day, ""}, {5 * day, day, "expires on"},
		{91 * day, -day, "has expired"}, {-day, 90 * day, "not valid before"},
	} {
		got := Certificates(map[string]*x509.Certificate{"shop/tls": {NotBefore: noon.Add(-c.age), NotAfter: noon.Add(c.left)}}, noon)
		if (len(got) == 0) != (c.want == "") || len(got) > 0 && !strings.Contains(got[0].What, c.want) {
			t.Errorf("%v old with %v left: got %+v, want %q", c.age, c.left, got, c.want)
		}
	}
}
