package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/kubernetes/pkg/util/parsers"
	"k8s.io/utils/ptr"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// jobs are the problems of Jobs of no CronJob.
func (c comparison) jobs() (all []adminwire.Problem) {
	for _, job := range c.Jobs {
		if ref := metav1.GetControllerOfNoCopy(job); ref != nil && ref.Kind == "CronJob" || job.DeletionTimestamp != nil {
			continue
		}
		if p, is := c.job(job); is {
			all = append(all, c.about("Job", job, p))
		}
	}
	return all
}

// ended is the condition that ended a Job; nil while it runs.
func ended(job *batchv1.Job) *batchv1.JobCondition {
	for i, cond := range job.Status.Conditions {
		if (cond.Type == batchv1.JobFailed || cond.Type == batchv1.JobComplete) && cond.Status == corev1.ConditionTrue {
			return &job.Status.Conditions[i]
		}
	}
	return nil
}

// job says that a Job has failed, or does not get on. That its pods fail and are tried again is as declared.
func (c comparison) job(job *batchv1.Job) (adminwire.Problem, bool) {
	if end := ended(job); end != nil {
		p := adminwire.Problem{
			What: reasoned("has failed", end.Message, c.lastFailure(job)),
			Do:   failedJobAdvice(job), See: adminwire.SeeLogs,
			Cure: failedJobCure(job),
		}
		if s := c.composed[owner{"Job", job.Namespace, job.Name}]; s.exists() {
			p.What, p.Cure = reasoned("has failed", cmp.Or(c.lastFailure(job), end.Message)), startCure()
			p.Do = "read its log: " + s.command("logs") + "; `rookery compose up -d` in the project's directory runs it again"
		}
		return p, end.Type == batchv1.JobFailed
	}
	if ptr.Deref(job.Spec.Suspend, false) {
		return adminwire.Problem{}, false
	}
	pods := c.podsOf[owner{"Job", job.Namespace, job.Name}]
	if len(pods) == 0 {
		p := adminwire.Problem{What: "has no pod", Early: adminwire.Hidden, Patience: longTime} // more than the pause between two tries
		if why := c.warning(job); why != "" {
			p.What, p.Patience = reasoned(p.What, why), settleTime
		}
		return p, true
	}
	p, stuck := c.stuck(slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return pod.Status.Phase != corev1.PodPending }))
	p.What = reasoned("does not start", p.What)
	return p, stuck
}

// lastFailure says how the container of a Job has ended that failed last; empty if its pods are gone.
func (c comparison) lastFailure(job *batchv1.Job) (why string) {
	var at time.Time
	for _, pod := range c.Pods {
		if pod.Status.Phase != corev1.PodFailed || ownerOf(pod) != (owner{"Job", job.Namespace, job.Name}) {
			continue
		}
		for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			if end := s.State.Terminated; end != nil && end.ExitCode != 0 && end.FinishedAt.After(at) {
				at, why = end.FinishedAt.Time, s.Name+" ended with "+ending(end)
			}
		}
	}
	return why
}

func (c comparison) cronJobs() (all []adminwire.Problem) {
	for _, cron := range c.CronJobs {
		if ptr.Deref(cron.Spec.Suspend, false) || cron.DeletionTimestamp != nil {
			continue
		}
		p, is := c.lastRun(cron)
		if !is || p.Early == adminwire.Hidden {
			if other, fruitless := unsuccessful(cron); fruitless {
				p, is = other, true
			}
		}
		if is {
			all = append(all, c.about("CronJob", cron, p))
		}
		if due := next(cron, ptr.Deref(cron.Status.LastScheduleTime, cron.CreationTimestamp).Time); !due.IsZero() && due.Before(c.Now) {
			p := adminwire.Problem{ID: "schedule", Early: adminwire.Hidden, Patience: settleTime}
			why := c.warning(cron)
			if len(cron.Status.Active) > 0 && cron.Spec.ConcurrencyPolicy == batchv1.ForbidConcurrent {
				why, p.Patience = "the previous run is still active", time.Hour
			}
			p.What = reasoned("was due at "+due.Local().Format(time.DateTime)+", and has not run", why)
			all = append(all, c.about("CronJob", cron, p))
		}
	}
	return all
}

// lastRun is the problem of a run of a CronJob since its last success. A failure counts until a later run succeeds.
func (c comparison) lastRun(cron *batchv1.CronJob) (adminwire.Problem, bool) {
	runs := slices.DeleteFunc(slices.Clone(c.Jobs), func(job *batchv1.Job) bool {
		return !metav1.IsControlledBy(job, cron) || job.DeletionTimestamp != nil
	})
	slices.SortFunc(runs, func(a, b *batchv1.Job) int {
		return cmp.Or(b.CreationTimestamp.Compare(a.CreationTimestamp.Time), cmp.Compare(b.Name, a.Name))
	})
	var passing *adminwire.Problem
	for _, job := range runs {
		if success := cron.Status.LastSuccessfulTime; ended(job) != nil && success != nil && success.After(job.CreationTimestamp.Time) {
			break // that Job may be deleted already
		}
		p, is := c.job(job)
		p.What = "has a run, " + job.Name + ", that " + p.What
		if is && p.Early == "" {
			return p, true
		}
		if is && passing == nil {
			passing = &p
		}
		if ended(job) != nil {
			break
		}
	}
	return ptr.Deref(passing, adminwire.Problem{}), passing != nil
}

// unsuccessful says by its status alone that the runs of a CronJob do not succeed: failed Jobs may be deleted at once, and
// those that hang be replaced.
func unsuccessful(cron *batchv1.CronJob) (p adminwire.Problem, is bool) {
	last, success := cron.Status.LastScheduleTime, ptr.Deref(cron.Status.LastSuccessfulTime, cron.CreationTimestamp)
	if last == nil || !success.Before(last) {
		return p, false
	}
	p = adminwire.Problem{
		What: "has had no successful run since " + success.Local().Format(time.DateTime), Early: adminwire.Hidden,
		See: adminwire.SeeLogs, Do: fmt.Sprintf("read its log with `rookery crashes -n %s %s`, and its events with %s",
			cron.Namespace, cron.Name, command("describe cronjob", cron)),
	}
	if len(cron.Status.Active) == 0 {
		p.Cure = runNow()
		return p, true
	}
	// One is under way, and one before it was due in vain. That is also so after a pause: it has two periods to succeed.
	first := next(cron, success.Time)
	p.Patience = max(longTime, 2*next(cron, first).Sub(first))
	return p, first.Before(last.Time)
}

// next is when a run of a CronJob is due after a time; zero: never.
func next(cron *batchv1.CronJob, after time.Time) time.Time {
	text := cron.Spec.Schedule
	if zone := cron.Spec.TimeZone; zone != nil {
		text = "TZ=" + *zone + " " + text
	}
	schedule, err := parsers.ParseCronScheduleWithPanicRecovery(text)
	if err != nil {
		return time.Time{} // the API takes none such
	}
	return schedule.Next(after.Local())
}
