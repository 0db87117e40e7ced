package node

import (
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
)

// retryEngine is when an engine that did not answer is asked again. Its events, or its return, usually come sooner.
const retryEngine = 5 * time.Second

// step inspects the sandbox, decides, starts the tasks, and reports. It waits for the inspection and for the state file. Only
// the admission of a pod that does not match its Node blocks the owner, while it reads the Node again.
func (s *podState) step() {
	s.reportGone()
	if !s.look() {
		// Each question to an engine that hangs leaves it with a waiting thread.
		s.wakeAt(time.Now().Add(max(s.view.lateWait, retryEngine)))
		return
	}
	s.readMessages()
	usersRead := s.readUsers()
	if s.w.closed() || !s.view.known { // the first list of sandboxes requests a step
		return
	}
	if s.view.dirty { // an event arrived meanwhile
		s.requestStep()
		return
	}
	now := time.Now()
	s.prepare(now)
	in := s.observe(now)
	result := s.decide(in)
	for _, action := range result.Actions {
		s.act(action)
	}
	wake := soonest(result.Wake, s.resizeSandbox(now), s.refreshFiles(now),
		s.noteOrphaned(in), s.dropAddresses(in), s.nextTimeout(now))
	if !usersRead {
		wake = soonest(wake, now.Add(retryEngine))
	}
	s.wakeAt(wake)
	s.conclude(now, result.Done)
}

// prepare brings the state up to date with the pod and the machine.
func (s *podState) prepare(now time.Time) {
	s.activity.begin(s.pod, s.a.cfg.System, now)
	s.decideHalt(now)
	s.takeOrders()
	if s.ending.begun() { // do not wait for a volume on a peer that is away
		s.tasks.cancelIf(plan.SetupVolumes, refreshVolumes)
	}
	s.checkPaths()
	s.admit()
	s.syncProbes()
	s.book()
	s.noticeUnenforced()
	s.share()
}

// observe brings the containers' memories up to date with the sandbox, and returns the input of the plan.
func (s *podState) observe(now time.Time) plan.Input {
	in := s.input(now)
	plan.Observe(in, s.terminated)
	if !s.ending.begun() {
		s.memory.resumeAfterOutage(s.podContext)
	}
	s.holdStart()
	in.Held = s.hold.waitsFor()
	return in
}

// input is what package plan decides on.
func (s *podState) input(now time.Time) plan.Input {
	in := plan.Input{
		Pod: s.pod, Now: now, Halt: s.ending.halt, Sandbox: s.view.sandbox,
		VolumesReady: s.files.ready, VolumesOutdated: s.files.outdated,
		Attached: s.setup.attached && !s.setup.lanDown, NotBefore: s.setup.retryAt, TornDown: s.ending.complete(),
		NoRoom: s.admission.room.reason != "", Fenced: s.leaseLost(), Held: s.hold.waitsFor(), Sharing: s.sharingNow(),
		Memory: s.memory, Health: s.probes.health(s.pod, s.memory, s.attempts), Busy: map[string]plan.Task{},
	}
	for key, t := range s.tasks {
		in.Busy[key] = t.Task
	}
	return in
}

// decide returns the plan, unless the pod may not run here now.
func (s *podState) decide(in plan.Input) plan.Result {
	switch {
	case s.admission.waits && !s.ending.begun():
		return plan.Result{Wake: in.Now.Add(retryAdmission)}
	case s.fenced():
		return plan.Result{Wake: in.Now.Add(retryEngine)}
	case s.refuse():
		return plan.Result{}
	}
	result := plan.Next(in)
	if result.Finished && !s.ending.begun() {
		s.ending.finish(s.pod, s.view.sandbox, s.memory, in.Now)
		s.requestStep()
	}
	return result
}

// act starts the task of an action.
func (s *podState) act(action plan.Action) {
	what := plan.Task{Kind: action.Kind, Grace: action.Grace}
	if m := s.memory[action.Container]; m != nil {
		what.Order = m.Order.ID
	}
	forContainer := func(first func(*task, plan.Action)) {
		s.launch(action.Container, what, func(t *task) { first(t, action) })
	}
	switch action.Kind {
	case plan.CancelStart, plan.CancelStop:
		s.tasks[action.Container].cancel()
	case plan.Start:
		forContainer(startContainer)
	case plan.Warn:
		forContainer(warnContainer)
	case plan.Stop:
		forContainer(stopContainer)
	case plan.Freeze:
		forContainer(freezeContainer)
	case plan.Resize:
		forContainer(resizeContainer)
	case plan.SetupVolumes:
		s.launchForPod(what, "FailedMount", "MountVolume.SetUp failed for %v", sandboxTask.setupVolumes)
	case plan.RunSandbox:
		s.launchForPod(what, "FailedCreatePodSandBox", "Failed to create pod sandbox: %v", sandboxTask.create)
	case plan.Attach:
		s.launchForPod(what, "FailedCreatePodSandBox", "Failed to set up the pod's network: %v", sandboxTask.attach)
	case plan.Unplug:
		s.launchForPod(what, "FailedUnplug", "Failed to cut off the pods that have joined its network: %v", sandboxTask.unplug)
	case plan.RemoveSandbox:
		s.launchForPod(what, "FailedKillPod", "error killing pod: %v", func(t sandboxTask) { t.remove(action) })
	case plan.Teardown:
		s.launchForPod(what, "FailedKillPod", "error killing pod: %v", func(t sandboxTask) { t.tearDown(action.Remove) })
	}
}

// nextTimeout returns when time alone changes what the pod has to do or report; zero: never.
func (s *podState) nextTimeout(now time.Time) (at time.Time) {
	if s.admission.room.reason == v1.PodReasonDeferred {
		at = now.Add(resizeAgain)
	}
	if !s.ending.begun() {
		at = soonest(at, s.activity.deadline(s.pod))
	}
	if _, slow := slowSetup(s.tasks[wholePod]); slow.After(now) {
		at = soonest(at, slow)
	}
	return at
}

// soonest returns the earliest of some times. The zero time means never.
func soonest(times ...time.Time) (first time.Time) {
	for _, at := range times {
		if first.IsZero() || !at.IsZero() && at.Before(first) {
			first = at
		}
	}
	return first
}

// conclude saves the state, reports the status, and gives back what a pod that is done has held.
func (s *podState) conclude(now time.Time, done bool) {
	status := s.report(now, done)
	if done && !s.ending.halt.Resumes {
		s.a.ledger.release(s.pod.UID)
		s.a.plugins.release(s.pod.UID)
	}
	pod, gone, remove := s.pod, s.gone, done && s.ending.halt.Remove
	saved := s.save()
	s.ending.over = done && saved && s.ending.begun() // the pod may have resumed during the write
	s.noteClaimUse()
	if done && !saved {
		s.wakeAt(now.Add(retryEngine))
	}
	s.publish()
	if done {
		s.a.offerClaims(pod)
	}
	if remove && gone {
		s.a.drop(s.w)
		s.close()
	} else {
		s.a.writer.submit(pod, status, remove)
	}
}

// refuse holds back a pod that asks for what this peer cannot give, and records why.
func (s *podState) refuse() bool {
	if s.ending.begun() || s.view.sandbox != nil {
		return false
	}
	reasons := spec.Refused(s.pod, s.options)
	if s.optionsErr != nil {
		reasons = slices.Insert(reasons, 0, s.optionsErr.Error())
	}
	for _, reason := range reasons {
		s.warnOnce("refused "+reason, "Unsupported", "%s", reason)
	}
	for _, reason := range spec.Ignored(s.pod, s.a.cfg.Host) {
		s.warnOnce("ignored "+reason, "Unsupported", "%s", reason)
	}
	if len(reasons) == 0 {
		return false
	}
	for _, m := range s.memory {
		m.Waiting = &v1.ContainerStateWaiting{Reason: "CreateContainerConfigError", Message: reasons[0]}
	}
	s.obstacles.fail(wholePod, "CreateContainerConfigError", reasons[0], time.Now(), 0)
	return true
}

// noticeUnenforced records which of the pod's limits this machine does not enforce, including any that a resize has added.
func (s *podState) noticeUnenforced() {
	if s.ending.begun() {
		return
	}
	for _, name := range spec.UnenforcedLimits(s.pod, s.a.cfg.Host.Unenforced) {
		s.warnOnce("unenforced "+string(name), "LimitNotEnforced",
			"The %s limit is not enforced: the kernel of %s runs without that cgroup controller. "+
				"`rookery check` there shows how to turn it on",
			name, s.a.cfg.Name)
	}
}

// warnOnce records a warning event through [notices.record].
func (s *podState) warnOnce(key, reason, format string, args ...any) {
	s.notices.record(s.podContext, key, v1.EventTypeWarning, reason, format, args...)
}
