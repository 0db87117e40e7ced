package fitness

import (
	"context"
	"log/slog"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/tick"
)

const (
	// atRest is the pause between two rounds of probes; alert is the same after a finding.
	atRest, alert = 2 * time.Second, time.Second
	// prompt is how long a round waits for its probes.
	prompt = 200 * time.Millisecond
)

// Probe tests one ability.
type Probe struct {
	Ability Ability
	// Check may block for ever. It is not called again before it has returned.
	Check func() Finding
	// Hangs is the finding while Check has not returned.
	Hangs Finding
	// Excuse is asked about that finding: it says why that will probably pass, or "". It must not block, and may be nil.
	// While a finding is excused, for [Grace] at most, those of later abilities are taken for its effects.
	Excuse func() string
}

// Monitor runs the probes until ctx ends, and tells the fault after each round: that of the first probe which has one,
// so causes are to be listed before their effects. Time is counted in rounds: a process that gets no CPU finds less.
func Monitor(ctx context.Context, probes []Probe, tell func(Fault), log *slog.Logger) {
	running, states := make([]chan Finding, len(probes)), make([]debouncer, len(probes))
	var told Fault
	for ctx.Err() == nil {
		began, pause, findings := time.Now(), tick.Next(atRest), round(ctx, probes, running)
		for _, f := range findings {
			if f.Cause != "" {
				pause = alert
			}
		}
		fault := gravest(probes, states, findings, pause)
		tell(fault) // first: the log may be on the disk that hangs
		switch {
		case fault == told:
		case fault.Ability == "":
			log.Info("this peer is steady again")
		case fault.Slow:
			log.Warn("this peer is slow, and keeps its work for now", "cause", fault.Cause)
		case fault.Tolerated:
			log.Warn("this peer keeps its pods in spite of a fault, since no other could take them", "fault", fault.Cause)
		case fault.Over:
			log.Info("this peer can do its work again", "fault", fault.Cause)
		default:
			log.Error("this peer cannot do its work", "fault", fault.Cause)
		}
		told = fault
		backoff.Sleep(ctx, pause-time.Since(began))
	}
}

// gravest takes in the findings of a round, which hold for step, and returns the fault to tell.
func gravest(probes []Probe, states []debouncer, findings []Finding, step time.Duration) (fault Fault) {
	var excused Ability
	for i, p := range probes {
		s := &states[i]
		if excused == "" || excused == p.Ability || findings[i].Cause == "" {
			s.see(findings[i], step)
		}
		if s.excuse != "" {
			excused = p.Ability
		}
		if own := s.fault(p.Ability); own.Ability != "" && (fault.Ability == "" || fault.Over && !own.Over) {
			fault = own
		}
	}
	return fault
}

// round starts the probes that are not running, and returns a finding for each.
func round(ctx context.Context, probes []Probe, running []chan Finding) []Finding {
	findings := make([]Finding, len(probes))
	for i, p := range probes {
		if running[i] == nil {
			done := make(chan Finding, 1)
			running[i] = done
			go func() { done <- p.Check() }()
		}
	}
	ctx, cancel := context.WithTimeout(ctx, prompt)
	defer cancel()
	for i, p := range probes {
		late := ctx.Done()
		if len(running[i]) > 0 {
			late = nil
		}
		select {
		case findings[i] = <-running[i]:
			running[i] = nil
		case <-late:
			findings[i] = p.Hangs
		}
		if p.Excuse != nil && findings[i] == p.Hangs {
			findings[i].excuse = p.Excuse()
		}
	}
	return findings
}
