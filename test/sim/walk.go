package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

// Walk is a random sequence of verbs and faults. Its seed fixes the choices, but not the order of goroutines: a run that
// has failed may need a few tries to fail again.
type Walk struct {
	rand *rand.Rand
	site *Site

	replicas, version int                          // of the last manifests
	settings          []string                     // the ConfigMaps whose creation was acknowledged
	synchronous       *synchronousWalk             // nil: the walk has none of its steps
	classed           func(manifest string) string // gives its claims the walk's class
}

// The applications of a walk, and their claims.
const web, notes, db, dbClaim = "web", "notes", "db", "data-db-0"

// NewWalk returns the walk of a seed.
func NewWalk(seed uint64) *Walk { return &Walk{rand: rand.New(rand.NewPCG(seed, 0)), replicas: 3} }

// Peers draws the size of the site.
func (w *Walk) Peers() int { return pick(w, []int{3, 3, 3, 3, 3, 3, 3, 4, 5, 1}) }

func pick[T any](w *Walk, of []T) T { return of[w.rand.IntN(len(of))] }

// between draws a time, as often below a second as above ten.
func (w *Walk) between(least, most time.Duration) time.Duration {
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), w.rand.Float64())).Round(time.Millisecond)
}

// Run takes so many steps, ends all faults, and has the site recover.
func (w *Walk) Run(s *Site, steps int) {
	w.site = s
	w.chooseClass()
	s.Must(s.Peers[0].Apply("web, notes and db", Web(web, w.replicas, 0)+"\n---\n"+w.classed(Service(notes, 0)+"\n---\n"+Database(db, 0))))
	s.AwaitWrite(notes, time.Minute).AddFolder(notes)
	if len(s.Peers) > 1 {
		s.AwaitProtected()
	}
	for range steps {
		w.step()
		w.sleep(w.pause())
		if p := pick(w, s.Peers); p.Serves() {
			p.CheckStatus()
		}
	}
	w.recover()
}

// pause is short enough to hit a verb or a failover half done, or long enough for all to settle.
func (w *Walk) pause() time.Duration {
	if w.rand.IntN(3) == 0 {
		return w.between(calm, calm+20*time.Second)
	}
	return w.between(10*time.Millisecond, 30*time.Second)
}

func (w *Walk) step() {
	faulty := w.site.faults.where(fault.lasts)
	switch roll := w.rand.IntN(10); {
	case len(faulty) > 0 && roll < 2+2*len(faulty):
		w.site.Peer(pick(w, faulty).machine).Repair()
	case w.synchronous != nil && w.rand.IntN(4) == 0:
		w.synchronous.step()
	case len(faulty) == 0 && roll == 9:
		w.testSurvival()
	case roll%2 == 0:
		w.fault()
	default:
		w.verb()
	}
}

// target is as often a peer that writes as any.
func (w *Walk) target() *Peer {
	writer, _ := w.site.Writer(pick(w, []string{notes, dbClaim}))
	if any := pick(w, w.site.Peers); writer == nil || w.rand.IntN(2) == 0 {
		return any
	}
	return writer
}

func (w *Walk) fault() {
	p := w.target()
	restart := func(stop func()) func() {
		return func() { stop(); time.Sleep(w.between(time.Second, 5*time.Second)); p.Start() }
	}
	faults := []func(){
		p.CutPower, p.CutPower, p.Crash, p.Stall, p.Stop, p.Down, p.ShutDown, p.FillDisk, p.BreakEngine, p.BreakPool, w.blackout, w.blackout,
		func() { p.CrashContainer(pick(w, []string{web, notes, db})) },
		restart(p.Crash), restart(p.Stop), restart(p.CutPower), restart(p.ShutDown),
	}
	if others := w.site.Others(p); len(others) > 0 {
		faults = append(faults, p.Unplug, p.Unplug, func() { p.CutLink(pick(w, others)) },
			func() { p.CutWay(pick(w, others)) },
			func() { p.Slow(w.between(10*time.Millisecond, 300*time.Millisecond)) })
	}
	if fault := pick(w, faults); !p.off {
		fault()
	}
}

// testSurvival takes `status` at its word if it says that the site would survive the loss of any machine.
func (w *Walk) testSurvival() {
	s, victim := w.site, w.target()
	time.Sleep(calm)
	if status, err := pick(w, s.Peers).Status(); err != nil || !status.Survival.Survives {
		return
	}
	s.Tell("status says that the site would survive the loss of any machine")
	pick(w, []func(){victim.CutPower, victim.Unplug})()
	time.Sleep(untilFence)
	s.AwaitWrite(notes, 30*time.Second)
	s.AwaitWrite(dbClaim, 30*time.Second)
}

// blackout has the machines boot in any order, up to a minute apart.
func (w *Walk) blackout() {
	w.site.Blackout()
	for _, i := range w.rand.Perm(len(w.site.Peers)) {
		time.Sleep(w.between(5*time.Second, time.Minute))
		w.site.Peers[i].Start()
	}
}

// verb is typed on any machine. It may be refused.
func (w *Walk) verb() {
	p, other, claim := pick(w, w.site.Peers), w.target(), pick(w, []string{notes, dbClaim})
	w.version++
	verb := pick(w, []func() error{
		func() error { return p.Apply("an update of notes", w.classed(Service(notes, w.version))) },
		func() error { return p.Apply("an update of db", w.classed(Database(db, w.version))) },
		func() error { return w.updateWeb(p) },
		func() error { return w.deletePod(p) },
		func() error { return w.addSetting(p) },
		func() error { return p.Move(claim, pick(w, w.site.Peers).Name) },
		func() error { return p.Move(claim, pick(w, w.site.Peers).Name) },
		func() error { return p.Drain(other.Name) },
		func() error { w.advice(p); return nil },
		func() error { w.advice(p); return nil },
	})
	if p.Serves() {
		_ = verb() // the story has it
	}
}

func (w *Walk) updateWeb(p *Peer) error {
	w.replicas = 1 + w.rand.IntN(5)
	return p.Apply(fmt.Sprintf("an update of web, with %d replicas", w.replicas), Web(web, w.replicas, w.version))
}

func (w *Walk) deletePod(p *Peer) error {
	pods, err := p.Pods(pick(w, []string{web, notes, db}))
	if len(pods) == 0 {
		return err
	}
	return p.DeletePod(pods[0].Name)
}

func (w *Walk) addSetting(p *Peer) error {
	name := fmt.Sprint("setting-", w.version)
	err := p.Apply(name, "{apiVersion: v1, kind: ConfigMap, metadata: {name: "+name+"}}")
	if err == nil {
		w.settings = append(w.settings, name)
	}
	return err
}

// advice is followed by a user who has waited for things to settle.
func (w *Walk) advice(p *Peer) {
	time.Sleep(noticed)
	p.FollowAdvice()
}
