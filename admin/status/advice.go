package status

import (
	"fmt"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
)

// command is a quoted command line for an object, ready to be pasted into a shell.
func command(verb string, obj metav1.Object, flags ...string) string {
	if namespace := obj.GetNamespace(); namespace != "" {
		verb = "-n " + namespace + " " + verb
	}
	return "`rookery " + strings.Join(append([]string{verb, obj.GetName()}, flags...), " ") + "`"
}

// undoAdvice is a further sentence that says how to take a workload's update back.
func (c comparison) undoAdvice(w workload, flags ...string) string {
	undo := command("rollout undo "+strings.ToLower(w.Kind), w.Object, flags...)
	if c.composed[w.owner()].exists() {
		return ". To undo the update, take the edit back and run `rookery compose up -d`; or, until the next `up`: " + undo
	}
	return ". To undo the update: " + undo
}

// dismissal says how to end the warning of a Checkpoint.
func dismissal(cp *checkpoint.Checkpoint) string {
	return "To dismiss this warning: " + command("delete checkpoint", cp)
}

// failedJobAdvice is [failedJobCure] for the command line.
func failedJobAdvice(job *batchv1.Job) string {
	if ref := metav1.GetControllerOfNoCopy(job); ref != nil && ref.Kind == "CronJob" {
		// Scheduled runs are numbered in minutes, so this name is free. It fits: a CronJob's has at most 52 characters.
		return fmt.Sprintf("read its log: `rookery crashes -n %[1]s %[2]s`; then wait for the next run, or start one: "+
			"`rookery -n %[1]s create job %[2]s-%[3]d --from=cronjob/%[2]s`", job.Namespace, ref.Name, job.CreationTimestamp.Unix())
	}
	return fmt.Sprintf("read its log: `rookery crashes -n %s %s`; then delete it: %s",
		job.Namespace, job.Name, command("delete job", job))
}

// stepAdvice is what to do about a step of a Source that fails.
func stepAdvice(step delivery.Step, s *delivery.Source) string {
	switch step {
	case delivery.StepFetch:
		return "check its address, its credentials and the uplink"
	case delivery.StepVerify:
		return "sign the revision with a key that the Source trusts"
	case delivery.StepRender, delivery.StepCheck:
		return "do what the message says, or correct the files"
	case delivery.StepImages:
		return "check the image's name, its pull secret and the uplink"
	case delivery.StepCheckpoint:
		return "check the volumes with `rookery volumes`"
	}
	return "see the details with " + syncCommand("show", s)
}
