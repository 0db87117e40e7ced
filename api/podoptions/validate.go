package podoptions

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// Validate says what is wrong with the options of a pod with this spec. path is that of the annotation, and may be nil.
func (o Options) Validate(path *field.Path, pod *v1.PodSpec) field.ErrorList {
	errs := o.Sandbox.validate(path, pod)
	errs = append(errs, o.Resolver.validate(path)...)
	if o.Hostname != "" && (!IsHostName(o.Hostname) || len(o.Hostname) > MaxHostname) {
		errs = append(errs, field.Invalid(path.Child("hostname"), o.Hostname,
			"must be at most 63 letters, digits, hyphens, underscores and dots"))
	}
	containers := slices.Concat(pod.InitContainers, pod.Containers)
	for _, name := range sorted(o.Containers) {
		at := path.Child("containers").Key(name)
		i := slices.IndexFunc(containers, func(c v1.Container) bool { return c.Name == name })
		if i < 0 {
			errs = append(errs, field.Invalid(at, name, "the pod has no such container"))
			continue
		}
		errs = append(errs, o.Container(name).Process.validate(at, pod, &containers[i])...)
		errs = append(errs, o.validateLifecycle(at, pod, &containers[i])...)
	}
	for _, name := range sorted(o.Volumes) {
		at := path.Child("volumes").Key(name)
		i := slices.IndexFunc(pod.Volumes, func(v v1.Volume) bool { return v.Name == name })
		if i < 0 {
			errs = append(errs, field.Invalid(at, name, "the pod has no such volume"))
			continue
		}
		errs = append(errs, o.Volume(name).validate(at, &pod.Volumes[i], containers)...)
	}
	return errs
}

// BeyondBaseline names the options that give a pod more than the Pod Security Standard "baseline" allows, such as
// containers[web].devices. A namespace that enforces "baseline" or "restricted" refuses them.
func (o Options) BeyondBaseline() []string {
	names := o.Sandbox.beyondBaseline()
	for _, container := range sorted(o.Containers) {
		for _, name := range o.Container(container).Process.beyondBaseline() {
			names = append(names, "containers["+container+"]."+name)
		}
	}
	return names
}

// EnforceLabel of a Namespace has the level of the Pod Security Standards that its pods must meet.
const EnforceLabel = "pod-security.kubernetes.io/enforce"

// RawSocketsAnnotation on a Namespace, if it is "true", exempts [Process.RawSockets] from the level baseline. Compose
// gives that option to every service of a namespace without a level, so these keep running when it gets one.
const RawSocketsAnnotation = "rookery.io/allow-raw-sockets"

// AllowsRawSockets tells whether [RawSocketsAnnotation] is in effect.
func AllowsRawSockets(namespace *v1.Namespace) bool {
	return namespace.Labels[EnforceLabel] == "baseline" && namespace.Annotations[RawSocketsAnnotation] == "true"
}

// WithoutRawSockets returns a copy in which no container has that option.
func (o Options) WithoutRawSockets() Options {
	o.Containers = maps.Clone(o.Containers)
	for name, c := range o.Containers {
		if c != nil {
			o.Containers[name] = new(*c)
			o.Containers[name].RawSockets = false
		}
	}
	return o
}

// CheckLevel says which of the options a level of the Pod Security Standards forbids. An empty level forbids none.
func (o Options) CheckLevel(level string) error {
	beyond := o.BeyondBaseline()
	if level == "" || level == "privileged" || len(beyond) == 0 {
		return nil
	}
	return fmt.Errorf("PodSecurity %q: the annotation %s must not set %s", level, Annotation, strings.Join(beyond, ", "))
}

// faults collects what is wrong below one path.
type faults struct {
	path *field.Path
	list field.ErrorList
}

// check notes err, if there is one.
func (f *faults) check(name string, value any, err error) {
	if err != nil {
		f.list = append(f.list, field.Invalid(f.path.Child(name), value, err.Error()))
	}
}

// require notes the rule, unless it holds.
func (f *faults) require(holds bool, name string, value any, rule string) {
	if !holds {
		f.check(name, value, errors.New(rule))
	}
}

// chosen are the sorted keys whose value is true.
func chosen(set map[string]bool) []string {
	return slices.DeleteFunc(sorted(set), func(name string) bool { return !set[name] })
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
