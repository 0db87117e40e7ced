package controller_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/kubernetes/pkg/controller/deployment/util"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
)

// app is a workload with one pod, on node a. Its versions differ in the label v.
type app struct {
	*cluster
	kind, name string
}

// onA takes the container's further fields.
const onA = `{metadata: {labels: {app: %s, v: "1"}}, spec: {nodeSelector: {kubernetes.io/hostname: a},
	containers: [{name: main, image: example/web, %s}]}}`

func (c *cluster) newApp(kind, name, spec, container string) app {
	c.t.Helper()
	a := app{c, kind, name}
	body, err := yaml.YAMLToJSON(fmt.Appendf(nil, `{apiVersion: apps/v1, kind: %s, metadata: {name: %s},
		spec: {selector: {matchLabels: {app: %[2]s}}, template: %s, %s}}`, kind, name, fmt.Sprintf(onA, name, container), spec))
	must(c.t, err)
	must(c.t, c.admin.AppsV1().RESTClient().Post().Namespace("default").Resource(a.resource()).
		SetHeader("Content-Type", "application/json").Body(body).Do(c.t.Context()).Error())
	a.runs("1")
	return a
}

func (a app) resource() string { return strings.ToLower(a.kind) + "s" }

func (a app) patch(text string) {
	a.t.Helper()
	body, err := yaml.YAMLToJSON([]byte(text))
	must(a.t, err)
	must(a.t, a.admin.AppsV1().RESTClient().Patch(types.StrategicMergePatchType).Namespace("default").Resource(a.resource()).
		Name(a.name).Body(body).Do(a.t.Context()).Error())
}

// update takes fields of the container, and of the pod.
func (a app) update(v, container, pod string) {
	a.t.Helper()
	a.patch(fmt.Sprintf(`{spec: {template: {metadata: {labels: {v: %q}}, spec: {containers: [{name: main, %s}], %s}}}}`,
		v, container, pod))
}

func (a app) workload() health.Workload {
	a.t.Helper()
	obj, err := a.admin.AppsV1().RESTClient().Get().Namespace("default").Resource(a.resource()).Name(a.name).Do(a.t.Context()).Get()
	must(a.t, err)
	return health.WorkloadOf(obj)
}

func (a app) pods() []corev1.Pod {
	list, err := a.admin.CoreV1().Pods("default").List(a.t.Context(), metav1.ListOptions{LabelSelector: "app=" + a.name})
	must(a.t, err)
	return list.Items
}

// runs waits until the only pod is ready, of that version, and none of the earlier ones.
func (a app) runs(v string, earlier ...types.UID) (uid types.UID) {
	a.t.Helper()
	a.eventually(a.name+" runs version "+v, func() bool {
		pods := a.pods()
		if len(pods) != 1 {
			return false
		}
		uid = pods[0].UID
		return pods[0].Labels["v"] == v && pods[0].DeletionTimestamp == nil && health.Ready(&pods[0]) && !slices.Contains(earlier, uid)
	})
	return uid
}

// isHeld waits until the workload says so, and checks that it still has that pod.
func (a app) isHeld(reason health.Reason, words string, pod types.UID) {
	a.t.Helper()
	a.eventually(a.name+" is held: "+words, func() bool {
		held := a.workload().Held()
		return held.Reason == reason && strings.Contains(held.Why, words)
	})
	if a.runs("1") != pod {
		a.t.Fatalf("the pod of %s was replaced", a.name)
	}
}

func (a app) isReleased(v string) {
	a.t.Helper()
	a.runs(v)
	a.eventually(a.name+" is not held", func() bool { return health.HoldOf(a.workload().Object) == health.Hold{} })
}

// stop takes all pods away, and returns the function that starts them again, as Compose does it.
func (a app) stop() (start func()) {
	format, stopped, started := `{spec: {replicas: %s}}`, "0", "1"
	if a.kind == "DaemonSet" {
		format, stopped, started = `{spec: {template: {spec: {nodeSelector: {stopped: %s}}}}}`, "here", "null"
	}
	a.patch(fmt.Sprintf(format, stopped))
	a.eventually(a.name+" has stopped", func() bool { return len(a.pods()) == 0 && a.workload().Observed })
	return func() { a.patch(fmt.Sprintf(format, started)) }
}

func (c *cluster) newSecret(name string) {
	c.t.Helper()
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}}
	_, err := c.admin.CoreV1().Secrets("default").Create(c.t.Context(), secret, metav1.CreateOptions{})
	must(c.t, err)
}

const stopFirst = "strategy: {type: Recreate}"

func needsSecret(name string) string { return "envFrom: [{secretRef: {name: " + name + "}}]" }

func TestAHeldUpdateKeepsThePreviousVersion(t *testing.T) {
	bubble.Run(t, testAHeldUpdateKeepsThePreviousVersion)
}

func testAHeldUpdateKeepsThePreviousVersion(t *testing.T) {
	c := newCluster(t)
	stop := c.term()
	defer func() { stop() }()
	apps := []app{
		c.newApp("Deployment", "recreate", stopFirst+", revisionHistoryLimit: 0", ""),
		c.newApp("Deployment", "no-surge", "strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}", ""),
		c.newApp("Deployment", "all-at-once", "strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 1}}", ""),
		c.newApp("StatefulSet", "stateful", "", ""),
		c.newApp("DaemonSet", "daemon", "", ""),
	}
	for _, a := range apps {
		old := a.runs("1")
		a.update("2", needsSecret("typo"), "")
		a.isHeld(health.MissingObject, "Secret typo does not exist", old)
		a.update("3", needsSecret("late"), "")
		a.isHeld(health.MissingObject, "Secret late does not exist", old)
	}
	stop()
	stop = c.term()
	for _, a := range apps {
		old := a.pods()[0] // as by a drain, a reboot or a failover
		must(t, c.admin.CoreV1().Pods("default").Delete(t.Context(), old.Name, metav1.DeleteOptions{}))
		a.runs("1", old.UID)
		a.stop()()
		a.isHeld(health.MissingObject, "Secret late does not exist", a.runs("1"))
	}
	c.newSecret("late")
	for _, a := range apps {
		a.isReleased("3")
	}
}

// As in Kubernetes, whose conformance suite rolls a DaemonSet back from such a state.
func TestAnUpdateThatKeepsAReadyPodIsNotHeld(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newCluster(t)
		c.fetch = func(context.Context, string, *corev1.Pod) error { return errors.New("get it: manifest unknown") }
		defer c.term()()
		for kind, three := range map[string]string{
			"DaemonSet":   `{spec: {template: {spec: {nodeSelector: null}}}}`,
			"StatefulSet": `{spec: {replicas: 3}}`,
			"Deployment":  `{spec: {replicas: 3, strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}}}`,
		} {
			a := c.newApp(kind, strings.ToLower(kind), "", "")
			has := func(old, updated int) func() bool {
				return func() bool {
					count := map[string]int{}
					for _, pod := range a.pods() {
						count[fmt.Sprint(pod.Labels["v"], health.Ready(&pod))]++
					}
					return count["1true"] == old && count["2false"] == updated
				}
			}
			a.patch(three)
			a.eventually(kind+" has three pods", has(3, 0))
			time.Sleep(time.Minute) // all are of one revision
			a.patch(`{spec: {template: {metadata: {labels: {v: "2"}, annotations: {test/waits: ImagePullBackOff}},
				spec: {containers: [{name: main, image: example/missing}]}}}}`)
			a.eventually(kind+" has replaced one pod", has(2, 1))
			a.stays(kind+" keeps two pods", time.Second, has(2, 1))
		}
	})
}

func TestWhatHoldsAnUpdate(t *testing.T) { bubble.Run(t, testWhatHoldsAnUpdate) }

func testWhatHoldsAnUpdate(t *testing.T) {
	c := newCluster(t)
	var pushed atomic.Bool
	slow := make(chan struct{})
	c.fetch = func(ctx context.Context, _ string, pod *corev1.Pod) error {
		switch image := pod.Spec.Containers[0].Image; {
		case image == "example/slow":
			select {
			case <-slow:
			case <-ctx.Done():
			}
			return ctx.Err()
		case image == "example/late" && pushed.Load():
			return nil
		}
		return errors.New("get it: manifest unknown")
	}
	defer c.term()()
	step := func(name string, run func(a app, old types.UID)) {
		c.step(name, func(t *testing.T) {
			a := c.newApp("Deployment", name, stopFirst, "")
			run(a, a.runs("1"))
		})
	}
	step("missing-image", func(a app, old types.UID) {
		a.update("2", "image: example/late", "")
		a.isHeld(health.MissingImage, "manifest unknown", old)
		pushed.Store(true)
		a.isReleased("2")
	})
	step("slow-pull", func(a app, old types.UID) {
		a.update("2", "image: example/slow", "")
		a.isHeld(health.PullingImage, "example/slow", old)
		close(slow)
		a.isReleased("2")
	})
	step("no-room", func(a app, old types.UID) {
		neighbour := c.newApp("Deployment", "neighbour", "", "resources: {requests: {memory: 2Gi}}")
		a.update("2", "resources: {requests: {memory: 3Gi}}", "")
		a.isHeld(health.Unschedulable, "a has too little memory", old)
		neighbour.stop()
		a.isReleased("2")
		a.update("3", "resources: {requests: {memory: 3500Mi}}", "") // in the room of the old pod
		a.isReleased("3")
		a.stop()
	})
	for _, kind := range []string{"Deployment", "StatefulSet"} {
		c.step("replicas of a "+kind, func(t *testing.T) {
			a := c.newApp(kind, "pair", map[string]string{
				"Deployment": stopFirst, "StatefulSet": "updateStrategy: {rollingUpdate: {maxUnavailable: 2}}",
			}[kind], "")
			both := func(v string) func() bool {
				return func() bool {
					pods := a.pods()
					return len(pods) == 2 && !slices.ContainsFunc(pods, func(p corev1.Pod) bool { return p.Labels["v"] != v || !health.Ready(&p) })
				}
			}
			a.patch(`{spec: {replicas: 2}}`)
			a.eventually("two replicas", both("1"))
			a.update("2", "resources: {requests: {memory: 3Gi}}", "")
			a.eventually("it is held", func() bool { return strings.Contains(a.workload().Held().Why, "only 1 of its 2 pods fit") })
			a.stays("the old pods", time.Second, both("1"))
			a.update("3", "resources: {requests: {memory: 1Gi}}", "")
			a.eventually("a version that fits", both("3"))
			a.stop()
		})
	}
	step("refused", func(a app, old types.UID) {
		a.update("2", "", "serviceAccountName: nobody")
		a.isHeld(health.PodRefused, "nobody", old)
		a.patch(`{metadata: {annotations: {rookery.io/update-check: "off"}}}`)
		a.eventually("the old pod is stopped", func() bool { return len(a.pods()) == 0 })
	})
	step("undo", func(a app, old types.UID) {
		a.update("2", needsSecret("never"), "")
		a.isHeld(health.MissingObject, "never", old)
		a.eventually("the held template is revision 2, and the Deployment is available", func() bool {
			d := a.workload().Object.(*appsv1.Deployment)
			available := util.GetDeploymentCondition(d.Status, appsv1.DeploymentAvailable)
			return d.Annotations[util.RevisionAnnotation] == "2" && available.Status == corev1.ConditionTrue
		})
		a.update("1", "envFrom: null", "")
		if a.isReleased("1"); a.runs("1") != old {
			a.t.Error("the undo has replaced the pod")
		}
	})
	step("automatic-undo", func(a app, old types.UID) {
		a.patch(`{metadata: {annotations: {rookery.io/undo: auto}}, spec: {progressDeadlineSeconds: 2}}`)
		a.update("2", needsSecret("never"), "")
		a.eventually("it is taken back", func() bool {
			return strings.Contains(rollout.TakenBack(a.workload().Object.(*appsv1.Deployment).Status), "Secret never does not exist")
		})
		if a.isReleased("1"); a.runs("1") != old {
			a.t.Error("the undo has replaced the pod")
		}
	})
	step("not-ready", func(a app, _ types.UID) {
		a.patch(`{spec: {template: {metadata: {labels: {v: "2"}, annotations: {test/waits: CrashLoopBackOff}}}}}`)
		only := func(v string) func() bool {
			return func() bool { pods := a.pods(); return len(pods) == 1 && pods[0].Labels["v"] == v }
		}
		a.eventually("a version that crashes", only("2"))
		a.update("3", needsSecret("never"), "")
		a.eventually("it is replaced", only("3"))
	})
}
