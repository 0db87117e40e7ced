package sim

import (
	"time"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// synchronousWalk adds the steps that concern synchronous volumes to a walk.
type synchronousWalk struct {
	*Walk
	choices []lifecycle.Synchrony
}

// RunSynchronous is [Walk.Run] with faults of journals and mirrors, and with a user who changes the claims' synchrony.
func (w *Walk) RunSynchronous(s *Site, steps int) {
	w.synchronous = &synchronousWalk{Walk: w, choices: []lifecycle.Synchrony{lifecycle.Synchronous, lifecycle.Strict}}
	if w.rand.IntN(2) == 0 {
		w.synchronous.choices = append(w.synchronous.choices, lifecycle.Synchronous, "")
	}
	w.Run(s, steps)
}

// chooseClass picks the StorageClass of the walk's claims at random. Five of eight walks use the default class.
func (w *Walk) chooseClass() {
	switch w.rand.IntN(8) {
	case 0, 1:
		w.classed = Asynchronous
		w.site.Expect(notes, "")
		w.site.Expect(dbClaim, "")
	case 2:
		w.classed = OfSynchronousClass
	default:
		w.classed = func(manifest string) string { return manifest }
	}
}

// sleep checks the mirrors meanwhile, often at first.
func (w *Walk) sleep(d time.Duration) {
	until := time.Now().Add(d)
	for pause := 300 * time.Millisecond; w.synchronous != nil && pause < time.Until(until); pause += pause / 2 {
		time.Sleep(pause)
		if serving := w.site.Serving(); len(serving) > 0 {
			serving[int(pause/time.Millisecond)%len(serving)].CheckMirrors() // no choice of the seed may depend on how often
		}
	}
	time.Sleep(time.Until(until))
}

func (w *synchronousWalk) step() {
	pick(w.Walk, []func(){w.target().KillJournal, w.synchronize, w.synchronize, w.strikeMirror, w.strikeMirror, w.testMirror})()
}

func (w *synchronousWalk) synchronize() {
	p, to, claims := pick(w.Walk, w.site.Peers), pick(w.Walk, w.choices), pick(w.Walk, [][]string{{notes}, {dbClaim, "wal-db-0"}})
	if to == lifecycle.Strict {
		claims = claims[:1] // that holds for all
	}
	if p.Serves() {
		_ = p.Synchronize(to, claims...) // the story has it
	}
}

// relax lets the claims go on without a mirror.
func (w *synchronousWalk) relax(p *Peer) {
	for _, claim := range []string{notes, dbClaim} {
		w.site.Await(recovery, "the command to succeed", func() error { return p.Synchronize(lifecycle.Synchronous, claim) })
	}
}

// mirrored returns the peers of a claim that has a mirror; else they are nil.
func (w *synchronousWalk) mirrored(claim string) (primary, mirror *Peer) {
	primary, _ = w.site.Writer(claim)
	if primary == nil {
		return nil, nil
	} else if all := primary.Mirrors(claim); len(all) > 0 && all[0] != primary {
		return primary, all[0]
	}
	return nil, nil
}

// strikeMirror has a mirror fail, and its primary soon after, at about the time when that goes on alone.
func (w *synchronousWalk) strikeMirror() {
	first, second, pause := w.rand.IntN(6), w.rand.IntN(5), w.between(500*time.Millisecond, 8*time.Second)
	primary, mirror := w.mirrored(pick(w.Walk, []string{notes, dbClaim}))
	if mirror == nil || mirror.off {
		return
	}
	[]func(){mirror.CutPower, mirror.Unplug, mirror.Stall, mirror.Crash, mirror.Stop, func() { primary.CutLink(mirror) }}[first]()
	w.sleep(pause)
	[]func(){primary.CutPower, primary.Unplug, primary.Crash, primary.Stall, primary.KillJournal}[second]()
	mirror.Repair()
}

// testMirror has the mirror's machine of a healthy site fail, which must hold up writes for only a few seconds.
func (w *synchronousWalk) testMirror() {
	s, claim, which := w.site, pick(w.Walk, []string{notes, dbClaim}), w.rand.IntN(4)
	if len(s.faults.where(fault.lasts)) > 0 {
		return
	}
	w.sleep(calm)
	primary, mirror := w.mirrored(claim)
	if mirror == nil {
		return
	} else if status, err := primary.Status(); err != nil || !status.Survival.Survives || len(status.Problems) > 0 {
		return
	}
	record, err := primary.record(claim, requestTimeout)
	before := primary.Containers(map[string]string{notes: notes, dbClaim: db}[claim])
	s.AwaitWrite(claim, recovery)
	s.LongestWait(claim)
	[]func(){mirror.CutPower, mirror.Unplug, mirror.Stall, mirror.Crash}[which]()
	w.sleep(2 * withoutMirror)
	stayed := len(before) == 1 && !before[0].Ended() // a drain or a rebalance may have moved it
	if waited := s.LongestWait(claim) - writeEvery; waited > withoutMirror && stayed && err == nil && record.Synchrony == lifecycle.Synchronous {
		s.Fatalf("the writes to %s have waited for %s", claim, waited)
	}
}
