package deploy

import (
	"slices"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/rundigitalplatform/rookery/api/workloads"
)

// action is what `up` does with an object.
type action int

const (
	keep action = iota
	create
	update
	replace // delete, then create: what differs cannot be changed
)

// change is one object of the plan, and what the cluster has under its name.
type change struct {
	want, live *object // live is nil if there is none
	action     action
	// planned and running are the two as workloads, if they are such.
	planned, running *workload
	// newPods: the workload gets another template, or with runsAgain, it is a Job that is ordered to run again.
	newPods, runsAgain bool
	// admitted is a pod of that template as a dry run has returned it, or nil.
	admitted *v1.Pod
}

func (c *change) key() key { return keyOf(c.want) }

// path names the change in a finding, as the user knows it.
func (c *change) path() string {
	if c.planned != nil {
		return servicePath(c.planned.Services[0].Service)
	}
	return c.key().String()
}

func templatePath(fields ...string) []string { return append([]string{"spec", "template"}, fields...) }

func restartedPath() []string { return templatePath("metadata", "annotations", restartedAnnotation) }

// inherited are the annotations of a template that others write: the time of the last restart, and newer images.
func inherited() []string { return []string{restartedAnnotation, workloads.ImageDigestsAnnotation} }

// inherit keeps these, so that the plan neither restarts a workload again nor returns it to an older image.
func (c *change) inherit() error {
	if kind := c.want.GetKind(); c.live == nil || kind != kindDeployment && kind != kindDaemonSet {
		return nil
	}
	for _, name := range inherited() {
		path := templatePath("metadata", "annotations", name)
		if value := field(c.live, path...); value != nil {
			if err := unstructured.SetNestedField(c.want.Object, value, path...); err != nil {
				return err
			}
		}
	}
	return nil
}

// field is nil if the object has none at this path.
func field(o *object, path ...string) any {
	value, _, _ := unstructured.NestedFieldNoCopy(o.Object, path...)
	return value
}

// differs compares an object with what a dry run has made of it.
func differs(live, applied *object) bool {
	essence := func(o *object) map[string]any {
		o = o.DeepCopy()
		delete(o.Object, "status")
		for _, name := range []string{"managedFields", "resourceVersion", "generation"} {
			unstructured.RemoveNestedField(o.Object, "metadata", name)
		}
		return o.Object
	}
	return !equality.Semantic.DeepEqual(essence(live), essence(applied))
}

// settle decides, after the dry runs, which workloads are replaced, or get new pods although their templates are the
// same.
func (u *upgrade) settle() error {
	changes, recreate := u.changes, u.recreates
	for _, c := range changes {
		// A service that leaves for a pod of its own must have ended before it starts there, on the same volumes.
		if c.running != nil && c.newPods && slices.ContainsFunc(changes, func(other *change) bool {
			return other != c && other.planned != nil && other.planned.runsAny(c.running.serviceNames())
		}) {
			c.action = replace
		}
		if c.running == nil || c.action == replace || c.running.Kind == kindJob {
			continue
		}
		// A changed template is not enough: pods of an earlier one may still run, as after a rollback.
		if recreate(c.planned) {
			c.action, c.newPods = update, true
			if err := unstructured.SetNestedField(c.want.Object, now(), restartedPath()...); err != nil {
				return err
			}
		}
	}
	// A Job prepares something for those that wait for it, also for another Job, which comes later in the plan.
	for _, c := range slices.Backward(changes) {
		if c.running == nil || c.running.Kind != kindJob {
			continue
		}
		awaited := slices.ContainsFunc(changes, func(other *change) bool {
			return other.newPods && other.planned.dependsOn(c.planned)
		})
		again := c.running.View.Failure != "" || c.running.Stopped || awaited && c.running.Finished
		if recreate(c.planned) {
			c.action, c.newPods = replace, true
		} else if again && !c.newPods && !u.options.NoStart {
			c.newPods, c.runsAgain = true, true
		}
	}
	return u.leaveStopped()
}
