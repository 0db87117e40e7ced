package podoptions

import (
	"fmt"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
)

func TestLifecycleIsValidated(t *testing.T) {
	pod := &v1.PodSpec{
		InitContainers:  []v1.Container{{Name: "init"}},
		Containers:      []v1.Container{{Name: "a"}, {Name: "b"}},
		SecurityContext: &v1.PodSecurityContext{RunAsNonRoot: new(true)},
	}
	const onA, onB = `{"dependsOn": [{"container": "a", "condition": "started"}]}`, `{"dependsOn": [{"container": "b", "condition": "healthy"}]}`
	for containers, want := range map[string]string{
		`"a": ` + onB:                   "",
		`"a": ` + onB + `, "b": ` + onA: "wait for itself",
		`"a": ` + onA:                   "wait for itself",
		`"init": ` + onA:                "an init container has no",
		`"a": {"dependsOn": [{"container": "c", "condition": "started"}]}`:                             "no such container",
		`"a": {"dependsOn": [{"container": "b", "condition": "ready"}]}`:                               "the condition must be",
		`"a": {"dependsOn": [{"kind": "Pod", "name": "x", "container": "x", "condition": "started"}]}`: "the kind must be",
		`"a": {"dependsOn": [{"kind": "Job", "name": "x", "container": "a", "condition": "started"}]}`: "",
		`"a": {"restart": {}}`:                                     "not a restart policy",
		`"a": {"restart": {"policy": "no", "delay": "-1s"}}`:       "negative",
		`"a": {"healthcheck": {"test": ["curl", "x"]}}`:            "write CMD",
		`"a": {"healthcheck": {"retries": -1}}`:                    "negative",
		`"a": {"preStop": [{"command": []}]}`:                      "must have a command",
		`"a": {"postStart": [{"command": ["x"], "user": "root"}]}`: "runAsNonRoot",
		`"a": {"postStart": [{"command": ["x"], "user": "33"}]}`:   "",
	} {
		o, err := Of(map[string]string{Annotation: `{"containers": {` + containers + `}}`})
		if err != nil {
			t.Fatal(err)
		}
		if errs := o.Validate(nil, pod); (len(errs) == 0) != (want == "") || !strings.Contains(fmt.Sprint(errs), want) {
			t.Errorf("%s: %v, want %q", containers, errs, want)
		}
	}
}
