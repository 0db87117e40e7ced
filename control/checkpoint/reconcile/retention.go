package reconcile

import (
	"cmp"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/internal/duration"
)

const (
	// newest is how many Checkpoints of a volume are kept: that of an update, of its undo, and of one more.
	newest = 3
	// keptFor is how long. After a week, to go back costs more than it mends.
	keptFor = 7 * 24 * time.Hour
	// neededFor is how long one is kept that a failing update may need. Replaced data is kept as long.
	neededFor = 30 * 24 * time.Hour
	// emptyFor is how long one without data is kept: one that was skipped, or whose client has never closed it.
	emptyFor = 24 * time.Hour
)

// moment is the Checkpoints of one capture. They are of use only together, and are deleted together.
type moment []*checkpoint.Checkpoint

// retention returns what is to be deleted, and what may be if a disk is full, the oldest first. age is how long ago a
// time of a Checkpoint was.
func retention(all []*checkpoint.Checkpoint, age func(*checkpoint.Checkpoint, time.Time) time.Duration) (
	expired, spare []moment) {
	all = slices.DeleteFunc(slices.Clone(all), func(cp *checkpoint.Checkpoint) bool { return cp.DeletionTimestamp != nil })
	slices.SortFunc(all, func(a, b *checkpoint.Checkpoint) int {
		return cmp.Or(a.Status.TakenAt.Compare(b.Status.TakenAt.Time), a.CreationTimestamp.Compare(b.CreationTimestamp.Time),
			cmp.Compare(a.Ref().String(), b.Ref().String()))
	})
	var moments []moment
	byVolume := map[string][]*checkpoint.Checkpoint{}
	for _, cp := range all {
		if !hasData(cp) {
			left := cp.Status.Phase == checkpoint.Skipped || cp.Status.Phase == checkpoint.Armed && cp.Spec.By != ""
			if left && age(cp, cp.Status.Since.Time) > emptyFor {
				expired = append(expired, moment{cp})
			}
			continue
		}
		for _, v := range cp.Status.Volumes {
			byVolume[v.Name] = append(byVolume[v.Name], cp)
		}
		if i := slices.IndexFunc(moments, func(m moment) bool { return m[0].Status.Capture == cp.Status.Capture }); i >= 0 {
			moments[i] = append(moments[i], cp)
		} else {
			moments = append(moments, moment{cp})
		}
	}
	recent, good := rank(byVolume)
	for _, m := range moments {
		needed, wanted := false, false
		for _, cp := range m {
			old := age(cp, cp.Status.TakenAt.Time)
			asked, _ := duration.Parse(cp.Spec.Keep) // the API has checked it; without one it is 0
			needed = needed || cp.Holding() || cp.Asks() || old < asked || cp.Spec.Armed && old < neededFor ||
				good[cp] && old < keptFor
			wanted = wanted || recent[cp] && old < keptFor || good[cp] && old < neededFor
		}
		if !needed && !wanted {
			expired = append(expired, m)
		} else if !needed {
			spare = append(spare, m)
		}
	}
	return expired, spare
}

func hasData(cp *checkpoint.Checkpoint) bool {
	return cp.Status.Phase == checkpoint.Taken || cp.Restored()
}

// rank finds, among the Checkpoints of each volume, oldest first, the [newest], and the last good one: that from before
// the updates of which none has served or was restored. Attempts to mend a failed update must not push it out.
func rank(byVolume map[string][]*checkpoint.Checkpoint) (recent, good map[*checkpoint.Checkpoint]bool) {
	recent, good = map[*checkpoint.Checkpoint]bool{}, map[*checkpoint.Checkpoint]bool{}
	for _, all := range byVolume {
		for _, cp := range all[max(len(all)-newest, 0):] {
			recent[cp] = true
		}
		first := len(all)
		for first > 0 && !all[first-1].Status.Outcome.Served && all[first-1].Status.Phase == checkpoint.Taken {
			first--
		}
		if first < len(all) {
			good[all[first]] = true
		}
	}
	return recent, good
}
