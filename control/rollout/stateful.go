package rollout

import (
	"fmt"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/health"
)

// UndoneAnnotation of a StatefulSet has the revision to which it was rolled back, a space, and the reason.
const UndoneAnnotation = "rookery.io/undone"

// statefulDeadline is a Deployment's default progress deadline. A StatefulSet has no such field.
const statefulDeadline = 10 * time.Minute

// StatefulTakenBack is why a StatefulSet was rolled back to the revision that it has; "": it was not.
func StatefulTakenBack(set *appsv1.StatefulSet) string {
	if revision, why, _ := strings.Cut(set.Annotations[UndoneAnnotation], " "); revision == set.Status.UpdateRevision {
		return why
	}
	return ""
}

// StatefulFailure says why the version of a StatefulSet that has these pods has to go; "": it need not.
func StatefulFailure(pods []*corev1.Pod, now time.Time) string {
	pods = living(pods)
	if why := anyBroken(pods); why != "" {
		return why
	}
	for _, pod := range pods {
		if !health.Ready(pod) && now.Sub(health.UnreadySince(pod)) > statefulDeadline {
			why := fmt.Sprintf("pod %s was not ready within %v", pod.Name, statefulDeadline)
			return withObstacle(why, worstFrom(health.Waiting, pods...))
		}
	}
	return ""
}
