package controller

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica/rerun"
)

func fromYAML[T any](format string, args ...any) *T {
	out := new(T)
	if err := yaml.UnmarshalStrict(fmt.Appendf(nil, format, args...), out); err != nil {
		panic(err)
	}
	return out
}

const (
	dbTemplate = `template: {spec: {containers: [{name: db, image: "db:1"}]}}`
	dbHealthy  = `containerStatuses: [{name: db, started: true, ready: true, state: {running: {}}}]`
	dbStarting = `containerStatuses: [{name: db, started: true, state: {running: {}}}]`
	dbSick     = dbStarting + `, conditions: [{type: state.rookery.io/db, reason: Unhealthy}]`
	dbExited   = `containerStatuses: [{name: db, state: {terminated: {exitCode: %d}}}], conditions: [{type: state.rookery.io/db, reason: Exited}]`
)

// dbPod is a pod on peer a of the ReplicaSet db-1.
func dbPod(status string) *corev1.Pod {
	return fromYAML[corev1.Pod](`
metadata:
  uid: pod
  labels: {pod-template-hash: "1"}
  annotations: {rookery.io/options: "{}"}
  ownerReferences: [{kind: ReplicaSet, name: db-1, uid: set, controller: true}]
spec: {nodeName: a, containers: [{name: db}]}
status: {%s}`, status)
}

func TestDependencies(t *testing.T) {
	const started, healthy, completed = `"condition": "started"`, `"condition": "healthy"`, `"condition": "completed"`
	update := func(s *dependencies) { s.deployments[0].Spec.Template.Spec.Containers[0].Image = "db:2" }
	job := func(status string, pod corev1.PodPhase) func(*dependencies) {
		return func(s *dependencies) {
			s.jobs = []*batchv1.Job{fromYAML[batchv1.Job](`{metadata: {name: db, uid: set}, status: {%s}}`, status)}
			s.pods[0].Status.Phase = pod
		}
	}
	suspended := func(ago time.Duration) func(*dependencies) {
		return func(s *dependencies) {
			at := s.now.Add(-ago).UTC().Format(time.RFC3339)
			job(`conditions: [{type: Suspended, status: "True", lastTransitionTime: "`+at+`"}]`, corev1.PodFailed)(s)
			s.jobs[0].Spec.Suspend = new(true)
		}
	}
	replica := func(node, status string) func(*dependencies) {
		return func(s *dependencies) {
			s.pods = append(s.pods, dbPod(status))
			s.pods[1].Spec.NodeName = node
		}
	}
	later := func(s *dependencies) { s.now = s.now.Add(2 * time.Minute) }
	const noPeer = `conditions: [{type: PodScheduled, status: "False", reason: Unschedulable}]`
	const looping = `containerStatuses: [{name: db, restartCount: 5, lastState: {terminated: {exitCode: 1}}}]`
	const failed = `conditions: [{type: Failed, status: "True"}]`
	for _, tt := range []struct {
		name, kind, on, status string
		change                 func(*dependencies)
		want                   string // what it waits for, or "without" and the reason
	}{
		{"runs", "Deployment", started, dbStarting, nil, ""},
		{"has run", "Deployment", started, fmt.Sprintf(dbExited, 1), nil, ""},
		{"not started", "Deployment", started, "", nil, "waits for Deployment db to start"},
		{"healthy", "Deployment", healthy, dbHealthy, nil, ""},
		{"starting", "Deployment", healthy + `, "optional": true`, dbStarting, nil, "waits for Deployment db to be healthy"},
		{"unhealthy", "Deployment", healthy, dbSick, nil, "waits for Deployment db to be healthy: it is unhealthy"},
		{"unhealthy and optional", "Deployment", healthy + `, "optional": true`, dbSick, nil, "without Deployment db: it is unhealthy"},
		{"unhealthy in a failover", "Deployment", healthy, dbSick, nil, "without Deployment db: it is unhealthy"},
		{"keeps failing", "Deployment", healthy + `, "optional": true`, looping, nil, "without Deployment db: it keeps exiting with 1"},
		{"one of two", "Deployment", healthy, dbHealthy, replica("a", dbStarting), "waits for Deployment db to be healthy"},
		{"one of two is unhealthy", "Deployment", healthy, dbHealthy, replica("a", dbSick),
			"waits for Deployment db to be healthy: it is unhealthy"},
		{"one of two is not placed yet", "Deployment", started, dbHealthy, replica("", ""), "waits for Deployment db to start"},
		{"one of two fits nowhere", "Deployment", healthy, dbHealthy, replica("", noPeer), ""},
		{"one of two in a failover", "Deployment", healthy, dbHealthy, replica("a", dbStarting), ""},
		{"fits nowhere", "Deployment", started, noPeer, later, "waits for Deployment db to start"},
		{"on its way in a failover", "Deployment", started, noPeer, nil, "waits for Deployment db to start"},
		{"not back from a failover", "Deployment", started, noPeer, later, "without Deployment db: it is not back after 1m0s"},
		{"done", "Deployment", completed, fmt.Sprintf(dbExited, 0), nil, ""},
		{"failed", "Deployment", completed, fmt.Sprintf(dbExited, 2), nil, "waits for Deployment db to complete: it has exited with 2"},
		{"old version", "Deployment", healthy, dbHealthy, update, "waits for Deployment db to be healthy"},
		{"old version of a paused update", "Deployment", healthy, dbHealthy,
			func(s *dependencies) { update(s); s.deployments[0].Spec.Paused = true }, ""},
		{"dead peer", "Deployment", started, dbHealthy,
			func(s *dependencies) { s.members["a"] = Member{Liveness: Dead} }, "waits for Deployment db to start"},
		{"being deleted", "Deployment", started, dbHealthy,
			func(s *dependencies) { s.pods[0].DeletionTimestamp = new(metav1.Now()) }, "waits for Deployment db to start"},
		{"stopped", "Deployment", healthy, "",
			func(s *dependencies) { s.deployments[0].Spec.Replicas = new(int32(0)) }, "without Deployment db: it is stopped"},
		{"not applied yet", "DaemonSet", started, "", nil, "waits for DaemonSet db to start: it does not exist; waiting up to 30s for it"},
		{"removed", "DaemonSet", started, "",
			func(s *dependencies) { s.now = s.now.Add(time.Minute) }, "without DaemonSet db: it does not exist"},
		{"Job runs", "Job", completed, dbHealthy, job("", corev1.PodRunning), "waits for Job db to complete"},
		{"Job's pod has succeeded", "Job", completed, "", job("", corev1.PodSucceeded), ""},
		{"Job is retried", "Job", completed + `, "optional": true`, "", job("", corev1.PodFailed), "waits for Job db to complete"},
		{"Job of an undone update", "Job", completed, "", func(s *dependencies) {
			job(failed, corev1.PodFailed)(s)
			s.jobs[0].Annotations = map[string]string{rerun.SuspendedAnnotation: "v2"}
			s.jobs[0].CreationTimestamp = metav1.NewTime(s.now.Add(time.Hour))
		}, "without Job db: it came with an update that was undone"},
		{"Job was stopped before", "Job", completed, "", suspended(time.Minute), "without Job db: it is suspended"},
		{"Job is stopped meanwhile", "Job", completed, "", suspended(0), "waits for Job db to complete: it was stopped"},
		{"Job is stopped in a failover", "Job", completed, "", suspended(0), "without Job db: it is suspended"},
		{"Job has failed", "Job", completed, "", job(failed, corev1.PodFailed), "waits for Job db to complete: it has failed"},
	} {
		s := dependencies{
			now: time.Now(), members: map[string]Member{"a": {Liveness: Alive}}, pods: []*corev1.Pod{dbPod(tt.status)},
			deployments: []*appsv1.Deployment{fromYAML[appsv1.Deployment](`{metadata: {name: db, uid: d}, spec: {%s}}`, dbTemplate)},
			sets: []*appsv1.ReplicaSet{fromYAML[appsv1.ReplicaSet](
				`{metadata: {name: db-1, uid: set, ownerReferences: [{uid: d, controller: true}]}, spec: {%s}}`, dbTemplate)},
		}
		web := fromYAML[corev1.Pod](`{metadata: {annotations: {rookery.io/options: '{"containers": {"web": {"dependsOn": [
			{"kind": %q, "name": "db", "container": "db", %s}]}}}'}}, spec: {containers: [{name: web}]}}`, tt.kind, tt.on)
		web.CreationTimestamp = metav1.NewTime(s.now)
		if strings.HasSuffix(tt.name, "failover") {
			podoptions.Resume(web, nil)
		}
		if tt.change != nil {
			tt.change(&s)
		}
		d := s.decide(web)
		if len(d.without) > 0 {
			d.waits += "without " + strings.Join(d.without, "; ")
		}
		if d.waits != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, d.waits, tt.want)
		}
	}
}

type fixedMembers struct {
	Members
	all map[string]Member
}

func (m fixedMembers) Snapshot() map[string]Member { return m.all }

func TestSuccession(t *testing.T) {
	evict := func(pod *corev1.Pod) {
		pod.Status.Conditions = append(pod.Status.Conditions, corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue})
	}
	for _, tt := range []struct {
		name, status string
		change       func(*corev1.Pod)
		want         map[string]int32 // nil: the new pod does not take over
	}{
		{"deleted by a user", fmt.Sprintf(dbExited, 0), func(*corev1.Pod) {}, nil},
		{"evicted", dbHealthy, evict, map[string]int32{}},
		{"done, on a dead peer", fmt.Sprintf(dbExited, 0), func(pod *corev1.Pod) { pod.Spec.NodeName = "b" }, map[string]int32{"db": 0}},
		{"failed long ago", fmt.Sprintf(dbExited, 3), evict, map[string]int32{"db": 3}},
		{"failed just now", fmt.Sprintf(dbExited, 3), func(pod *corev1.Pod) {
			evict(pod)
			pod.Status.ContainerStatuses[0].State.Terminated.FinishedAt = metav1.Now()
		}, map[string]int32{}},
		{"evicted long ago", dbHealthy, func(pod *corev1.Pod) { evict(pod); pod.DeletionTimestamp.Time = time.Now().Add(-time.Hour) }, nil},
	} {
		s := &succession{
			pods: cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil), left: map[types.UID]*predecessor{},
			members: fixedMembers{all: map[string]Member{"a": {Liveness: Alive}, "b": {Liveness: Dead}}},
		}
		old := dbPod(tt.status)
		old.DeletionTimestamp = new(metav1.Now())
		tt.change(old)
		pods := podHooks{create: s.create}.around(fake.NewClientset()).CoreV1().Pods("default")
		for i, want := range []map[string]int32{tt.want, nil} { // it has one successor
			s.handler().OnUpdate(old, old)
			next := dbPod("")
			next.Name = fmt.Sprint("db-", i)
			next, err := pods.Create(t.Context(), next, metav1.CreateOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if exited, resumes, err := podoptions.Resumes(next); err != nil || resumes != (want != nil) || !maps.Equal(exited, want) {
				t.Errorf("%s: pod %d has %v, want %v", tt.name, i, next.Annotations, want)
			}
		}
	}
}
