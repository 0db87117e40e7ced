package render

import (
	"cmp"
	"context"
	"regexp"
	"slices"
)

// whileApplying matches the events of Argo CD's and Helm's hooks that are part of a successful update.
var whileApplying = regexp.MustCompile(`\b((Pre|Post)?Sync|install|upgrade)\b`)

// checkHooks warns of hooks outside a release, which nothing runs in their order. It leaves out the Jobs and pods that
// are meant for a deletion, a failure or a test: they would run at once.
func (u *unit) checkHooks(context.Context) error {
	u.objects = slices.DeleteFunc(u.objects, func(o object) bool {
		annotations, kind := o.GetAnnotations(), o.GetKind()
		if annotations["argocd.argoproj.io/sync-wave"] != "" {
			u.warn("Argo CD's sync waves have no effect: objects are applied in the order of their kinds")
		}
		events := cmp.Or(annotations["argocd.argoproj.io/hook"], annotations["helm.sh/hook"])
		if events == "" || kind != "Job" && kind != "Pod" && kind != "Workflow" {
			return false
		}
		fate, applied := "is left out", whileApplying.MatchString(events)
		if applied {
			fate = "runs as a plain " + kind + ", beside the other workloads and again only when it changes"
		}
		u.warn("%s: the %s hook %s %s. To run it as a hook, put it into the chart of a Helm release, with helm.sh/hook",
			o.place, events, o.GetName(), fate)
		return !applied
	})
	return nil
}
