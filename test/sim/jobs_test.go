package sim

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	jobutil "k8s.io/kubernetes/pkg/controller/job/util"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// migration is a Job as Compose makes one, without its options. It runs until it is stopped, and then exits with 0.
var migration = `
apiVersion: batch/v1
kind: Job
metadata: {name: migrate}
spec:
  backoffLimit: 0
  podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]}
  template:
    metadata: {labels: {app: migrate}}
    spec:
      restartPolicy: Never
      containers: [{name: web, image: ` + strconv.Quote(WebImage) + `}]`

// awaitMigration waits until the Job has finished in this way; "": until it has not.
func awaitMigration(s *Site, want batchv1.JobConditionType) {
	s.Await(time.Minute, fmt.Sprintf("the Job to be %q", want), func() error {
		job, err := ask(s.Serving()[0], func(ctx context.Context, c *Client) (*batchv1.Job, error) {
			return c.Kube.BatchV1().Jobs(namespace).Get(ctx, "migrate", metav1.GetOptions{})
		})
		if err != nil {
			return err
		}
		if _, how := jobutil.FinishedCondition(job); how != want || job.Status.Failed > 0 {
			return fmt.Errorf("its status is %+v", job.Status)
		}
		return nil
	})
}

func TestAnInterruptedMigrationRunsAgain(t *testing.T) {
	for name, interrupt := range map[string]func(*Site, *Peer, *v1.Pod){
		"drain":    func(s *Site, host *Peer, _ *v1.Pod) { s.Must(host.Drain(host.Name)) },
		"deletion": func(s *Site, host *Peer, pod *v1.Pod) { s.Must(host.DeletePod(pod.Name)) },
		"shutdown": func(_ *Site, host *Peer, _ *v1.Pod) { host.ShutDown() },
		"shutdown without quorum": func(s *Site, host *Peer, _ *v1.Pod) {
			s.CutPower(s.Others(host)...)
			host.ShutDown()
			time.Sleep(2 * time.Minute)
			for _, p := range s.Peers {
				p.Repair()
			}
			host.AwaitServing()
		},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, 3, func(s *Site) {
				u := unit{"migrate", 1}
				s.Must(s.Peers[0].Apply("migrate", composed(migration, "")))
				first := u.pod(s, "start")
				interrupt(s, s.Peer(first.Spec.NodeName), first)
				time.Sleep(time.Minute)
				if u.pod(s, "start").UID == first.UID {
					s.Fatalf("%s was not interrupted", first.Name)
				}
				awaitMigration(s, "")
			})
		})
	}
}

func TestAPlainJobEndsAsInKubernetes(t *testing.T) {
	Run(t, 1, func(s *Site) {
		p := s.Peers[0]
		s.Must(p.Apply("migrate", migration))
		pod := p.AwaitReplicas("migrate", 1, time.Minute)[0]
		if p.Order(podoptions.VerbRestart, pod.Name) == nil {
			s.Fatalf("it takes an order to run again")
		}
		s.Must(p.DeletePod(pod.Name))
		awaitMigration(s, batchv1.JobComplete)
	})
}

func TestAnOrderRunsAMigrationAgainOnItsPeer(t *testing.T) {
	Run(t, 3, func(s *Site) {
		p, u := s.Peers[0], unit{"migrate", 1}
		s.Must(p.Apply("migrate", composed(migration, "")))
		pod := u.pod(s, "start")
		// The Job's controller counts the end after a second. Orders come before that, just after it, and long after.
		for _, pause := range []time.Duration{-1, 0, 500 * time.Millisecond, 1500 * time.Millisecond, 2500 * time.Millisecond, time.Minute} {
			verb := podoptions.VerbRestart
			if pause >= 0 {
				verb = podoptions.VerbStart
				s.Must(p.Order(podoptions.VerbStop, pod.Name))
				time.Sleep(pause)
			}
			s.Must(p.Order(verb, pod.Name))
			time.Sleep(5 * time.Second)
			running, next := len(u.containers(s)), u.pod(s, "start")
			if running != 1 || next.UID == pod.UID || next.Spec.NodeName != pod.Spec.NodeName {
				s.Fatalf("after %v, %d run: %s on %s follows %s on %s", pause, running, next.Name, next.Spec.NodeName, pod.Name, pod.Spec.NodeName)
			}
			awaitMigration(s, "")
			pod = next
		}
	})
}
