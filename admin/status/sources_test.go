package status

import (
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

func TestSources(t *testing.T) {
	const current, offline = "current: {name: v1}, ", "failures: [{step: Fetch, message: no route}]"
	for text, want := range map[string]string{
		"status: {" + current + "}":                           "",
		"status: {rejected: {name: v2, byHand: true}}":        "",
		"status: {" + offline + "}":                           "fetch|||0s|cannot be fetched: no route",
		"status: {" + current + offline + "}":                 "fetch||remark|30m0s|cannot be fetched: no route",
		"status: {failures: [{step: Undo, revision: v2}]}":    "undo|critical||0s|cannot undo v2",
		"status: {failures: [{step: New, message: why}]}":     "new|||0s|fails at the step New: why",
		"status: {rejected: {name: v2, reason: r, data: d}}":  "rejected|||0s|has undone v2: r; d",
		"status: {update: {name: v2, phase: Watching}}":       "update||hidden|22m0s|has applied v2, and is checking its health",
		"status: {next: {name: v2}}":                          "next||remark|2h0m0s|is pulling the images of v2",
		"status: {next: {name: v2, pulled: true}}":            "next||hidden|10m0s|has v2 ready, and does not apply it",
		"spec: {hold: stocktaking}, status: {next: {}}":       "hold|remark||0s|is on hold: stocktaking",
		"status: {retained: [{kind: Namespace, name: shop}]}": "retained|remark||0s|no longer declares these objects, which were not pruned: Namespace shop",
		"metadata: {generation: 1}":                           "observed||hidden|10m0s|was created or edited, and has not been synced since",

		"status: {" + current + "failures: [{step: Images, revision: v2}]}": "images||remark|2m0s|cannot get the images of v2",

		"spec: {window: 02:00-03:00 UTC}, status: {next: {name: v2, pulled: true}}": "window|remark||0s|has v2 ready for its window, 02:00-03:00 UTC",
		"status: {update: {name: v2, phase: Failed}, rejected: {reason: r}}":        "failed|||0s|has applied v2, which has failed and is still in place: r",
	} {
		source := parse[delivery.Source]("{%s}", text)
		source.Namespace, source.Name = "shop", "app"
		got := ""
		for _, p := range (comparison{Objects: Objects{Now: noon, Sources: []*delivery.Source{source}}}).sources() {
			got += fmt.Sprintf("%s|%s|%s|%s|%s", strings.TrimPrefix(p.ID, "source/shop/app/"), p.Severity, p.Early, p.Patience,
				strings.TrimPrefix(p.What, "Source shop/app "))
		}
		if got != want {
			t.Errorf("%s:\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestDeletingRetainedDataIsNotAdvised(t *testing.T) {
	const (
		claim  = "{kind: PersistentVolumeClaim, namespace: shop, name: data}"
		mounts = "spec: {volumes: [{persistentVolumeClaim: {claimName: data}}]}"
	)
	source := parse[delivery.Source]("{status: {retained: [%s, {kind: Namespace, name: shop}]}}", claim)
	bound := parse[corev1.PersistentVolumeClaim]("{metadata: {namespace: shop, name: data}, spec: {volumeName: pv}}")
	problems := func(o Objects) string {
		o.Claims = append(o.Claims, bound)
		return fmt.Sprint(comparison{Objects: o}.retained(source))
	}
	if got := problems(Objects{}); !strings.Contains(got, "under its old name") || strings.Contains(got, "delete") {
		t.Errorf("unused: %s", got)
	}
	for user, o := range map[string]Objects{
		"a pod":          {Pods: []*corev1.Pod{parse[corev1.Pod]("{metadata: {namespace: shop}, %s}", mounts)}},
		"another Source": {Sources: []*delivery.Source{parse[delivery.Source]("{status: {inventory: [%s]}}", claim)}},
		"a stopped Deployment": {Deployments: []*appsv1.Deployment{
			parse[appsv1.Deployment]("{metadata: {namespace: shop}, spec: {template: {%s}}}", mounts),
		}},
	} {
		if got := problems(o); got != "[]" {
			t.Errorf("in use by %s: %s", user, got)
		}
	}
}
