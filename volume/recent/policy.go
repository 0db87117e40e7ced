package recent

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume"
)

const (
	// every is the time between two points of a folder that keeps changing. Each costs all peers some writes.
	every = time.Hour
	// least is the shortest time between two points.
	least = time.Minute
	// Once it is superseded, each point stays for shortLife, and the last one of a day for longLife.
	shortLife, longLife = 3 * time.Hour, 48 * time.Hour
	// patience is for a point to become ready. Its captured snapshot is pruned before that.
	patience = 5 * time.Minute
	// floor is the room in bytes below which a pool gets no points, and loses them: before checkpoints and deleted claims.
	floor = 1 << 30
)

// point is an automatic VolumeSnapshot.
type point struct {
	name     string
	uid      types.UID
	at       time.Time
	snapshot string // its ID in the volume
	ready    bool
}

// content is the name of its data in the stores.
func (p point) content() string { return volume.ContentPrefix + string(p.uid) }

// isDue tells whether a claim that has changed gets a point. last is its latest attempt; zero: there was none. A new
// folder is being set up, so its points come at once, and at the ages of 1, 4 and 16 minutes.
func isDue(created, last, now time.Time) bool {
	if last.IsZero() || last.Sub(now) > every { // or a clock was wrong
		return true
	}
	return now.Sub(last) >= min(max(3*last.Sub(created), least), every)
}

// expired are those of a claim's points, the oldest first, whose time is over. A point ages only from the next one on:
// what an idle folder had for a month is still there after a mistake. ended is when the claim has stopped getting
// points; zero: it has not.
func expired(all []point, ended, now time.Time) (over []point) {
	next, isLast := ended, true
	for _, p := range slices.Backward(all) {
		life := shortLife
		if isLast || !p.at.Truncate(24*time.Hour).Equal(next.Truncate(24*time.Hour)) {
			life = longLife
		}
		if !p.ready && now.Sub(p.at) > patience || p.ready && !next.IsZero() && now.Sub(next) > life {
			over = append(over, p)
		}
		if p.ready {
			next, isLast = p.at, false
		}
	}
	return over
}

// crowds tells whether a point has to go from a pool, given the room in bytes when it was new and now. Without quota
// groups nobody knows what a snapshot holds, but what was overwritten since is no more than the room that was lost.
func crowds(then, now int64) bool { return now < max(floor, then/2) }

// negligible tells a point whose deletion would help no writer, by all the bytes that it has and the room.
func negligible(size, room int64) bool { return size < room/64 }
