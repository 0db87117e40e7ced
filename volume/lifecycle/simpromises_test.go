package lifecycle_test

import (
	"slices"
	"time"

	. "github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// truth is what was acknowledged of a volume.
type truth struct {
	data *data
	word bool // a person has asked for it to go on from something else
}

// loss is data that a volume went on without.
type loss struct {
	volume string
	data   *data
}

// append has a pod write a record to each of its volumes.
func (m *machine) append(p *pod) {
	if m.full {
		return // it is not acknowledged
	}
	m.pairs++
	for _, name := range p.volumes {
		v, t := m.store.volumes[name], m.truths[name]
		if v == nil || !v.hasFiles || v.files != t.data {
			m.fail("%s writes to %s on %s, which is not what was written last: there are two writers", p.name, name, m.name)
			return
		}
		d := &data{before: v.files, depth: v.files.length() + 1, at: m.now, by: m}
		if len(p.volumes) > 1 {
			d.pair = m.pairs
		} else if v.files != nil {
			d.pair = v.files.pair
		}
		v.files, t.data = d, d
	}
}

// checkStart holds what a pod finds against what was acknowledged.
func (m *machine) checkStart(p *pod) {
	m.tell("%s starts on %s", p.name, m.name)
	var pairs []int
	for _, name := range p.volumes {
		for _, other := range m.machines {
			if other != m && slices.ContainsFunc(other.pods, func(p *pod) bool { return p.running && slices.Contains(p.volumes, name) }) {
				m.fail("%s has writers on %s and on %s", name, m.name, other.name)
			}
		}
		v, t := m.store.volumes[name], m.truths[name]
		if v == nil || !v.hasFiles {
			m.fail("%s gets %s on %s, which has no files", p.name, name, m.name)
			return
		}
		if first := v.files.lacks(t.data); first != nil {
			m.checkLoss(name, first, t)
		}
		if pairs, t.data = append(pairs, 0), v.files; v.files != nil {
			pairs[len(pairs)-1] = v.files.pair
		}
	}
	if len(pairs) == 2 && pairs[0] != pairs[1] && !m.apart {
		m.fail("the volumes of %s are of different moments: writes %d and %d", p.name, pairs[0], pairs[1])
	}
	for _, name := range p.volumes {
		r := m.objects[name].record
		m.truths[name].word = r.Promote != "" || r.Restore.Name != ""
	}
}

// rolledBack tells whether the disk that data was written to has been replaced since.
func (w *world) rolledBack(d *data) bool { return d != nil && d.by.wiped >= d.at }

// checkLoss judges that a volume goes on without what was written from first on.
func (w *world) checkLoss(name string, first *data, t *truth) {
	last, r := t.data, w.objects[name].record
	w.tell("%s goes on without %d writes", name, last.depth-first.depth+1)
	w.losses = append(w.losses, loss{name, last})
	switch bound := r.Bound(w.every); {
	case t.word:
	case slices.ContainsFunc(w.machines, func(m *machine) bool { return m.setBack >= first.at }): // only a comparison shows that
	case max(last.by.sudden, last.by.wiped) < last.at-13*time.Second:
		w.fail("%s has lost writes of %s, where nothing happened that was not planned", name, last.by.name)
	case last.at-first.at > bound:
		w.fail("%s has lost the writes of %s, and its claim allows %s", name, last.at-first.at, bound)
	}
}

// checkUnmounted is called when files are deleted.
func (m *machine) checkUnmounted(name string) {
	if slices.ContainsFunc(m.pods, func(p *pod) bool { return p.running && slices.Contains(p.volumes, name) }) {
		m.fail("the files of %s are deleted on %s under a pod", name, m.name)
	}
}

// checkDeletion judges that a machine has deleted data: somebody has to have it still, or its time is over.
func (m *machine) checkDeletion(name string, gone *data) {
	if gone == nil || m.store.volumes[name].holds(gone) || m.rolledBack(gone) {
		return
	}
	if k := m.saved.Entries[name].Kept; k != nil && (m.discarding || k.Life >= 0 && k.Age >= k.Life) {
		m.ended = append(m.ended, gone)
		return
	}
	if !slices.ContainsFunc(m.machines, func(other *machine) bool { return other.store.holds(gone) }) && !m.excused(gone) {
		m.fail("%s has deleted the last of what was written to %s at %s", m.name, name, gone.at)
	}
}

// excused tells whether data may be gone: with a disk, on a person's word, or after its retention.
func (w *world) excused(d *data) bool {
	return w.rolledBack(d) || d.by.removed || slices.ContainsFunc(w.ended, func(ended *data) bool { return ended.has(d) })
}

// checkKept is for the end: what a volume went on without is listed, or is in a volume again.
func (w *world) checkKept() {
	for _, l := range w.losses {
		found := w.excused(l.data) || l.data.by.daemon == nil
		for _, m := range w.machines {
			for name, v := range m.store.volumes {
				o := w.objects[name]
				listed := m.saved.Entries[name].Kept != nil || o != nil && o.record.Primary() == m.name
				found = found || listed && v.holds(l.data) || m.daemon == nil && v.holds(l.data)
			}
		}
		if !found {
			w.fail("what %s went on without is not listed", l.volume)
		}
	}
}

// checkNoFalseAlarm judges that what is listed as a volume's lost writes has some. A claim that is made of kept data has
// no history, so copies from its earlier epochs are kept whatever they have.
func (w *world) checkNoFalseAlarm() {
	for _, m := range w.machines {
		written := map[string]bool{} // by the ID of kept data
		for name, v := range m.store.volumes {
			if e := m.saved.Entries[name]; e.Kept != nil && e.Kept.Reason == Diverged && !slices.Contains(w.revived, e.Kept.Of) {
				written[e.Kept.ID] = written[e.Kept.ID] || v.snapshots[e.Head.Snapshot] != nil
			}
		}
		for id, is := range written {
			if !is && !w.anyWiped() {
				w.fail("%s keeps %s as writes that a volume lacks, and it is empty", m.name, id)
			}
		}
	}
}

// risks are what status says, by volume.
func (w *world) risks() map[string]Risk {
	v, health, all := &View{Records: w.records, Peers: w.peersSeenBy(w.leader)}, map[string]Health{}, map[string]Risk{}
	for _, p := range w.pods {
		if !p.evicted {
			v.Pods = append(v.Pods, Pod{Name: p.name, Peer: p.on.name, Volumes: p.volumes})
		}
	}
	for _, r := range w.records {
		if m := w.machine(r.Primary()); w.leader.reaches(m) {
			h := Health{Lost: Lost(m.look(), r.Name), Newer: Newer(m.look(), r.Name)}
			if m.full {
				h.Failing = "the disk is full"
			}
			for _, peer := range r.Copies {
				if other := w.machine(peer); w.leader.reaches(other) && !r.Recent(other.view.Local[r.Name].Head) {
					h.Lacking = append(h.Lacking, peer)
				}
			}
			health[r.Name] = h
		}
	}
	for _, risk := range Risks(v, health) {
		all[risk.Volume] = risk
	}
	return all
}

// silent tells whether a peer is not dead yet, and does not answer. Status says that of the peer.
func (w *world) silent(name string) bool {
	m := w.machine(name)
	return !w.leader.reaches(m) && w.now-m.heard < 4*time.Second
}

// checkStatus judges that nothing is said to be wrong with a volume: then it would survive the loss of its primary.
func (w *world) checkStatus() {
	// A disk that was set back within an epoch shows only when it is compared with the primary.
	if w.leader == nil || w.now%(3*time.Second) != 0 || slices.ContainsFunc(w.machines, func(m *machine) bool { return m.setBack > 0 }) {
		return
	}
	var risks map[string]Risk
	for _, r := range w.records {
		t, safe, others := w.truths[r.Name], false, 0
		if slices.ContainsFunc(w.records, func(first Record) bool { return first.Joint[r.Name].Epoch.Number > r.Epoch().Number }) {
			continue // the record is not what holds
		}
		if r.Frozen || !r.Made || r.Ending || t.data == nil || t.word || w.silent(r.Primary()) {
			continue
		}
		for _, m := range w.machines {
			if m.name == r.Primary() || m.witness || m.removed {
				continue
			}
			others++
			has, err := m.store.snapshot(r.Name, m.savedHead(r.Name))
			first := has.lacks(t.data)
			recent := err == nil && (first == nil || t.data.at-first.at <= r.Bound(w.every))
			// What has just happened takes a moment to be known, and a primary needs a majority to have it recorded.
			unknown := w.now-max(m.wiped, m.heard-3*time.Second) < 10*time.Second && (m.daemon == nil || m.cut || w.now-m.began < 10*time.Second)
			safe = safe || slices.Contains(r.InSync, m.name) && (recent && w.leader.reaches(m) || unknown)
		}
		if safe || others == 0 || r.Wait || r.Pinned || w.rolledBack(t.data) {
			continue
		}
		if risks == nil {
			risks = w.risks()
		}
		if _, told := risks[r.Name]; !told {
			w.fail("nothing is said to be wrong with %s, which would not survive %s", r.Name, r.Primary())
		}
	}
}
