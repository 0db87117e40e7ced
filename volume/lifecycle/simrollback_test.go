package lifecycle_test

import (
	"slices"
	"time"
)

// checkRollback gives a primary an older image of its disk while its copies live. Whether its pod starts there again or
// its volume moves, what was copied stays in the volume.
func (w *world) checkRollback() {
	const name = "data"
	if w.gone(name, w.risks()) || len(w.objects[name].record.InSync) == 0 {
		return
	}
	m := w.machine(w.objects[name].record.Primary())
	old := image{m.store.image(), m.saved}
	w.pass(5 * time.Second)
	copied := w.truths[name].data
	w.pass(40 * time.Second)

	m.cordoned = w.fate.IntN(2) == 0
	w.tell("%s is rolled back; it is drained: %t", m.name, m.cordoned)
	m.crash()
	m.store.volumes, m.saved, m.wiped, m.setBack = old.volumes, old.saved, w.now, w.now
	for _, p := range w.pods {
		p.evicted = p.evicted || p.on == m && m.cordoned
	}
	w.pass(time.Duration(w.fate.IntN(8)) * time.Second)
	m.start()
	w.pass(40 * time.Second)

	runs := slices.ContainsFunc(w.pods, func(p *pod) bool { return p.running && slices.Contains(p.volumes, name) })
	switch r, risk := w.objects[name].record, w.risks()[name]; {
	case !w.truths[name].data.has(copied):
		w.fail("the older %s of %s has replaced its copy", name, m.name)
	case !runs && !(risk.Waits && (r.Wait || r.Pinned)):
		w.fail("%s has not failed over from the older disk of %s: %s", name, m.name, risk.What)
	}
}
