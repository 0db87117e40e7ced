package lifecycle_test

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume"
	. "github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/ledger"
)

// fault strikes, most often where a volume or its copy is.
func (w *world) fault() {
	m := w.anyMachine()
	if r, ok := pick(w, w.records); ok && w.fate.IntN(3) > 0 {
		if name, _ := pick(w, append([]string{r.Primary(), r.Primary()}, r.Copies...)); name != "" && !w.machine(name).removed {
			m = w.machine(name)
		}
	}
	switch w.fate.IntN(21) {
	case 19, 20:
		if len(w.machines) > 2 {
			m.unfit, m.full, m.sudden = true, w.fate.IntN(2) == 0, w.now
			w.tell("%s is unfit; its disk takes no writes: %t", m.name, m.full)
		}
	case 16, 17:
		if r, ok := pick(w, w.records); ok {
			m.noteDamage(r.Name, "file")
		}
	case 18:
		w.tell("the pool of %s is too small for copies", m.name)
		m.small = true
		m.giveUpPoints()
	case 0, 1:
		w.tell("%s loses its power", m.name)
		m.crash()
	case 2:
		w.tell("the daemon of %s is killed", m.name)
		m.daemon, m.sudden = nil, w.now
	case 3, 4:
		w.tell("%s is cut off", m.name)
		m.cut, m.sudden = true, w.now
	case 5:
		w.tell("all lose their power, and %s stays off", m.name)
		w.outage = true
		for _, other := range w.machines {
			if other.crash(); other != m {
				other.start()
			}
		}
	case 6:
		w.tell("%s has a new disk for its volumes", m.name)
		m.crash()
		if m.store.volumes, m.wiped = map[string]*stored{}, w.now; w.fate.IntN(2) == 0 {
			m.saved = ledger.Content{}
		}
		m.start()
	case 7:
		w.tell("the disk of %s is full", m.name)
		m.full = true
	case 8:
		m.fuse = 1 + w.fate.IntN(12)
	case 9:
		m.clock = time.Duration(w.fate.IntN(2000)) * time.Hour
		w.tell("the clock of %s is set to %s", m.name, m.clock)
	case 10:
		if m.backup == nil {
			m.backup = &image{m.store.image(), m.saved}
			return
		}
		w.tell("%s is restored from an image of its disk", m.name)
		m.crash()
		m.store.volumes, m.saved, m.backup, m.wiped, m.setBack = m.backup.volumes, m.backup.saved, nil, w.now, w.now
		m.start()
	case 11:
		w.refusing = !w.refusing
		w.tell("the API refuses writes: %t", w.refusing)
	default:
		w.heal(m)
	}
}

func (w *world) heal(m *machine) {
	w.tell("%s is well", m.name)
	m.unfit, m.cut, m.full, m.small, m.fuse = false, false, false, false, 0
	m.start()
}

// verb is something that a person does.
func (w *world) verb() {
	m := w.anyMachine()
	load, _ := pick(w, w.workloads)
	switch what := w.fate.IntN(22); {
	case what == 21 && w.leader != nil && load != nil:
		w.tell("the claim of %s does not say to wait", load.volumes[0])
		w.change(load.volumes[0], func(o *object) {
			o.claim.Annotations = maps.Clone(o.claim.Annotations)
			delete(o.claim.Annotations, volume.FailoverAnnotation)
		})
	case what == 20:
		w.tell("the site is stopped, one after the other")
		for _, i := range w.fate.Perm(len(w.machines)) {
			if m := w.machines[i]; m.daemon != nil && m.stopping == 0 {
				m.stopping, m.endPods, m.wake = w.now, w.fate.IntN(2) == 0, 0
				w.pass(time.Duration(2+w.fate.IntN(12)) * time.Second)
			}
		}
	case what < 3:
		if any, _ := pick(w, w.machines); any.daemon != nil && any.stopping == 0 {
			any.stopping, any.endPods, any.wake = w.now, what == 0, 0
			w.tell("%s is stopped; with its pods: %t", any.name, any.endPods)
		}
	case what < 7:
		for _, m := range w.machines {
			if m.daemon == nil && w.fate.IntN(3) > 0 {
				w.heal(m)
			}
		}
	case w.leader == nil || load == nil:
	case what < 9:
		w.tell("%v move to %s", load.volumes, m.name)
		w.annotate(load.volumes, volume.TargetAnnotation, m.name)
		w.evict(load.volumes)
		for _, name := range load.volumes { // clients of earlier versions do not list the target as a copy
			w.change(name, func(o *object) {
				if what == 8 && volume.Home(o.pv) != m.name && !slices.Contains(volume.Copies(o.pv), m.name) {
					o.pv.Annotations[volume.CopiesAnnotation] += "," + m.name
				}
			})
		}
	case what == 9:
		w.tell("%s grows", load.volumes[0])
		w.change(load.volumes[0], func(o *object) {
			o.pv.Spec.Capacity = v1.ResourceList{v1.ResourceStorage: *resource.NewQuantity(o.record.Size+1, resource.BinarySI)}
		})
	case what < 12:
		load.wanted = !load.wanted
		w.tell("%s is wanted: %t", load.name, load.wanted)
	case what == 12:
		m.cordoned = !m.cordoned
		w.tell("%s is drained: %t", m.name, m.cordoned)
		for _, p := range w.pods {
			p.evicted = p.evicted || p.on == m && m.cordoned
		}
	case what == 13:
		w.idle = !w.idle
	case what == 14:
		w.snapshotOrClone(load.volumes[0])
	case what == 15:
		w.deleteOne()
	case what < 18:
		w.useKept()
	case what == 18:
		w.promote()
	default:
		w.remove(m)
	}
}

func (w *world) annotate(names []string, key, value string) {
	for _, name := range names {
		w.change(name, func(o *object) { o.pv.Annotations[key] = value })
	}
}

func (w *world) evict(names []string) {
	for _, p := range w.pods {
		p.evicted = p.evicted || slices.ContainsFunc(p.volumes, func(name string) bool { return slices.Contains(names, name) })
	}
}

func (w *world) snapshotOrClone(name string) {
	if !w.objects[name].record.Made || len(w.objects) > 6 {
		return
	}
	fresh := strconv.Itoa(w.revision)
	if w.fate.IntN(2) == 0 {
		w.tell("a snapshot %s of %s is taken", fresh, name)
		content := &snapshotv1.VolumeSnapshotContent{ObjectMeta: metav1.ObjectMeta{Name: volume.ContentPrefix + fresh}}
		content.Spec.Driver, content.Spec.Source.VolumeHandle, content.Spec.DeletionPolicy = volume.Driver, &name, snapshotv1.VolumeSnapshotContentDelete
		w.change(content.Name, func(*object) { w.objects[content.Name] = &object{content: content} })
		return
	}
	origin := &volume.Origin{Volume: w.objects[name].pv}
	for _, r := range w.records {
		if r.Frozen && r.Made && !r.Ending {
			origin = &volume.Origin{Volume: volume.OfContent(w.objects[r.Name].content), Snapshot: r.Epoch().From.Snapshot}
		}
	}
	w.tell("clone%s begins with %s", fresh, volume.Name(origin.Volume))
	w.provision("clone"+fresh, nil, "1", volume.Home(origin.Volume), origin)
	w.deploy("clone" + fresh)
}

// deleteOne deletes a snapshot or a claim, as soon as that can be done.
func (w *world) deleteOne() {
	r, _ := pick(w, w.records)
	if r.Name == "data" || r.Name == "log" || !r.Made || r.Ending || slices.ContainsFunc(w.records, func(other Record) bool { return !other.Made && other.Source.Name == r.Name }) {
		return
	}
	for _, load := range w.workloads {
		if slices.Contains(load.volumes, r.Name) {
			load.wanted = false
			if w.pass(3 * time.Second); w.podOf(load) != nil || w.leader == nil {
				return
			}
		}
	}
	w.tell("%s is deleted", r.Name)
	w.workloads = slices.DeleteFunc(w.workloads, func(load *workload) bool { return slices.Contains(load.volumes, r.Name) })
	w.change(r.Name, func(o *object) {
		if o.claim = nil; o.content != nil {
			o.content.DeletionTimestamp = &metav1.Time{}
		} else {
			o.pv.DeletionTimestamp = &metav1.Time{}
		}
	})
}

// useKept restores or discards kept data, of the peer that has the most of it.
func (w *world) useKept() {
	best := map[string]*machine{}
	content := func(m *machine, name string) *data {
		if v := m.store.volumes[name]; v.hasFiles {
			return v.files
		}
		d, _ := m.store.snapshot(name, m.view.Local[name].Head.Snapshot)
		return d
	}
	for _, m := range w.machines {
		if !w.leader.reaches(m) {
			continue
		}
		for name, l := range m.view.Local {
			whole := l.Head.Snapshot != "" && !l.About.Frozen && w.objects[name] == nil && !m.busy("disk", name)
			if l.Kept != nil && l.Kept.Age+30*time.Second < l.Kept.Life && whole && (best[name] == nil || content(m, name).length() > content(best[name], name).length()) {
				best[name] = m
			}
		}
	}
	name, ok := pick(w, slices.Sorted(maps.Keys(best)))
	if !ok {
		return
	}
	m := best[name]
	l := m.view.Local[name]
	switch o, what := w.objects[l.Kept.Of], w.fate.IntN(4); {
	case what == 0:
		if m.listen(true); Discardable(m.look(), name) == nil {
			w.tell("%s is discarded on %s", name, m.name)
			w.discarding = true
			if _, err := m.disk.Do(context.Background(), Action{Kind: Discard, Volumes: []string{name}}, nil, time.Time{}); err == nil {
				m.refresh(name)
			}
			w.discarding = false
		}
	case what == 1 || o == nil || o.record.Ending:
		w.tell("%s on %s is a claim again", name, m.name)
		found := volume.Found{Name: name, Peer: m.name, Snapshot: l.Head.Snapshot, Manifest: l.About.Manifest, Size: 1 << 40}
		claim, err := found.Claim("default", name)
		if err != nil {
			panic(err)
		}
		w.change(name, func(*object) { w.objects[name] = &object{pv: found.Volume(claim, snapshotsOnly("1")), claim: claim} })
		w.truths[name], w.revived = &truth{data: content(m, name)}, append(w.revived, name)
		w.deploy(name)
	case !slices.ContainsFunc(w.records, func(r Record) bool { return r.Restore.Name != "" }):
		w.restore(m, l.Kept.ID)
	}
}

// restore has volumes go back to the kept data with an ID.
func (w *world) restore(m *machine, id string) {
	kept := m.view.Local         // as it was listed: the peer may die while the words are given
	names := map[string]string{} // of the kept data, by volume
	for name, l := range kept {
		if l.Kept != nil && l.Kept.ID == id && w.objects[l.Kept.Of] != nil && l.Head.Snapshot != "" && w.objects[name] == nil {
			names[l.Kept.Of] = name
		}
	}
	volumes := slices.Sorted(maps.Keys(names))
	w.apart = w.apart || (names["data"] == "") != (names["log"] == "")
	for _, of := range volumes {
		w.tell("%s goes back to %s on %s", of, names[of], m.name)
		from := Source{Peer: m.name, Name: names[of], Snapshot: kept[names[of]].Head.Snapshot, With: strings.Join(volumes, ",")}
		w.truths[of].word = true
		w.annotate([]string{of}, volume.RestoreAnnotation, volume.RestoreWord(from))
		w.turnOff(w.objects[of].record)
		w.pass(time.Duration(w.fate.IntN(2)) * time.Second)
	}
	for _, of := range volumes {
		for _, r := range GroupOf(&View{Records: w.records}, of) {
			w.evict([]string{r.Name})
		}
	}
}

// turnOff is what a person is told to do before a volume without a lease goes on elsewhere.
func (w *world) turnOff(r Record) {
	m := w.machine(r.Primary())
	if (r.Wait || r.Pinned || r.Group != nil) && (w.leader == nil || !w.leader.reaches(m)) || (r.Wait || r.Pinned) && m.unfit {
		m.crash()
		for _, p := range slices.Concat(m.pods, w.pods) {
			p.barred, p.evicted = p.barred || p.on == m, p.evicted || p.on == m
		}
	}
}

// promote has the volumes that wait go on from their newest copies. It tells of which there is none.
func (w *world) promote() (gone []string) {
	risks := w.risks()
	for _, name := range slices.Sorted(maps.Keys(risks)) {
		if !risks[name].Waits {
			continue
		}
		group := GroupOf(&View{Records: w.records}, name)
		has := func(m *machine, r Record) bool { return w.leader.reaches(m) && r.Usable(m.view.Local[r.Name].Head) }
		all := slices.IndexFunc(w.machines, func(m *machine) bool { return !slices.ContainsFunc(group, func(r Record) bool { return !has(m, r) }) })
		words := map[string]string{}
		for _, r := range group {
			i := all
			if all < 0 {
				i, w.apart = slices.IndexFunc(w.machines, func(m *machine) bool { return has(m, r) }), true
			}
			if i >= 0 {
				words[r.Name] = w.machines[i].name
			}
		}
		if len(words) < len(group) {
			gone = append(gone, name)
			continue
		}
		w.apart = w.apart || len(group) == 1 && (name == "data" || name == "log") // no pod had used them together for a while
		for _, r := range group {
			w.tell("%s is promoted on %s", r.Name, words[r.Name])
			w.truths[r.Name].word = true
			w.annotate([]string{r.Name}, volume.PromoteAnnotation, words[r.Name])
			w.turnOff(r)
		}
	}
	return gone
}

func (w *world) remove(m *machine) {
	if w.now-m.heard < 5*time.Second || m == w.leader {
		return
	}
	w.tell("%s is removed", m.name)
	m.crash()
	m.removed, m.voter = true, false
	for _, r := range w.records {
		if r.Primary() == m.name && (r.Wait || r.Pinned) { // the command says how old the copy is
			w.truths[r.Name].word = true
		}
	}
}
