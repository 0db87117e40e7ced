package mounts

import "time"

const (
	// patience is how long pods that wait for a volume also wait for its readers.
	patience = 30 * time.Second
	// notice is the time from SIGTERM to SIGKILL, and all the patience that fits into a shutdown.
	notice = 3 * time.Second
)

// standing is what this peer knows of its files of a folder's volume.
type standing int

const (
	unknown  standing = iota // it has had no quorum since its start
	current                  // they are the volume
	needed                   // so they are, and a move, a restore or a deletion waits for them
	outdated                 // they are not, or there are none
	lost                     // their pool has failed, and cannot be mounted again while one of them is open
)

// bindFacts are all that the next step of a folder's bind mount depends on.
type bindFacts struct {
	files     standing
	wanted    bool          // the folder is attached, and is not known to have the bind mount
	anchored  bool          // programs of the machine may have the files
	exposed   bool          // a path may lead to them
	pods      bool          // a pod may have them. Its mounts look like copies of the folder's
	planned   bool          // an operation waits for the files, and can be cancelled
	departing bool          // the peer stops together with its pods
	powersOff bool          // so does its machine, which ends all programs anyway
	bypasses  bool          // the volume is to be synchronous, and programs may still open its files directly
	detours   bool          // it is not any more, and they get the files through its journal
	blocked   time.Duration // since when programs are in the way of a recall
}

// bindStep is what a [Binder] does next for a folder.
type bindStep string

const (
	stepRest      bindStep = "rest"
	stepBind      bindStep = "bind"      // anchor the files, and mount them on the folder
	stepHide      bindStep = "hide"      // have the folder show its FUSE mount; open files stay
	stepClear     bindStep = "clear"     // the same while pods run, unless a program has a file open
	stepRecall    bindStep = "recall"    // take the files back, unless a program has one open
	stepDetach    bindStep = "detach"    // recall, unless one can write. Readers keep their open files
	stepTerminate bindStep = "terminate" // detach, and send SIGTERM to those in the way. Of lost files, readers are too
	stepKill      bindStep = "kill"      // the same with SIGKILL
)

// decideBind returns the next step. The files count as written until a recall has succeeded, so none loses a write.
func decideBind(f bindFacts) bindStep {
	switch {
	case f.files == current && f.bypasses && !f.departing:
		return stepClear
	case f.files == current && f.detours && !f.pods:
		return stepRecall
	case f.files == current && f.wanted && !f.departing:
		return stepBind
	case !f.anchored, f.files == unknown, f.files == current && !f.departing:
		return stepRest
	case f.files >= outdated && f.exposed && (f.pods || f.blocked > 2*notice):
		return stepHide // else a recall is better: it leaves no working directory writable
	case f.pods:
		return stepRest
	case f.files >= outdated:
		return escalate(f.blocked)
	case f.files == current, !f.departing && (f.planned || f.blocked < patience):
		return stepRecall
	case f.powersOff && f.blocked >= notice:
		return escalate(f.blocked - notice)
	}
	return stepDetach
}

// escalate is the step for programs that have had to end for so long.
func escalate(since time.Duration) bindStep {
	if since < notice {
		return stepTerminate
	}
	return stepKill
}
