package halfdead

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

const (
	// longestPause is for commits whose copy has failed: 3 s, and an election if its peer led, on a busy machine.
	longestPause = 15 * time.Second
	// unnoticed is how long the status may be silent about a volume without a copy in sync.
	unnoticed = 10 * time.Second
)

// faults each strike a settled shop, wait for what has to follow, and bring all peers back.
func faults() map[string]func(*shop) {
	power := func(ctx context.Context, host string) error { return shared.CutPower(ctx, host) }
	full := func(ctx context.Context, host string) error { return shared.SetDisk(ctx, host, lab.Full) }
	return map[string]func(*shop){
		"power-primary":       func(s *shop) { s.losePrimary(power, cureDisk) },
		"power-primary-blink": func(s *shop) { s.blink(s.primary, power, cureDisk) },
		"power-copy":          func(s *shop) { s.loseCopy(power, cureDisk) },
		"power-copy-blink":    func(s *shop) { s.blink(s.copy, power, cureDisk) },
		"power-both-primary":  func(s *shop) { s.loseBoth(s.primary, s.copy) },
		"power-both-copy":     func(s *shop) { s.loseBoth(s.copy, s.primary) },
		"cable-primary":       func(s *shop) { s.losePrimary(shared.Cut, shared.Heal) },
		"cable-copy":          func(s *shop) { s.loseCopy(shared.Cut, shared.Heal) },
		"kill-journal":        func(s *shop) { s.do(shared.KillJournal, s.primary) },
		"kill-primary":        func(s *shop) { s.blink(s.primary, shared.Kill, start) },
		"kill-copy":           func(s *shop) { s.blink(s.copy, shared.Kill, start) },
		"restart-primary":     func(s *shop) { s.restart(s.primary) },
		"restart-copy":        func(s *shop) { s.restart(s.copy) },
		"full-primary":        func(s *shop) { s.fill(s.primary, full) },
		"full-copy":           func(s *shop) { s.fill(s.copy, full) },
		"move-copy":           func(s *shop) { s.move(s.copy) },
		"move-third":          func(s *shop) { s.move(s.third) },
		"off-and-on":          func(s *shop) { s.become(""); s.reset() },
		"row-copy-primary":    func(s *shop) { s.inARow(shared.Cut, shared.Heal, s.copy, s.primary) },
		"row-primary-copy":    func(s *shop) { s.inARow(power, cureDisk, s.primary, s.copy) },
		"row-full-primary":    func(s *shop) { s.inARow(full, cureDisk, s.copy, s.primary) },
		"strict": func(s *shop) {
			s.become(lifecycle.Strict)
			s.do(power, s.copy)
			s.sells(10)
			s.do(cureDisk, s.copy)
			s.reset()
		},
	}
}

// plan has each fault once, in a random order, before any comes again.
func plan(t *testing.T, random *rand.Rand, steps int) (names []string) {
	for prefix := os.Getenv("ROOKERY_FAULTS"); len(names) < steps; {
		round := slices.DeleteFunc(slices.Sorted(maps.Keys(faults())), func(name string) bool { return !strings.HasPrefix(name, prefix) })
		if len(round) == 0 {
			t.Fatalf("no fault begins with ROOKERY_FAULTS=%s", prefix)
		}
		random.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
		names = append(names, round...)
	}
	return names[:steps]
}

// TestSynchronousLosesNoCommit runs databases on default volumes, and audits them after each of
// ROOKERY_STEPS faults. ROOKERY_SEED fixes the faults, but not the timing of real peers.
func TestSynchronousLosesNoCommit(t *testing.T) {
	seed := labtest.Number(t, "ROOKERY_SEED", 1)
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	names, spread := []string{"restart-primary", "kill-journal", "cable-copy", "power-primary"}, 10
	if !testing.Short() {
		names, spread = plan(t, random, labtest.Number(t, "ROOKERY_STEPS", 100)), 100
	}
	s := openShop(t)
	t.Cleanup(func() {
		if t.Failed() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			t.Log(shared.Run(ctx, s.primary, "sh", "-c", "rookery status; rookery volumes; rookery pools"))
		}
	})
	for i, name := range names {
		s.sells(1 + random.IntN(spread)) // or each fault would come right after the snapshot of a new session
		began := time.Now()
		t.Logf("%s seed %d, fault %d: %s; primary %s, copy %s, leader %s",
			began.Format(time.TimeOnly), seed, i+1, name, s.primary, s.copy, shared.Leader(t))
		faults()[name](s)
		s.sells(10)
		s.settle()
		t.Logf("all %d commits are there, after %.1f s", s.audit(), time.Since(began).Seconds())
	}
	shared.Sh(t, s.third, "rookery delete namespace shop")
}

// verb does something to a host.
type verb func(ctx context.Context, host string) error

func start(ctx context.Context, host string) error    { return shared.Start(ctx, host) }
func cureDisk(ctx context.Context, host string) error { return shared.SetDisk(ctx, host, lab.OK) }

func (s *shop) do(v verb, host string) {
	s.t.Helper()
	s.must(v(s.t.Context(), host))
}

func (s *shop) become(synchrony lifecycle.Synchrony) {
	s.synchrony = synchrony
	shared.Sh(s.t, s.third, fmt.Sprintf("rookery -n shop annotate pvc --all --overwrite %s=%s",
		volume.SynchronousAnnotation, cmp.Or(synchrony, "false")))
	s.settle()
}

// reset gives the volumes the default again.
func (s *shop) reset() {
	s.synchrony = lifecycle.Synchronous
	shared.Sh(s.t, s.third, "rookery -n shop annotate pvc --all "+volume.SynchronousAnnotation+"-")
	s.settle()
}

func (s *shop) blink(host string, strike, cure verb) {
	s.do(strike, host)
	s.do(cure, host)
}

func (s *shop) losePrimary(strike, cure verb) {
	s.do(strike, s.primary)
	began := time.Now()
	s.sells(1, s.primary)
	s.t.Logf("commits go on elsewhere after %.1f s", time.Since(began).Seconds())
	s.do(cure, s.primary)
}

// loseCopy wants a short pause, a word of it in the status, and a copy on the third peer.
func (s *shop) loseCopy(strike, cure verb) {
	s.do(strike, s.copy)
	began := time.Now()
	s.sells(3) // one may have been confirmed before
	pause := time.Since(began)
	s.t.Logf("commits go on alone after %.1f s", pause.Seconds())
	if pause > longestPause {
		s.t.Errorf("commits have waited for %s, want %s at most", pause, longestPause)
	}
	said, alone := false, time.Duration(0)
	labtest.Eventually(s.t, labtest.Patience, func() error {
		said = said || s.says("shop/", "copy") == nil
		asked := time.Since(began) - pause
		peers, err := s.placed()
		if err != nil {
			alone = asked
		}
		switch {
		case slices.Contains(peers, s.copy):
			return fmt.Errorf("the volumes are still on %v", peers)
		case err == nil:
			s.t.Logf("another copy is in sync after %.1f s", time.Since(began).Seconds())
		}
		return err
	})
	if !said && alone > unnoticed {
		s.t.Errorf("the volumes had no copy in sync for %s, and the status did not say so", alone)
	}
	s.do(cure, s.copy)
}

// loseBoth cuts the power of two peers, and wants the disk of the first one alone to have every commit.
func (s *shop) loseBoth(first, second string) {
	s.must(shared.CutPower(s.t.Context(), first, second))
	s.do(cureDisk, first)
	labtest.Eventually(s.t, labtest.Patience, func() error {
		all, err := shared.Volumes(s.t.Context(), s.third, "shop")
		if err == nil && all[0].Peer == second { // after a time without a quorum, volumes wait for their primary
			_, err = shared.Run(s.t.Context(), s.third, "rookery", "volumes", "promote", all[0].Claim, "--peer", first, "--yes")
		}
		return err
	})
	s.sells(1, second)
	s.do(cureDisk, second)
}

// inARow strikes one peer, and cuts the power of another as soon as commits go on without the first.
func (s *shop) inARow(strike, cure verb, first, second string) {
	s.do(strike, first)
	s.sells(3, first)
	s.must(shared.CutPower(s.t.Context(), second))
	s.do(cure, first)
	time.Sleep(20 * time.Second) // in which the volumes would fail over to the first, if it still counted as in sync
	s.do(cureDisk, second)
}

// restart stops a daemon in order, which no open file may notice.
func (s *shop) restart(host string) {
	before := s.sessions()
	s.blink(host, shared.Terminate, start)
	s.settle()
	if after := s.sessions(); !slices.Equal(before, after) {
		s.t.Errorf("the sessions %v have become %v", before, after)
	}
}

func (s *shop) fill(host string, full verb) {
	s.do(full, host)
	labtest.Eventually(s.t, labtest.Patience, func() error { return s.says(host, "full") })
	s.sells(50)
	s.do(cureDisk, host)
}

func (s *shop) move(to string) {
	shared.Sh(s.t, s.third, "rookery volumes move shop/postgres-shop-0 "+to+" --timeout 170s")
	s.sells(1, s.primary)
}
