package controller

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// migratedShop has the Deployment db, a completed Job that depends on it, and a pod that depends on that Job.
func migratedShop(dbStatus string) (s dependencies, web *corev1.Pod) {
	const needs = `{annotations: {rookery.io/options: '{"containers": {%q: {"dependsOn": [
		{"kind": %q, "name": %[3]q, "container": %[3]q, "condition": %q}]}}}'}}`
	s.pods = []*corev1.Pod{dbPod(dbStatus)}
	s.deployments = append(s.deployments, fromYAML[appsv1.Deployment](`{metadata: {name: db, uid: d}, spec: {%s}}`, dbTemplate))
	s.sets = append(s.sets, fromYAML[appsv1.ReplicaSet](
		`{metadata: {name: db-1, uid: set, ownerReferences: [{uid: d, controller: true}]}, spec: {%s}}`, dbTemplate))
	s.jobs = append(s.jobs, fromYAML[batchv1.Job](
		`{metadata: {name: migrate}, spec: {template: {metadata: %s}}, status: {conditions: [{type: Complete, status: "True"}]}}`,
		fmt.Sprintf(needs, "migrate", "Deployment", "db", "healthy")))
	return s, fromYAML[corev1.Pod](`{metadata: %s, spec: {containers: [{name: web}]}}`,
		fmt.Sprintf(needs, "web", "Job", "migrate", "completed"))
}

// membersAt has the one peer a as a function of the time since its creation says.
type membersAt struct {
	Members
	began time.Time
	a     func(since time.Duration) Member
}

func (m membersAt) Snapshot() map[string]Member {
	return map[string]Member{"a": m.a(time.Since(m.began))}
}

func TestStartOrderAfterAReboot(t *testing.T) {
	alive, island := Member{Liveness: Alive}, Member{Liveness: Dead, Stale: true}
	always := func(m Member) func(time.Duration) Member { return func(time.Duration) Member { return m } }
	until := func(at time.Duration, before, after Member) func(time.Duration) Member {
		return func(since time.Duration) Member { return map[bool]Member{true: before, false: after}[since < at] }
	}
	const restarted = `containerStatuses: [{name: db, containerID: new, started: true, ready: true, state: {running: {}}}]`
	for _, tt := range []struct {
		name, self, api, own string // the database is on a
		a                    func(time.Duration) Member
		waits                time.Duration
		without              bool
	}{
		{"healthy elsewhere", "b", dbHealthy, "", always(alive), 0, false},
		{"never healthy", "b", dbStarting, "", always(alive), startWait, true},
		{"unhealthy while it recovers", "b", dbSick, "", always(alive), faultWait, true},
		{"ended for good", "b", fmt.Sprintf(dbExited, 1), "", always(alive), 0, true},
		{"on a lost peer", "b", dbHealthy, "", always(Member{Liveness: Dead}), resumeWait, true},
		{"unknown to an island", "b", dbHealthy, "", always(island), startWait, true},
		{"Ready from before the cut", "b", dbHealthy, "", until(time.Minute, Member{Liveness: Alive, Stale: true}, alive), time.Minute, false},
		{"awaited", "b", dbHealthy, "", until(8*time.Minute, Member{Stale: true, Awaited: 1}, alive), 8 * time.Minute, false},
		{"here, and Ready from before the cut", "a", dbHealthy, dbStarting, always(alive), startWait, true},
		{"here, on an island", "a", dbStarting, restarted, always(island), 0, false},
		{"here, and not published yet", "a", dbHealthy, restarted, always(alive), startWait, true},
		{"here", "a", restarted, restarted, always(alive), 0, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, web := migratedShop(tt.api)
				pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{})
				if err := pods.Add(s.pods[0]); err != nil {
					t.Fatal(err)
				}
				began, own := time.Now(), sync.OnceValue(func() *corev1.PodStatus { return &dbPod(tt.own).Status })
				o := StartOrder{
					Self: tt.self, Client: fake.NewSimpleClientset(s.deployments[0], s.sets[0], s.jobs[0]),
					Pods: corelisters.NewPodLister(pods), Members: membersAt{began: began, a: tt.a}, Log: slog.New(slog.DiscardHandler),
				}
				without := o.Await(t.Context(), web, func(types.UID) *corev1.PodStatus { return own() }, func(waits string) {
					if !strings.HasPrefix(waits, "waits for Deployment db to be healthy") {
						t.Errorf("it %s", waits)
					}
				})
				if took := time.Since(began).Truncate(time.Second); took != tt.waits || (len(without) > 0) != tt.without {
					t.Errorf("it starts after %v without %q", took, without)
				}
			})
		})
	}
}

func TestASuccessorWaitsThroughAnOutage(t *testing.T) {
	s, web := migratedShop(dbHealthy)
	s.now = time.Unix(0, 0) // the leader's clock
	web.CreationTimestamp = metav1.NewTime(s.now.AddDate(50, 0, 0))
	podoptions.Resume(web, nil)
	g := &gatekeeper{timer: time.NewTimer(time.Hour), outages: map[types.UID]time.Time{}}
	defer g.timer.Stop()
	for i, step := range []struct {
		a      Member
		status string
		waits  bool
	}{
		{Member{Stale: true, Awaited: time.Minute}, dbHealthy, true},
		{Member{Liveness: Alive, Stale: true, Awaited: time.Minute}, dbHealthy, true},
		{Member{Liveness: Alive}, dbStarting, true},
		{Member{Liveness: Alive}, dbHealthy, false},
	} {
		s.now, s.members, s.pods[0] = s.now.Add(2*time.Minute), map[string]Member{"a": step.a}, dbPod(step.status)
		if d := g.decide(s, web, g.outages[web.UID]); (d.waits != "") != step.waits || len(d.without) > 0 {
			t.Errorf("step %d: %+v", i, d)
		}
	}
}

func TestPodsStayWithAVolumeThatWaits(t *testing.T) {
	for pod, want := range map[string]bool{
		"ReplicaSet data@h1 pending": true, "Job data@h1": true, "ReplicaSet": false, "StatefulSet": false, "ReplicaSet data@h2": false,
	} {
		site := cutOffWith(time.Now(), pod)
		if site.awaitsVolume(site.pods[0], Member{Awaited: time.Minute}) != want || site.awaitsVolume(site.pods[0], Member{}) {
			t.Errorf("%s should stay during the wait: %t", pod, want)
		}
	}
}
