package fitness

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestJudge(t *testing.T) {
	for _, tt := range []struct{ why, faults, want string }{ // ~: it is over
		{"all well", "- - -", ",,"},
		{"one of three", "disk - -", "unfit,,"},
		{"one of two", "disk -", "unfit,"},
		{"alone", "disk", "spared"},
		{"a common cause", "lease lease -", "spared,spared,"},
		{"two causes", "disk lease -", "unfit,unfit,"},
		{"all look bad", "disk lease network", "spared,spared,spared"},
		{"two of five", "disk disk - - -", "unfit,unfit,,,"},
		{"the last to get over a common cause", "lease ~lease ~lease", "spared,,"},
		{"not yet steady", "~disk - -", "recovering,,"},
		{"the only one that works takes pods", "~disk network", ",unfit"},
		{"an ability of a later version", "gpu - -", "unfit,,"},
	} {
		site := map[string]Fault{}
		for i, word := range strings.Fields(tt.faults) {
			site[fmt.Sprint(i)] = Fault{Ability: Ability(strings.Trim(word, "~-")), Over: word[0] == '~'}
		}
		var got []string
		for i := range len(site) {
			got = append(got, string(Judge(site, fmt.Sprint(i))))
		}
		if strings.Join(got, ",") != tt.want {
			t.Errorf("%s: %q, want %s", tt.why, got, tt.want)
		}
	}
}

// Each character is 10 s, which is also the patience. F: a fault; o: one that is over.
func TestDebounce(t *testing.T) {
	for findings, want := range map[string]string{
		"x.x.x.":       "......",
		"xxx.....":     ".FFooo..",
		"xx.x....":     ".Foooo..",
		"xx.xx.x.....": ".FooFFFFFF..",
	} {
		var d debouncer
		got := ""
		for _, c := range findings {
			d.see(Finding{Cause: strings.Trim(string(c), "."), Patience: 10 * time.Second}, 10*time.Second)
			got += map[[2]bool]string{{}: ".", {true, false}: "F", {true, true}: "o"}[[2]bool{d.cause != "", d.over}]
		}
		if got != want {
			t.Errorf("%s: %s, want %s", findings, got, want)
		}
	}
}

func TestAProbeThatHangsIsAFaultAndHoldsNoOtherUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Value
		var calls atomic.Int32
		thaw := make(chan struct{})
		go Monitor(t.Context(), []Probe{
			{Ability: Disk, Check: func() Finding { calls.Add(1); <-thaw; return Finding{} }, Hangs: Finding{Cause: "hangs", Patience: 8 * time.Second}},
			{Ability: State, Check: func() Finding { return Finding{Cause: "forked", Forked: true} }},
		}, func(f Fault) { told.Store(f) }, slog.New(slog.DiscardHandler))
		after := func(d time.Duration, want Fault) {
			t.Helper()
			if time.Sleep(d); told.Load() != want {
				t.Errorf("%+v, want %+v", told.Load(), want)
			}
		}
		after(7*time.Second, Fault{Ability: State, Cause: "forked", Forked: true})
		after(2*time.Second, Fault{Ability: Disk, Cause: "hangs"})
		if calls.Load() != 1 {
			t.Errorf("%d calls hang", calls.Load())
		}
		close(thaw)
		after(3*time.Second, Fault{Ability: State, Cause: "forked", Forked: true})
	})
}

func TestAnExcuseBuysTimeForAFindingAndItsEffects(t *testing.T) {
	const s = time.Second
	for _, tt := range []struct {
		why            string
		hangs, excused time.Duration
		want           map[time.Duration]Verdict
	}{
		{"it passes", 40 * s, time.Hour, map[time.Duration]Verdict{7 * s: Fit, 9 * s: Slow, 39 * s: Slow, 42 * s: Fit, 50 * s: Fit}},
		{"it lasts", 90 * s, time.Hour, map[time.Duration]Verdict{59 * s: Slow, 61 * s: Unfit}},
		{"the excuse ends", 90 * s, 20 * s, map[time.Duration]Verdict{27 * s: Slow, 29 * s: Unfit}},
		{"there is none", 90 * s, 0, map[time.Duration]Verdict{9 * s: Unfit}},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, bad := time.Now(), Finding{Cause: "bad", Patience: 8 * s}
			until := func(end time.Duration) func() Finding {
				return func() Finding { return map[bool]Finding{true: bad}[time.Since(began) < end] }
			}
			var told atomic.Value
			go Monitor(t.Context(), []Probe{
				{Ability: Disk, Check: until(tt.hangs), Hangs: bad, Excuse: func() string { return until(tt.excused)().Cause }},
				{Ability: Lease, Check: until(tt.hangs + 4*s)},
			}, func(f Fault) { told.Store(f) }, slog.New(slog.DiscardHandler))
			for range 70 {
				time.Sleep(s)
				synctest.Wait()
				got := Judge(map[string]Fault{"a": told.Load().(Fault), "b": {}}, "a")
				if want, asked := tt.want[time.Since(began)]; asked && got != want {
					t.Errorf("%s: %q after %s, want %q", tt.why, got, time.Since(began), want)
				}
			}
		})
	}
}

func TestAToleratedFaultMovesNothingWhileItIsTolerated(t *testing.T) {
	var d debouncer
	for i, c := range []struct {
		finding Finding
		want    Verdict
	}{
		{Finding{Cause: "full", Tolerated: true}, Spared},
		{Finding{}, Recovering},
		{Finding{Cause: "full", Tolerated: true}, Spared},
		{Finding{}, Spared}, // a relapse lasts
		{Finding{Cause: "full"}, Unfit},
	} {
		d.see(c.finding, time.Second)
		if got := Judge(map[string]Fault{"a": d.fault(Disk), "b": {}}, "a"); got != c.want {
			t.Errorf("%d: %q, want %q", i, got, c.want)
		}
	}
}
