// Package reload decides when a workload is restarted because a ConfigMap or Secret has changed. It reads the
// annotations of Stakater's Reloader. The functions are pure; package controller carries them out on the leader.
package reload

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// The kinds of object that a workload can follow, as they are in the annotations.
const (
	ConfigMap = "configmap"
	Secret    = "secret"
)

const (
	domain           = "reloader.stakater.com"
	autoAnnotation   = domain + "/auto"
	searchAnnotation = domain + "/search"
	matchAnnotation  = domain + "/match"
	ignoreAnnotation = domain + "/ignore"
	pauseAnnotation  = "deployment." + domain + "/pause-period"
)

// quiet is how long a change waits for others, and for a change of the template that makes the restart unnecessary.
const quiet = 2 * time.Second

// Rules say which objects of its namespace a workload follows.
type Rules struct {
	byKind map[string]rule
	// Delay is the time from the first change to the restart.
	Delay time.Duration
}

type rule struct {
	named        []*regexp.Regexp
	auto, search bool
	// used are the names that the pod refers to.
	used, excluded []string
}

// Annotated tells cheaply whether a workload with these annotations may have rules.
func Annotated(workload map[string]string, template *corev1.PodTemplateSpec) bool {
	return slices.ContainsFunc([]string{ConfigMap, Secret}, func(kind string) bool {
		return decides(workload, kind) || decides(template.Annotations, kind)
	})
}

func decides(annotations map[string]string, kind string) bool {
	keys := []string{autoAnnotation, searchAnnotation, kind + "." + autoAnnotation, kind + "." + domain + "/reload"}
	return slices.ContainsFunc(keys, func(key string) bool {
		_, has := annotations[key]
		return has
	})
}

// Parse reads the annotations of a workload, or else those of its template. With an error it returns the rules that
// could be read.
func Parse(workload map[string]string, template *corev1.PodTemplateSpec) (Rules, error) {
	rules := Rules{byKind: map[string]rule{}, Delay: quiet}
	var errs []error
	for _, kind := range []string{ConfigMap, Secret} {
		annotations := workload
		if !decides(workload, kind) {
			annotations = template.Annotations
		}
		named, err := patterns(annotations, kind+"."+domain+"/reload")
		errs = append(errs, err)
		rules.byKind[kind] = rule{
			named: named, used: Used(&template.Spec, kind), search: annotations[searchAnnotation] == "true",
			auto:     isTrue(annotations[autoAnnotation]) || isTrue(annotations[kind+"."+autoAnnotation]),
			excluded: list(workload[kind+"s.exclude."+domain+"/reload"]),
		}
	}
	if text, has := workload[pauseAnnotation]; has {
		pause, err := time.ParseDuration(text)
		if err != nil || pause <= 0 {
			errs = append(errs, fmt.Errorf("annotation %s: %.50q is not a duration such as 5m", pauseAnnotation, text))
		}
		rules.Delay = max(quiet, pause)
	}
	return rules, errors.Join(errs...)
}

func patterns(annotations map[string]string, key string) (all []*regexp.Regexp, errs error) {
	for _, text := range list(annotations[key]) {
		pattern, err := regexp.Compile("^" + text + "$")
		if err != nil {
			errs = fmt.Errorf("annotation %s: %.50q is neither a name nor a regular expression", key, text)
			continue
		}
		all = append(all, pattern)
	}
	return all, errs
}

func list(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }

func isTrue(text string) bool {
	is, err := strconv.ParseBool(text)
	return is && err == nil
}

// Need tells whether an object of this kind can matter.
func (r Rules) Need(kind string) bool {
	k := r.byKind[kind]
	return len(k.named) > 0 || (k.auto || k.search) && len(k.used) > 0
}

func (r Rules) follow(o Object) bool {
	k := r.byKind[o.Kind]
	switch {
	case o.Ignored || slices.Contains(k.excluded, o.Name):
		return false
	case slices.ContainsFunc(k.named, func(p *regexp.Regexp) bool { return p.MatchString(o.Name) }):
		return true
	}
	return (k.auto || k.search && o.Matches) && slices.Contains(k.used, o.Name)
}

// Used are the sorted names of the ConfigMaps or Secrets that a pod has as volumes or in its environment.
func Used(spec *corev1.PodSpec, kind string) (names []string) {
	for _, r := range References(spec) {
		if r.Kind == kind {
			names = append(names, r.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Reference is a pod's use of a ConfigMap or Secret.
type Reference struct {
	Kind, Name string
	// Optional is true if the pod starts without it.
	Optional bool
}

// References are those of a pod's volumes and environment. An object may come several times.
func References(spec *corev1.PodSpec) (all []Reference) {
	add := func(kind, name string, optional *bool) {
		all = append(all, Reference{kind, name, optional != nil && *optional})
	}
	for _, v := range spec.Volumes {
		switch {
		case v.ConfigMap != nil:
			add(ConfigMap, v.ConfigMap.Name, v.ConfigMap.Optional)
		case v.Secret != nil:
			add(Secret, v.Secret.SecretName, v.Secret.Optional)
		case v.Projected != nil:
			for _, s := range v.Projected.Sources {
				if s.ConfigMap != nil {
					add(ConfigMap, s.ConfigMap.Name, s.ConfigMap.Optional)
				}
				if s.Secret != nil {
					add(Secret, s.Secret.Name, s.Secret.Optional)
				}
			}
		}
	}
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		for _, from := range c.EnvFrom {
			if from.ConfigMapRef != nil {
				add(ConfigMap, from.ConfigMapRef.Name, from.ConfigMapRef.Optional)
			}
			if from.SecretRef != nil {
				add(Secret, from.SecretRef.Name, from.SecretRef.Optional)
			}
		}
		for _, env := range c.Env {
			switch from := env.ValueFrom; {
			case from == nil:
			case from.ConfigMapKeyRef != nil:
				add(ConfigMap, from.ConfigMapKeyRef.Name, from.ConfigMapKeyRef.Optional)
			case from.SecretKeyRef != nil:
				add(Secret, from.SecretKeyRef.Name, from.SecretKeyRef.Optional)
			}
		}
	}
	return all
}

// IsReloader tells whether a pod is of the real Reloader, and whether that watches only its own namespace.
func IsReloader(spec *corev1.PodSpec) (is, namespaced bool) {
	for _, c := range spec.Containers {
		name, _, _ := strings.Cut(c.Image[strings.LastIndexByte(c.Image, '/')+1:], ":")
		if strings.TrimSuffix(name, "@sha256") == "reloader" && strings.Contains(c.Image, "stakater") {
			return true, slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == "KUBERNETES_NAMESPACE" })
		}
	}
	return false, false
}
