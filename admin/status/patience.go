package status

import "time"

// How long things may be amiss before that raises an alert.
const (
	// electionTime is several elections.
	electionTime = 15 * time.Second
	// settleTime is for what is applied together, and comes one after the other.
	settleTime = time.Minute
	// busyTime is for a small machine under a burst of work, and for a clock that is set after the boot.
	busyTime = 2 * time.Minute
	// rebootTime is for a machine that has announced its end; it is also what a large image may take.
	rebootTime = 5 * time.Minute
	// longTime is for what has no reason and no bound of its own: an init container, a machine that is about to be added.
	longTime = 10 * time.Minute
)
