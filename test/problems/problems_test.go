package problems

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// fault is one thing that can be broken.
type fault struct {
	id, says string
	// within is its time until the alert, as docs/reference/problems.md has it; 0: a minute and a half.
	within time.Duration
	// also are the beginnings of IDs of problems that follow from it.
	also []string
	away []string // peers that do not answer meanwhile
	// manifest is applied to break it, and deleted to mend it; or cure is applied. then comes after the manifest.
	manifest, cure string
	then, mend     func(*testing.T, *site)
	// follow is a verb in the printed cure. That command has to end the problem, after cure is applied.
	follow string
}

// slack is added to each time: a look every 15 s, the alert's own seconds, and a busy machine.
const slack = time.Minute

func (f fault) breaks(t *testing.T, s *site) {
	if f.manifest != "" {
		s.Apply(t, "h1", f.manifest)
	}
	if f.then != nil {
		f.then(t, s)
	}
}

func (f fault) mends(t *testing.T, s *site) {
	switch {
	case f.follow != "":
		if f.cure != "" {
			s.Apply(t, "h1", f.cure)
		}
		s.Cure(t, "h1", f.id, f.follow)
	case f.mend != nil:
		f.mend(t, s)
	case f.cure != "":
		s.Apply(t, "h1", f.cure)
	default:
		s.Must(t, "h1", "sh", "-c", `printf %s "$0" | rookery delete --wait=false --ignore-not-found -f -`, f.manifest)
	}
}

// try breaks the faults at once, and follows each from its beginning to its end.
func (s *site) try(t *testing.T, faults ...fault) {
	before := len(s.hook.Events())
	for _, f := range faults {
		f.breaks(t, s)
	}
	began := time.Now()
	for _, f := range faults {
		t.Run("begins", func(t *testing.T) {
			s.told(t, max(cmp.Or(f.within, 90*time.Second)+slack-time.Since(began), 0), f.id, "began")
			s.mailed(t, f)
		})
	}
	t.Logf("told after %.0f s", time.Since(began).Seconds())
	s.named(t, faults...)
	for _, f := range faults {
		f.mends(t, s)
	}
	for _, f := range faults {
		s.told(t, labtest.Patience, f.id, "began", "ended")
	}
	s.healthy(t)
	for _, e := range s.hook.Events()[before:] {
		if e.State != "ended" && !slices.ContainsFunc(faults, func(f fault) bool {
			return e.Problem.ID == f.id || slices.ContainsFunc(f.also, func(prefix string) bool { return strings.HasPrefix(e.Problem.ID, prefix) })
		}) {
			t.Errorf("told what is not broken: %+v", e)
		}
	}
}

// The faults of objects that take no longer than a minute and a half, as one storm.
func TestManyFaultsAtOnce(t *testing.T) {
	labtest.Soak(t) // with -short: TestAlerts, and the console's walks of problems
	t.Parallel()
	s := newSite(t, "problems")
	mistyped := strings.Replace(settings, "receivers", "recievers", 1)
	if out := s.Refused(t, "h1", "sh", "-c", `printf %s "$0" | rookery apply -f - 2>&1`, mistyped); !strings.Contains(out, `did you mean "receivers"?`) {
		t.Errorf("mistyped settings are refused with %q", out)
	}
	faults := slices.DeleteFunc(objectFaults(t), func(f fault) bool { return f.within > 0 })
	s.try(t, faults...)
	var history []problem
	must(t, s.JSON(t.Context(), &history, "h2", "rookery", "problems", "--json"))
	for _, f := range faults {
		if !slices.ContainsFunc(history, func(p problem) bool { return p.ID == f.id && !p.Ended.IsZero() }) {
			t.Errorf("the history lacks %s", f.id)
		}
	}
}

// Each fault by itself. That takes two hours on one lab, of which nearly all is waiting: ROOKERY_PARALLEL labs (4) share them.
func TestOneFaultAfterAnother(t *testing.T) {
	labtest.Soak(t) // TestManyFaultsAtOnce
	t.Parallel()
	labs, err := strconv.Atoi(cmp.Or(os.Getenv("ROOKERY_PARALLEL"), "4"))
	must(t, err)
	faults := slices.Concat(objectFaults(t), machineFaults())
	t.Logf("%d faults", len(faults))
	for n := range labs {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			s := newSite(t, fmt.Sprint("problems-", n))
			for i := n; i < len(faults); i += labs {
				name := strings.ReplaceAll(faults[i].id, "/", "_")
				if !t.Run(name, func(t *testing.T) { s.try(t, faults[i]) }) {
					s = newSite(t, fmt.Sprint("problems-", n, "-", i)) // that one is not healthy
				}
			}
		})
	}
}
