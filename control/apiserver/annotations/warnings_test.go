package annotations

import (
	"cmp"
	"errors"
	"strings"
	"testing"
)

func TestWarnings(t *testing.T) {
	for _, tt := range []struct {
		kind, owner string
		field       Field
		key, want   string
	}{
		{"Deployment", "", Annotation, "rookery.io/update", ""},
		{"Deployment", "", Annotation, "rookery.io/rollout", ""},
		{"Deployment", "", Annotation, "rookery.io/udpate", `did you mean "rookery.io/update"?`},
		{"Deployment", "", Annotation, "rookery.io/update-strategy", `did you mean "rookery.io/update"?`},
		{"Deployment", "", Annotation, "Rookery.io/Update", `did you mean "rookery.io/update"?`},
		{"Deployment", "", Annotation, "rookey.io/update", `did you mean "rookery.io/update"?`},
		{"Deployment", "", Annotation, "rookery.com/update", `did you mean "rookery.io/update"?`},
		{"Deployment", "", Annotation, "rookery.io/colour", "no such annotation; its reference"},
		{"Deployment", "", Annotation, "rook.io/update", ""},
		{"Deployment", "", Annotation, "rookery.example.com/owner", ""},
		{"Deployment", "", Annotation, "update", ""},
		{"Deployment", "", Label, "rookery.io/update", "move it to metadata.annotations"},
		{"Pod", "Deployment", Annotation, "rookery.io/update", "to metadata.annotations of the Deployment itself"},
		{"Pod", "Deployment", Annotation, "rookery.io/accept-problems", "of the Deployment itself"},
		{"Pod", "Deployment", Annotation, "rookery.io/rebalance", ""},
		{"Pod", "Deployment", Label, "rookery.io/version", "it belongs in the labels of a Service"},
		{"Pod", "StatefulSet", Annotation, "rookery.io/failover", ""},
		{"Pod", "", Annotation, "rookery.io/accept-problems", ""},
		{"StatefulSet", "", Annotation, "rookery.io/failover", "a PersistentVolumeClaim, or a Pod or pod template"},
		{"StatefulSet", "", Annotation, "rookery.io/update", "it belongs in the annotations of a Deployment"},
		{claim, "StatefulSet", Annotation, "rookery.io/snapshots", ""},
		{claim, "", Annotation, "rookery.io/snapshot", `did you mean "rookery.io/snapshots"?`},
		{volume, "", Annotation, "rookery.io/max-lag", "of a PersistentVolumeClaim"},
		{"Service", "", Annotation, "rookery.io/version", "move it to metadata.labels"},
		{"Service", "", Annotation, "ingress.rookery.io/timeout", "of an Ingress"},
		{"EndpointSlice", "", Label, "rookery.io/version", ""},
		{"Gateway", "", Annotation, "gateway.rookery.io/acme", `did you mean "ingress.rookery.io/acme"?`},
	} {
		value := cmp.Or(map[string]string{rebalance: "on", acceptProblems: "true", "rookery.io/version": "new"}[tt.key], "x")
		m := Metadata{Kind: tt.kind, Owner: tt.owner, Path: "metadata", Annotations: map[string]string{tt.key: value}}
		if tt.field == Label {
			m.Labels, m.Annotations = m.Annotations, nil
		}
		got := strings.Join(Warnings(m, Metadata{}, nil), "\n")
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s %s on a %s of %q: warned %q, want %q", tt.field, tt.key, tt.kind, tt.owner, got, tt.want)
		}
		if again := Warnings(m, m, nil); len(again) > 0 {
			t.Errorf("%s was there before: warned %q", tt.key, again)
		}
	}
}

func TestIgnoredKeysGetNoWarning(t *testing.T) {
	m := Metadata{Kind: "Ingress", Annotations: map[string]string{
		"ingress.rookery.io/colour": "red", ignoreAnnotations: "a.example/b, ingress.rookery.io/colour",
	}}
	if got := Warnings(m, Metadata{}, nil); len(got) > 0 {
		t.Errorf("warned %q", got)
	}
}

func TestInvalidValues(t *testing.T) {
	check := func(_, value string) error {
		if value == "30" {
			return errors.New("write a duration")
		}
		return nil
	}
	for _, tt := range []struct{ kind, key, value, want string }{
		{claim, "rookery.io/keep-deleted", "30d", ""},
		{claim, "rookery.io/keep-deleted", "30", `annotations[rookery.io/keep-deleted] has the invalid value "30": write a duration`},
		{"Deployment", rebalance, "off", ""},
		{"Deployment", rebalance, "true", `it counts as "off"`},
		{"Service", "rookery.io/version", "canary", `write "new" or "stable"`},
		{"Namespace", shareWith, "shop, blog,", ""},
		{"Namespace", shareWith, "*", ""},
		{"Namespace", shareWith, "shop blog", "separated by commas"},
		{"Namespace", shareWith, "team-*", "whole names"},
		{"Node", acceptProblems, "Yes", ""},
		{"Node", acceptProblems, "survival/quorum", `write "true" or "false"`},
		{"Gateway", "ingress.rookery.io/acme", "True", `write "true" or "false"`},
		{"Ingress", "ingress.rookery.io/acme", "True", ""},
	} {
		m := Metadata{Kind: tt.kind, Path: "metadata", Annotations: map[string]string{tt.key: tt.value}}
		if tt.kind == "Service" {
			m.Labels, m.Annotations = m.Annotations, nil
		}
		got := strings.Join(Warnings(m, Metadata{}, check), "\n")
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%s=%s on a %s: warned %q, want %q", tt.key, tt.value, tt.kind, got, tt.want)
		}
	}
}
