package controller_test

import (
	"testing"
	"time"

	kstatus "github.com/fluxcd/cli-utils/pkg/kstatus/status"
	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/kubectl/pkg/cmd/util"
	"k8s.io/kubectl/pkg/polymorphichelpers"

	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/internal/testing/bubble"
)

func (c *cluster) web() *appsv1.Deployment {
	c.t.Helper()
	d, err := c.admin.AppsV1().Deployments("default").Get(c.t.Context(), "web", metav1.GetOptions{})
	must(c.t, err)
	d.APIVersion, d.Kind = "apps/v1", "Deployment"
	return d
}

// verdict is what Helm and Flux make of the Deployment.
func (c *cluster) verdict() kstatus.Status {
	c.t.Helper()
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(c.web())
	must(c.t, err)
	result, err := kstatus.Compute(&unstructured.Unstructured{Object: fields})
	must(c.t, err)
	return result.Status
}

// kubectlUndo is that of a kubectl that knows nothing of Rookery.
func (c *cluster) kubectlUndo() {
	c.t.Helper()
	undo, err := polymorphichelpers.RollbackerFor(schema.GroupKind{Group: "apps", Kind: "Deployment"}, c.admin)
	must(c.t, err)
	_, err = undo.Rollback(c.web(), nil, 0, util.DryRunNone)
	must(c.t, err)
}

// runsAlone waits for that, and fails if Helm would have given up on the way.
func (c *cluster) runsAlone(v string) {
	c.t.Helper()
	c.becomes("version "+v+" runs alone", func(all map[string]version) bool {
		verdict, pods := c.verdict(), 0
		if verdict == kstatus.FailedStatus {
			c.t.Fatalf("on the way to version %s: %+v", v, c.progress("web"))
		}
		for _, version := range all {
			pods += version.pods
		}
		return all[v] == version{4, 4, -1} && pods == 4 && verdict == kstatus.CurrentStatus
	})
}

func TestGoingBack(t *testing.T) { bubble.Run(t, testGoingBack) }

func testGoingBack(t *testing.T) {
	c := newCluster(t)
	defer c.term()()
	c.deploy("default", "web", 4)
	c.release("web", "1", "", "")
	c.runsAlone("1")
	c.release("web", "1", "", `"rookery.io/update":"canary 10%"`)
	c.release("web", "2", "", `"rookery.io/update":"canary 5%"`)
	c.becomes("a canary", func(v map[string]version) bool { return v["2"].weight == 5 })
	c.promote("web")
	c.runsAlone("2")
	for _, want := range []string{"1", "2"} {
		c.kubectlUndo()
		c.runsAlone(want)
		if has := c.web().Annotations; has[rollout.UpdateAnnotation] != "canary 5%" || has[rollout.MarkAnnotation] != "" {
			t.Errorf("back at version %s the annotations are %v", want, has)
		}
	}

	c.release("web", "3", "CrashLoopBackOff", "")
	c.eventually("Helm hears of the failure", func() bool { return c.verdict() == kstatus.FailedStatus })
	c.becomes("its pods are gone", func(v map[string]version) bool { return v["3"].pods == 0 })
	c.kubectlUndo()
	c.runsAlone("2")

	c.release("web", "4", "", `"rookery.io/update":"blue-green 1h"`)
	c.becomes("Helm is content after the switch", func(v map[string]version) bool {
		return v["4"].weight == 100 && v["2"].ready == 4 && c.verdict() == kstatus.CurrentStatus
	})
	c.release("web", "5", "CreateContainerConfigError", "")
	waits := func(v map[string]version) bool {
		return v["5"] == version{4, 0, 0} && v["4"] == version{4, 4, -1} && v["2"].pods == 0
	}
	c.becomes("the version that was switched to is the stable one", waits)
	c.stays("a version waits for its Secret", time.Second/2, func() bool { return waits(c.versions("web")) })
	c.release("web", "1", "", "")
	c.runsAlone("1")
}
