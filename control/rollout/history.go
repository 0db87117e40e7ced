package rollout

import (
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	util "k8s.io/kubectl/pkg/util/deployment"
)

// served tells whether a version has had all connections and was not taken back: then going to it is going back. Of one that
// has no mark, from before the Deployment had a strategy of ours, that is assumed if it came before the current version.
func served(set, current *appsv1.ReplicaSet) bool {
	if m := MarkOf(set); m != nil {
		return m.Undone == "" && (m.Served || m.Passed || m.switched())
	}
	return revision(set) > 0 && revision(set) < revision(current)
}

// goesBack is [served] of the Deployment's template, which Kubernetes may have given the highest revision already.
func (v versions) goesBack() bool {
	if served(v.next, v.stable) {
		return true
	}
	history := v.next.Annotations[util.RevisionHistoryAnnotation]
	former, err := strconv.ParseInt(history[strings.LastIndexByte(history, ',')+1:], 10, 64)
	return MarkOf(v.next) == nil && err == nil && former < revision(v.stable)
}

// retired is all that is remembered of a version that is neither the new nor the stable one.
func retired(set, current *appsv1.ReplicaSet) *Mark { return &Mark{Served: served(set, current)} }

// inherit gives a ReplicaSet the Deployment's annotations about updates. `kubectl rollout undo` replaces a Deployment's
// annotations by those of a ReplicaSet, and so it changes none of these.
func inherit(set *appsv1.ReplicaSet, d *appsv1.Deployment) (changed bool) {
	for _, key := range []string{UpdateAnnotation, UndoAnnotation} {
		if differs(set, d, key) {
			changed = put(&set.Annotations, key, d.Annotations[key]) || changed
		}
	}
	return changed
}

// differs is false of an annotation that is too long to be read: that is not worth a copy.
func differs(set *appsv1.ReplicaSet, d *appsv1.Deployment, key string) bool {
	return len(d.Annotations[key]) <= maxAnnotation && set.Annotations[key] != d.Annotations[key]
}

// KeepRevision corrects a ReplicaSet that Kubernetes' controller is about to write. After a version was taken back, [View] has
// it take the stable one for the newest revision. Then `kubectl rollout undo` would go to the version that has failed.
func KeepRevision(d *appsv1.Deployment, sets []*appsv1.ReplicaSet, w Way, set *appsv1.ReplicaSet) {
	if next, stable := Attempt(d, sets, w); next != nil && MarkOf(next).Undone != "" && stable.UID == set.UID {
		for _, key := range []string{util.RevisionAnnotation, util.RevisionHistoryAnnotation} {
			put(&set.Annotations, key, stable.Annotations[key])
		}
	}
}
