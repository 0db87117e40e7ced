package lifecycle_test

import (
	"maps"
	"slices"
	"strings"
	"time"

	. "github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// noteDamage is what a scrub finds; "": nothing.
func (m *machine) noteDamage(name, files string) {
	if m.daemon != nil && !m.busy("disk", name) && m.disk.Ledger.NoteDamage(name, files) == nil {
		m.tell("%s on %s has the damage %q", name, m.name, files)
		m.refresh(name)
	}
}

// scrub mends damage that a donor does not have. While there are faults that takes long.
func (m *machine) scrub() {
	for _, name := range slices.Sorted(maps.Keys(m.saved.Entries)) {
		if m.daemon == nil || m.saved.Entries[name].Damaged == "" || m.chaos && !m.unlucky(10) {
			continue
		}
		if m.replacing || slices.ContainsFunc(Donors(m.look(), name), func(d Donor) bool {
			donor := m.machine(d.Peer)
			ours, _ := m.store.snapshot(name, d.Snapshot)
			theirs, err := donor.store.snapshot(name, d.Snapshot)
			if err == nil && ours != theirs || d.Files && !m.saved.Entries[name].Writable {
				m.fail("%s on %s is mended with other data, or after its epoch", name, m.name)
			}
			return err == nil && m.reaches(donor) && donor.saved.Entries[name].Damaged == ""
		}) {
			m.noteDamage(name, "")
		}
	}
}

// checkPromotion judges that only a person has a volume go to a damaged copy while a whole one is in sync and answers.
func (m *machine) checkPromotion(v *View, a Action) {
	for _, next := range a.Records {
		if !slices.Contains(next.Damaged, next.Primary()) || next.Epoch().Source != "" || a.Event.Reason == "" {
			continue
		}
		group := GroupOf(v, next.Name)
		for _, other := range m.machines {
			if v.Peers[other.name].Alive && m.reaches(other) && !slices.ContainsFunc(group, func(r Record) bool {
				has := slices.Contains(r.InSync, other.name) || r.Primary() == other.name && a.Event.Reason == "Moved"
				return r.Primary() == next.Primary() || r.Promote != "" || !has || slices.Contains(r.Damaged, other.name) ||
					!r.Recent(other.view.Local[r.Name].Head)
			}) {
				m.fail("%s goes to its damaged copy on %s, and %s has a whole one", next.Name, next.Primary(), other.name)
			}
		}
	}
}

// sound is the volume "data", if it has copies and nothing is wrong with any volume.
func (w *world) sound() (Record, bool) {
	r := w.objects["data"].record
	return r, len(r.InSync) > 0 && len(w.risks()) == 0
}

// checkMending judges that damage on one side ends without a person.
func (w *world) checkMending() {
	if r, is := w.sound(); is {
		name, _ := pick(w, []string{r.Primary(), r.InSync[0]})
		w.replacing, w.idle = false, true // stores in memory keep no bases
		w.machine(name).noteDamage("data", "file")
		if w.pass(time.Minute); slices.Contains(w.objects["data"].record.Damaged, name) {
			w.fail("data is not mended on %s", name)
		}
	}
}

// checkRoom judges that a copy leaves a pool that is too small. If it fits nowhere it stays, and status has the cure.
func (w *world) checkRoom() {
	r, is := w.sound()
	if !is {
		return
	}
	m := w.machine(r.InSync[0])
	w.tell("the pool of %s stays too small", m.name)
	m.small, m.wake = true, 0
	w.pass(2 * time.Minute)
	r, roomy := w.objects["data"].record, 0
	for _, other := range w.machines {
		cramped := slices.Contains(slices.Concat(r.Cramped, w.objects["log"].record.Cramped), other.name)
		if other != m && other.name != r.Primary() && !other.witness && !other.removed && !cramped {
			roomy++
		}
	}
	switch risk, has := w.risks()["data"], m.store.volumes["data"] != nil; {
	case r.Primary() == m.name:
	case roomy >= r.Wanted && (slices.Contains(r.Copies, m.name) || has && len(r.Cramped) == 1):
		w.fail("the copy of data has not left %s: %v", m.name, risk)
	case roomy < r.Wanted && (!has || !strings.Contains(risk.Do, "free space")):
		w.fail("the copy of data fits nowhere; %s has it: %t; status says %v", m.name, has, risk)
	}
}
