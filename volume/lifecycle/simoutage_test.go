package lifecycle_test

import (
	"slices"
	"time"

	. "github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// outageWait stands for the five minutes of package blackout. It is shorter than [patience].
const outageWait = 50 * time.Second

// await does what package blackout does.
func (w *world) await() {
	if w.leader == nil {
		w.outage = true
		return
	}
	for _, m := range w.machines {
		if w.outage && !m.witness {
			m.awaited = w.now + outageWait
		} else if m.awaited > w.now && m.reaches(w.leader) && Resumed(m.look()) {
			m.awaited = 0
		}
	}
	w.outage = false
}

// checkBlackout judges that a power cut of the whole site costs nothing, in whatever order the machines and their disks
// come back: no write is lost, and each pod runs again where it ran.
func (w *world) checkBlackout() {
	w.idle = false
	w.pass(time.Duration(3+w.fate.IntN(10)) * time.Second)
	ran, losses := slices.DeleteFunc(slices.Clone(w.pods), func(p *pod) bool { return !p.running }), len(w.losses)
	w.tell("the whole site loses its power")
	for _, m := range w.machines {
		m.crash()
	}
	w.outage = true
	late := w.anyMachine()
	disk := image{late.store.volumes, late.saved}
	order := w.fate.Perm(len(w.machines))
	for _, i := range order {
		w.pass(time.Duration(w.fate.IntN(36/len(order)+8)) * time.Second)
		if m := w.machines[i]; m == late && w.seed%8 == 0 {
			m.startWithoutDisk()
		} else {
			w.heal(m)
		}
	}
	if late.view.Unplugged != nil {
		w.pass(8 * time.Second)
		w.tell("the disk of %s is mounted", late.name)
		late.daemon, late.store.volumes, late.saved = nil, disk.volumes, disk.saved
		w.heal(late)
	}
	w.pass(20 * time.Second)
	if len(w.losses) > losses {
		w.fail("the power cut has cost writes of %s", w.losses[losses].volume)
	}
	for _, p := range ran {
		if !p.running {
			w.fail("%s does not run again on %s", p.name, p.on.name)
		}
	}
}

// startWithoutDisk starts a machine whose pool is not mounted.
func (m *machine) startWithoutDisk() {
	m.tell("%s starts without its disk", m.name)
	unplugged := map[string]bool{}
	for name := range m.store.volumes {
		unplugged[name] = true
	}
	m.store.volumes = map[string]*stored{}
	m.start()
	m.view.Unplugged, m.full = unplugged, true
}
