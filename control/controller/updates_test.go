package controller_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/kubernetes/pkg/controller/deployment/util"

	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
)

// version is what the test sees of one.
type version struct{ pods, ready, weight int }

// versions of a Deployment, by the value of their variable V.
func (c *cluster) versions(name string) map[string]version {
	c.t.Helper()
	sets, err := c.admin.AppsV1().ReplicaSets("default").List(c.t.Context(), metav1.ListOptions{LabelSelector: "app=" + name})
	must(c.t, err)
	all := map[string]version{}
	for _, set := range sets.Items {
		v := version{pods: int(*set.Spec.Replicas), ready: int(set.Status.AvailableReplicas), weight: -1}
		if m := rollout.MarkOf(&set); m != nil && set.Labels[rollout.TrafficLabel] != "" {
			v.weight = m.Weight
		}
		all[set.Spec.Template.Annotations["v"]] = v
	}
	return all
}

// release changes the template of a Deployment, and its annotations if there are any.
func (c *cluster) release(name, v, waits string, annotations string) {
	c.t.Helper()
	patch := fmt.Sprintf(`{"metadata":{"annotations":{%s}},"spec":{"template":{"metadata":{"annotations":{"v":%q,"test/waits":%q}}}}}`, annotations, v, waits)
	_, err := c.admin.AppsV1().Deployments("default").Patch(c.t.Context(), name, types.StrategicMergePatchType, []byte(patch), metav1.PatchOptions{})
	must(c.t, err)
}

func (c *cluster) progress(name string) *appsv1.DeploymentCondition {
	d, err := c.admin.AppsV1().Deployments("default").Get(c.t.Context(), name, metav1.GetOptions{})
	must(c.t, err)
	return util.GetDeploymentCondition(d.Status, appsv1.DeploymentProgressing)
}

// TestUpdates takes new versions through their steps, while leaders come and go.
func TestUpdates(t *testing.T) { bubble.Run(t, testUpdates) }

func testUpdates(t *testing.T) {
	c := newCluster(t)
	stop := c.term()
	defer func() { stop() }()
	c.deploy("default", "web", 4)
	c.release("web", "1", "", "")
	c.becomes("the first version is there", func(v map[string]version) bool { return v["1"].ready == 4 && v[""].pods == 0 })
	c.release("web", "1", "", `"rookery.io/update":"canary 25% 600ms, 50%"`)

	c.step("canary", func(t *testing.T) {
		c.release("web", "2", "", "")
		seen, ends, term := map[int]bool{}, time.Now().Add(time.Minute), 4
		for step := 0; time.Now().Before(ends) && !seen[50]; step++ {
			all := c.versions("web")
			if w := all["2"].weight; w >= 0 {
				seen[w] = true
			}
			if all["1"].ready < 4 || all["1"].pods+all["2"].pods > 6 {
				t.Fatalf("in mid-step: %+v", all)
			}
			if step == term { // another peer leads, for twice as long
				stop()
				stop = c.term()
				term, ends = 2*term, time.Now().Add(time.Minute) // a slow machine does nothing in the short ones
			}
			time.Sleep(time.Duration(rand.IntN(40)) * time.Millisecond)
		}
		if !seen[25] || !seen[50] {
			t.Fatalf("the steps were %v", seen)
		}
		c.says("web", corev1.ConditionTrue, "step 2 of 2: 50% of new connections until somebody promotes it")
		c.scale("web", 8)
		c.becomes("scaled in mid-step", func(v map[string]version) bool { return v["1"].ready == 8 && v["2"] == version{4, 4, 50} })

		// A third version replaces the canary.
		c.release("web", "3", "", "")
		c.becomes("a third version", func(v map[string]version) bool {
			return v["1"].ready == 8 && v["2"].pods == 0 && v["3"] == version{4, 4, 50}
		})
		c.promote("web")
		c.becomes("it is promoted", func(v map[string]version) bool {
			return v["3"] == version{8, 8, -1} && v["1"].pods == 0 && v["2"].pods == 0
		})
		c.scale("web", 4)
	})
	c.step("crash loop", func(t *testing.T) {
		c.release("web", "4", "CrashLoopBackOff", "")
		c.becomes("it is taken back", func(v map[string]version) bool {
			return v["3"] == version{4, 4, -1} && v["4"].pods == 0 && c.event("web", "UpdateUndone")
		})
		c.says("web", corev1.ConditionFalse, "has crashed 3 times")
		c.scale("web", 0)
		c.becomes("it sleeps", func(v map[string]version) bool { return v["3"].pods == 0 })
		c.scale("web", 4)
		c.stays("the bad version does not come back", 500*time.Millisecond, func() bool { return c.versions("web")["4"].pods == 0 })
		c.becomes("the stable version is back", func(v map[string]version) bool { return v["3"] == version{4, 4, -1} })
	})
	c.step("errors", func(t *testing.T) {
		c.answers.Store(&rollout.Answers{New: rollout.Count{Requests: 100, Failed: 1}, Old: rollout.Count{Requests: 1900}})
		c.release("web", "4b", "", "")
		c.becomes("it is tried", func(v map[string]version) bool { return v["4b"].weight == 50 })
		c.answers.Store(&rollout.Answers{New: rollout.Count{Requests: 200, Failed: 40}, Old: rollout.Count{Requests: 2800}})
		c.becomes("it is taken back", func(v map[string]version) bool { return v["3"] == version{4, 4, -1} && v["4b"].pods == 0 })
		c.says("web", corev1.ConditionFalse, "20.0% of its 200 responses failed")
		c.answers.Store(nil)
	})
	c.step("blue-green", func(t *testing.T) {
		c.release("web", "5", "", `"rookery.io/update":"blue-green 1s"`)
		c.becomes("it has all connections, and the old one still runs", func(v map[string]version) bool { return v["5"] == version{4, 4, 100} && v["3"].ready == 4 })
		c.becomes("the old one is gone", func(v map[string]version) bool { return v["5"] == version{4, 4, -1} && v["3"].pods == 0 })
	})
	c.step("rolling", func(t *testing.T) {
		c.release("web", "6", "ImagePullBackOff", `"rookery.io/update":null,"rookery.io/undo":"auto"`)
		c.becomes("a rolling update begins", func(v map[string]version) bool { return v["6"].pods > 0 })
		c.release("web", "7", "CrashLoopBackOff", "")
		c.becomes("a rolling update is taken back", func(v map[string]version) bool { return v["5"].ready == 4 && v["6"].pods+v["7"].pods == 0 })
	})
	c.step("not possible", func(t *testing.T) {
		c.release("web", "8", "", `"rookery.io/update":"canary 5%, ","rookery.io/undo":null`)
		c.becomes("a rolling update, and an event", func(v map[string]version) bool { return v["8"].ready == 4 && c.event("web", "UpdateNotPossible") })
	})
	c.step("not possible, and undone", func(t *testing.T) {
		recreate := []byte(`{"spec":{"strategy":{"type":"Recreate","rollingUpdate":null}}}`)
		if _, err := c.admin.AppsV1().Deployments("default").Patch(t.Context(), "web", types.MergePatchType, recreate, metav1.PatchOptions{}); err != nil {
			t.Fatal(err)
		}
		c.release("web", "9", "CrashLoopBackOff", `"rookery.io/update":"canary 5%","rookery.io/undo":"auto"`)
		c.says("web", corev1.ConditionFalse, "has crashed 3 times")
		c.becomes("the old version is back", func(v map[string]version) bool { return v["8"].ready == 4 && v["9"].pods == 0 })
	})
}

// With Recreate, Kubernetes' controller may never see pods of two versions, which is how it learns of an update.
func TestARecreatedVersionIsNotCompleteUntilItRuns(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newCluster(t)
		defer c.term()()
		c.deploy("default", "web", 1)
		recreate := []byte(`{"spec":{"strategy":{"type":"Recreate","rollingUpdate":null}}}`)
		_, err := c.admin.AppsV1().Deployments("default").Patch(t.Context(), "web", types.MergePatchType, recreate, metav1.PatchOptions{})
		must(t, err)
		for _, v := range []struct{ name, waits string }{{"1", "CrashLoopBackOff"}, {"2", ""}, {"1", "CrashLoopBackOff"}, {"2", ""}} {
			c.release("web", v.name, v.waits, "")
			c.becomes("its pod is there", func(now map[string]version) bool { return now[v.name].pods == 1 })
			time.Sleep(5 * time.Second)
			if p := c.progress("web"); (p.Reason == "NewReplicaSetAvailable") != (v.waits == "") {
				t.Fatalf("version %+v: %+v", v, p)
			}
		}
	})
}

// says waits until the condition Progressing has these words.
func (c *cluster) says(name string, status corev1.ConditionStatus, words string) {
	c.t.Helper()
	var p *appsv1.DeploymentCondition
	for deadline := time.Now().Add(time.Minute); p == nil || p.Status != status || !strings.Contains(p.Message, words); time.Sleep(10 * time.Millisecond) {
		if p = c.progress(name); time.Now().After(deadline) {
			c.t.Fatalf("not within a minute: %q: %+v", words, p)
		}
	}
}

// becomes waits until the versions of the Deployment are as wanted.
func (c *cluster) becomes(what string, ok func(map[string]version) bool) {
	c.t.Helper()
	var now map[string]version
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if now = c.versions("web"); ok(now) {
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("not within a minute: %s: %+v, %+v", what, now, c.progress("web"))
		}
	}
}

func (c *cluster) scale(name string, n int) {
	c.t.Helper()
	_, err := c.admin.AppsV1().Deployments("default").Patch(c.t.Context(), name, types.MergePatchType, fmt.Appendf(nil, `{"spec":{"replicas":%d}}`, n), metav1.PatchOptions{})
	must(c.t, err)
}

// promote ends the step that waits for a person.
func (c *cluster) promote(name string) {
	c.t.Helper()
	d, err := c.admin.AppsV1().Deployments("default").Get(c.t.Context(), name, metav1.GetOptions{})
	must(c.t, err)
	way, err := rollout.ParseWay(d.Annotations)
	must(c.t, err)
	sets, err := c.admin.AppsV1().ReplicaSets("default").List(c.t.Context(), metav1.ListOptions{LabelSelector: rollout.TrafficLabel + "=" + rollout.TrafficNew})
	must(c.t, err)
	set := &sets.Items[0]
	m := rollout.MarkOf(set)
	m.Promote(way, time.Now())
	rollout.Write(set, m, rollout.TrafficNew)
	_, err = c.admin.AppsV1().ReplicaSets("default").Update(c.t.Context(), set, metav1.UpdateOptions{})
	must(c.t, err)
}

// allAnswers has what the test says of each version that is being tried.
func (c *cluster) allAnswers(ctx context.Context) map[string]rollout.Answers {
	all := map[string]rollout.Answers{}
	sets, err := c.admin.AppsV1().ReplicaSets("default").List(ctx, metav1.ListOptions{LabelSelector: rollout.TrafficLabel + "=" + rollout.TrafficNew})
	if a := c.answers.Load(); a != nil && err == nil {
		for _, set := range sets.Items {
			all[set.Namespace+"/"+set.Name] = *a
		}
	}
	return all
}
