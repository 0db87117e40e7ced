package folders

import "github.com/rundigitalplatform/rookery/api/folder"

// facts are all that the next step of a folder depends on. A pass is a series of steps on one reading of the claim.
type facts struct {
	phase  phase
	file   bool
	unsent bool // the volume lacks some of the folder's first or later files
	moved  bool // its files were moved out of the volume
	claim  claimFacts

	began      phase // at the start of the pass
	wasCovered bool  // at some time in the pass
	gaveUp     bool  // the request has failed too often
	locked     bool  // the pass has the claim to itself

	// confirmed: the claim is from a quorum and not from the cache, and the following are known.
	confirmed  bool
	claimInUse bool // by a pod
	pathInUse  bool // as a pod's hostPath
}

// claimFacts are what a folder's claim says.
type claimFacts struct {
	gone     bool
	deleting bool
	replaced bool // it has another UID than the record
	foreign  bool // it names another machine's folder
	lent     bool // to a project that exists
	// wants is its request. It is "" without one, and if the request was refused for another project's pod: that pod
	// may be gone only for its restart, so its project's `down` asks again. So it is after a release has lacked room.
	wants      folder.State
	unanswered bool
}

// step is what a folder's worker does next.
type step string

// After these steps the pass goes on. Each can be repeated after an error or a crash.
const (
	stepConfirm     step = "confirm"      // read the claim and its pods with a quorum
	stepLock        step = "lock"         // go on within an operation, and confirm again
	stepAdopt       step = "adopt"        // take a restored claim for the record's
	stepImport      step = "import"       // ordinary to covering
	stepCover       step = "cover"        // covering to covered
	stepExport      step = "export"       // covered to uncovering
	stepUncover     step = "uncover"      // covering or uncovering to ordinary
	stepAttachFile  step = "attach-file"  // ordinary to covered
	stepReleaseFile step = "release-file" // covered to ordinary
)

// These steps end it.
const (
	stepRest       step = "rest"        // the folder is as its claim asks
	stepSync       step = "sync"        // so it is, and a single file is kept current
	stepHold       step = "hold"        // a pod keeps it from being released
	stepRefuse     step = "refuse"      // a pod keeps it from being attached
	stepAwaitClaim step = "await-claim" // only a restored claim can give the directory its data
	stepEndVolume  step = "end-volume"  // its files were moved: delete the claim, unless a copy has taken over
	stepRetire     step = "retire"      // set its outdated files aside
	stepForget     step = "forget"      // delete its record
)

// decide returns the next step. Nothing changes a phase on the word of a cached claim.
func decide(f facts) step {
	goal, claim := f.goal(), f.claim
	switch {
	case !f.confirmed && (goal != f.phase || f.isFinal() || claim.replaced || f.moved):
		return stepConfirm
	case claim.gone && f.phase == covered && !f.file:
		return stepAwaitClaim
	case claim.replaced && f.phase != ordinary:
		return stepAdopt
	case claim.foreign && !claim.replaced:
		return stepRetire
	case f.moved && f.phase == ordinary && !f.isFinal():
		return stepEndVolume
	case goal == f.phase && f.isFinal() && goal == ordinary:
		return stepForget
	case goal == f.phase && f.file && f.began == covered && goal == covered:
		return stepSync
	case goal == f.phase:
		return stepRest
	case goal == covered && f.pathInUse:
		return stepRefuse
	case goal == ordinary && (f.pathInUse || f.claimInUse && !claim.gone):
		return stepHold
	}
	next := transition(f.phase, goal, f.file)
	if usesVolume := next != stepUncover && !claim.gone; usesVolume && !f.locked {
		return stepLock
	}
	return next
}

// transition is the step from a phase towards another, which is ordinary or covered.
func transition(from, goal phase, file bool) step {
	switch {
	case file && goal == covered:
		return stepAttachFile
	case file:
		return stepReleaseFile
	case from == ordinary:
		return stepImport
	case from == covering && goal == covered:
		return stepCover
	case from == covered:
		return stepExport
	}
	return stepUncover
}

// isFinal tells whether the folder is to be released for good.
func (f facts) isFinal() bool {
	c := f.claim
	return c.gone || c.foreign || c.replaced && f.phase == ordinary || c.deleting && !c.lent
}

// goal is the phase that the folder has to reach next.
func (f facts) goal() phase {
	goal := ordinary
	switch {
	case f.isFinal():
	case f.claim.lent, f.claim.wants == folder.Attached:
		goal = covered
	case f.claim.wants == "":
		goal = f.began
	}
	if goal == ordinary && f.mayHaveMissedUp() {
		return covered
	}
	return goal
}

// mayHaveMissedUp tells whether the project may have been up while this machine was away. The folder then gets the
// services' writes by being attached before it is released. One that was moved may have no volume to attach.
func (f facts) mayHaveMissedUp() bool {
	return f.claim.unanswered && !f.claim.replaced && !f.claim.foreign && !f.wasCovered && !f.unsent && !f.gaveUp && !f.moved
}
