package problems

import (
	"cmp"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A site in which versions are rolled out, Jobs run and machines reboot tells nobody anything, for an hour (ROOKERY_FOR).
func TestHealthySiteIsQuiet(t *testing.T) {
	labtest.Soak(t) // admin/status/monitor, TestARebootRaisesNothing
	t.Parallel()
	lasts, err := time.ParseDuration(cmp.Or(os.Getenv("ROOKERY_FOR"), "1h"))
	must(t, err)
	s := newSite(t, "quiet")
	writes := busybox + `, command: [sh, -c, "while date >/data/now; do sleep 5; done"]`
	works := jobSpec(busybox+`, command: [sleep, "5"]`, "")
	sample, err := labtest.Sample(s.Lab)
	must(t, err)
	s.Sh(t, "h1", "rookery apply -f "+sample)
	s.Apply(t, "h1", withClaim("db", "", writes)+workload("StatefulSet", "queue", "replicas: 2", sleeps, "")+workload("DaemonSet", "agent", "", sleeps, "")+
		object("batch/v1", "CronJob", "tick", `spec: {schedule: "* * * * *", jobTemplate: {spec: {template: {`+
			podSpec(busybox+`, command: [sleep, "5"]`, "restartPolicy: OnFailure")+"}}}}")+ingress("api", "kubernetes", ""))
	rounds := 0
	for began := time.Now(); time.Since(began) < lasts; rounds++ {
		job := fmt.Sprint("work-", rounds)
		s.Apply(t, "h1", object("batch/v1", "Job", job, works))
		runs("rookery -n hello rollout restart deployment/hello", "rookery rollout restart deployment/db statefulset/queue daemonset/agent",
			"rookery -n hello rollout status deployment/hello", "rookery rollout status deployment/db", "rookery wait --for=condition=Complete job/"+job)(t, s)
		host := s.Peers()[rounds%3].Name
		must(t, s.Poweroff(t.Context(), host))
		time.Sleep(time.Minute) // as a small board takes
		must(t, start(s, t.Context(), host))
		time.Sleep(5 * time.Minute) // more than the site has to settle
		if events := s.hook.Events(); len(events) > 0 {
			t.Fatalf("in round %d it has told %+v", rounds, events)
		}
	}
	s.healthy(t)
	t.Logf("%d rounds", rounds)
}
