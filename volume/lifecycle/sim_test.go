package lifecycle_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume"
	. "github.com/rundigitalplatform/rookery/volume/lifecycle"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first history of TestPromises")
	seeds     = flag.Int("seeds", 0, "how many; 0: 2,000, or 100,000 without -short. With 1, each action is told")
)

// The promises of docs/design/volumes.md hold in any order of verbs and faults. The state machine, the ledger and the
// annotations are the real ones; stores, the API, leases, pods and people are not.
func TestPromises(t *testing.T) {
	n := *seeds
	if n == 0 {
		n = 100_000
		if testing.Short() {
			n = 2_000
		}
	}
	parts := uint64(runtime.GOMAXPROCS(0))
	for part := range parts {
		t.Run(strconv.FormatUint(part, 10), func(t *testing.T) {
			t.Parallel()
			failed := 0
			for seed := *firstSeed + part; seed < *firstSeed+uint64(n); seed += parts {
				w := newWorld(seed, n == 1)
				if w.live(); w.failure != "" {
					t.Errorf("seed %d: %s\n%s", seed, w.failure, strings.Join(w.story, "\n"))
					if failed++; failed == 5 {
						return
					}
				}
			}
		})
	}
}

func newWorld(seed uint64, verbose bool) *world {
	w := &world{
		seed: seed, fate: rand.New(rand.NewPCG(seed, 31)), now: time.Second, verbose: verbose, taken: map[string]int64{},
		objects: map[string]*object{}, known: map[string][]Record{}, renewed: map[*machine]time.Duration{}, truths: map[string]*truth{},
		givenUp: map[string]bool{},
	}
	shape := []string{"v", "vr", "vvw", "vvv", "vvv", "vvvvv"}[w.fate.IntN(6)] // voters, replicas, witnesses
	for i, kind := range shape {
		m := &machine{world: w, name: fmt.Sprintf("h%d", i+1), voter: kind != 'r', witness: kind == 'w', clock: 1000 * time.Hour}
		m.store, m.wiped, m.setBack, m.sudden = &store{on: m, volumes: map[string]*stored{}}, -time.Hour, -time.Hour, -time.Hour
		w.machines = append(w.machines, m)
	}
	if w.fate.IntN(5) == 0 {
		w.every = 30 * time.Second
	}
	w.tell("peers %s, stores that copy every %s", shape, w.every)
	for _, names := range [][]string{{"data", "log"}, {"photos"}} {
		notes, copies := map[string]string{volume.KeepDeletedAnnotation: "90s"}, strconv.Itoa(1+w.fate.IntN(2))
		switch w.fate.IntN(6) {
		case 0:
			notes[volume.FailoverAnnotation] = volume.FailoverWait
		case 1:
			notes[volume.MaxLagAnnotation] = "30s"
		}
		w.tell("%v have %s copies and %v", names, copies, notes)
		for _, name := range names {
			w.provision(name, maps.Clone(notes), copies, w.anyMachine().name, nil)
			if seed%2 == 0 { // only the first of them says that it waits
				delete(notes, volume.FailoverAnnotation)
			}
		}
		w.deploy(names...)
	}
	if w.fate.IntN(3) == 0 {
		w.deploy("data") // it shares that with the database
	}
	for _, m := range w.machines {
		m.start()
	}
	return w
}

func (w *world) deploy(volumes ...string) {
	tolerates := []time.Duration{9, 9, 9, 40}[w.fate.IntN(4)] * time.Second
	w.workloads = append(w.workloads, &workload{name: "pod of " + strings.Join(volumes, "+"), volumes: volumes, wanted: true, tolerates: tolerates})
}

func newClaim(name string, notes map[string]string) *v1.PersistentVolumeClaim {
	claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: "default", Annotations: notes}}
	claim.Spec.Resources.Requests = v1.ResourceList{v1.ResourceStorage: resource.MustParse("1Ti")}
	return claim
}

func (w *world) provision(name string, notes map[string]string, copies, home string, origin *volume.Origin) {
	claim := newClaim(name, notes)
	if origin != nil {
		claim.Spec.Resources.Requests = origin.Volume.Spec.Capacity
	}
	pv, err := volume.Provision(claim, snapshotsOnly(copies), home, origin)
	if err != nil {
		panic(err)
	}
	pv.Name, pv.Spec.CSI.VolumeHandle, w.truths[name] = name, name, &truth{}
	w.change(name, func(*object) { w.objects[name] = &object{pv: pv, claim: claim} })
}

// snapshotsOnly returns the class of this model, which has no journals. The walks of test/sim have them.
func snapshotsOnly(copies string) *storagev1.StorageClass {
	return &storagev1.StorageClass{Provisioner: volume.Driver, Parameters: map[string]string{"copies": copies, "synchronous": "false"}}
}

func pick[T any](w *world, all []T) (one T, ok bool) {
	if len(all) == 0 {
		return one, false
	}
	return all[w.fate.IntN(len(all))], true
}

func (w *world) anyMachine() *machine {
	m, _ := pick(w, slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m.witness || m.removed }))
	return m
}

func (w *world) pass(d time.Duration) {
	for until := w.now + d; w.now < until && w.failure == ""; {
		w.second()
	}
}

// live is one history: verbs and faults, and then the time in which all has to mend.
func (w *world) live() {
	w.pass(time.Duration(w.fate.IntN(15)) * time.Second)
	w.chaos = w.fate.IntN(4) > 0
	planned := w.fate.IntN(5) == 0 // then nothing at all may be lost
	for range 6 + w.fate.IntN(10) {
		if planned || w.fate.IntN(2) == 0 {
			w.verb()
		} else {
			w.fault()
		}
		w.pass([]time.Duration{0, 0, 1, 2, 3, 5, 12, 20, 30, 70}[w.fate.IntN(10)] * time.Second)
	}
	w.mend()
}

// patience is how long it may take after the last fault until all pods run, and all copies are in sync.
const patience = 90 * time.Second

// revivedFromOlder tells whether a person has made a claim of kept data of which another peer has a later snapshot. Only
// that person can say which is meant.
func (w *world) revivedFromOlder(name string, primary *machine) bool {
	return slices.Contains(w.revived, name) && len(Newer(primary.look(), name)) > 0
}

// mend ends the faults, perhaps but for one machine that stays off. Then all has to be well without a person, unless
// status says that it waits for one, and has a reason to.
func (w *world) mend() {
	w.chaos, w.idle, w.refusing, w.replacing = false, false, false, true
	w.pass(13 * time.Second) // those that are being stopped have
	for _, r := range w.records {
		if r.Promote != "" { // the command takes back what has not happened in time
			w.change(r.Name, func(o *object) { delete(o.pv.Annotations, volume.PromoteAnnotation) })
		}
	}
	var off *machine
	if m := w.anyMachine(); len(w.peersSeenBy(m)) > 2 && w.fate.IntN(3) == 0 {
		w.tell("%s stays off", m.name)
		off = m
		m.crash()
	}
	for _, m := range w.machines {
		if m.cordoned = false; m != off {
			w.heal(m)
		}
	}
	for _, load := range w.workloads {
		load.wanted = true
	}
	for round := 0; w.failure == ""; round++ {
		if w.settle(off) == "" {
			break
		}
		// A person looks.
		for name, risk := range w.risks() {
			r, primary := w.objects[name].record, w.machine(w.objects[name].record.Primary())
			if risk.Waits && primary != off && !primary.removed && primary.wiped < 0 && !w.anyWiped() && !w.revivedFromOlder(name, primary) {
				w.fail("%s waits for a person without a reason: %s", r.Name, risk.What)
			}
		}
		if round == 2 {
			w.fail("%s", w.unwell(off))
		}
		if w.promote(); round == 1 && off != nil {
			w.heal(off)
			off = nil
		}
	}
	w.pass(3 * time.Second)
	w.checkKept()
	w.checkNoFalseAlarm()
	if off == nil && w.failure == "" && w.seed%4 == 0 {
		w.checkRest()
		w.checkBlackout()
	} else if off == nil && w.failure == "" && w.seed%4 == 1 {
		w.checkDrain()
		w.checkGivingUp()
	} else if off == nil && w.failure == "" && w.seed%8 == 2 {
		w.checkRoom()
	} else if off == nil && w.failure == "" && w.seed%8 == 3 {
		w.checkMending()
	} else if off == nil && w.failure == "" && w.seed%16 >= 14 {
		w.checkUnseenRollback()
	} else if off == nil && w.failure == "" {
		w.checkRollback()
	}
}

// checkDrain judges that all volumes leave a machine that is drained, used or not.
func (w *world) checkDrain() {
	m := w.anyMachine()
	if !slices.ContainsFunc(w.machines, func(other *machine) bool { return other != m && !other.witness && !other.removed }) {
		return
	}
	w.tell("%s is drained", m.name)
	m.cordoned, m.sudden = true, -time.Hour
	for _, p := range w.pods {
		p.evicted, p.wanted = p.evicted || p.on == m, w.fate.IntN(2) == 0
	}
	w.pass(20 * time.Second)
	risks := w.risks()
	for _, r := range w.records {
		if r.Primary() == m.name && r.Made && !r.Frozen && !w.stuck(r.Name, risks) {
			w.fail("%s has not left %s", r.Name, m.name)
		}
	}
}

func (w *world) anyWiped() bool {
	return slices.ContainsFunc(w.machines, func(m *machine) bool { return m.wiped > 0 })
}

// settle waits until all is well, and returns what is not.
func (w *world) settle(off *machine) (wrong string) {
	for until := w.now + patience; w.failure == ""; {
		w.pass(5 * time.Second)
		if wrong = w.unwell(off); wrong == "" || w.now >= until {
			break
		}
	}
	if wrong == "" || w.failure != "" {
		return wrong
	}
	risks := w.risks()
	for _, load := range w.workloads {
		p := w.podOf(load)
		if (p == nil || !p.running) && !slices.ContainsFunc(load.volumes, func(name string) bool { return w.stuck(name, risks) }) {
			w.fail("%s does not run, and status does not say that it waits: %v", load.name, risks)
		}
	}
	return wrong
}

// stuck tells whether a volume, or one that it is used with, waits for a person or for data that is gone.
func (w *world) stuck(name string, risks map[string]Risk) bool {
	r := w.objects[name].record
	if !r.Made {
		return w.objects[r.Source.Name] != nil && w.stuck(r.Source.Name, risks)
	}
	if _, told := risks[name]; r.Frozen {
		return told && !w.reachable(r)
	}
	return risks[name].Waits || r.Restore.Name != "" && w.machine(r.Restore.Peer).daemon == nil ||
		(name == "data" || name == "log") && (risks["data"].Waits || risks["log"].Waits)
}

// gone tells whether a volume is hopeless, or one that it is used with.
func (w *world) gone(name string, risks map[string]Risk) bool {
	return w.hopeless(name, risks) || (name == "data" || name == "log") && (w.hopeless("data", risks) || w.hopeless("log", risks))
}

// hopeless tells whether a volume has no copy that it could go on from, and status says so.
func (w *world) hopeless(name string, risks map[string]Risk) bool {
	r := w.objects[name].record
	if !r.Made {
		return w.objects[r.Source.Name] == nil || w.gone(r.Source.Name, risks)
	}
	if _, told := risks[name]; !told || !w.anyWiped() && !slices.ContainsFunc(w.machines, func(m *machine) bool { return m.removed }) {
		return false
	}
	return !w.reachable(r)
}

// reachable tells whether a peer that answers has something that a volume could go on from.
func (w *world) reachable(r Record) bool {
	return slices.ContainsFunc(w.machines, func(m *machine) bool { return w.leader.reaches(m) && r.Usable(m.view.Local[r.Name].Head) })
}

// unwell is the first thing that is not as it should be; "": all is.
func (w *world) unwell(off *machine) string {
	if w.leader == nil {
		w.fail("there is no leader")
		return w.failure
	}
	risks := w.risks()
	lost := func(name string) bool { return w.gone(name, risks) }
	for _, load := range w.workloads {
		if p := w.podOf(load); (p == nil || !p.running) && !slices.ContainsFunc(load.volumes, lost) {
			return load.name + " does not run"
		}
	}
	for _, r := range w.records {
		m := w.machine(r.Primary())
		switch risk, told := risks[r.Name]; {
		case r.Ending && m != nil && m.daemon != nil:
			return r.Name + " is not deleted"
		case r.Ending || lost(r.Name) || off != nil:
		case slices.ContainsFunc(r.Damaged, func(peer string) bool { return !w.machine(peer).removed }):
			return r.Name + " counts as damaged"
		case told:
			return r.Name + " " + risk.What
		case !r.Made:
			return r.Name + " is not made"
		case !r.Frozen && m.store.volumes[r.Name].size != r.Size:
			return r.Name + " does not have its size"
		case len(r.Copies) > 0 && w.machine(r.Copies[0]).view.Local[r.Name].Head.Snapshot == "":
			return r.Name + " is not copied"
		}
	}
	return ""
}

// checkRest judges that nothing is written while the pods write nothing.
func (w *world) checkRest() {
	w.idle = true
	w.pass(100 * time.Second) // the last copies are sent, and deleted claims' time ends
	before := w.writes
	if w.pass(40 * time.Second); w.writes != before {
		w.fail("%d writes at rest", w.writes-before)
	}
}
