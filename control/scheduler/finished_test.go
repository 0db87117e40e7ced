package scheduler

import "testing"

// All nodes are full, but for the pod c.
func TestFinishedPodsTakeNoRoom(t *testing.T) {
	others := []string{"a@h1", "b@h1", "d@h2", "e@h2", "f@h2", "g@h3", "h@h3", "i@h3", "new"}
	t.Run("finished before", func(t *testing.T) {
		newSite(t, "", append(others, "c@h1 finished")...).binds("h1")
	})
	t.Run("finishes while a pod waits", func(t *testing.T) {
		s := newSite(t, "", append(others, "c@h1")...)
		s.refuses("new", "3 Too many pods")
		s.update("c@h1 finished")
		s.binds("h1")
	})
}
