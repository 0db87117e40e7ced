package fitness

import "time"

// steady is how long a probe has to find nothing before its fault has ended.
const steady = 30 * time.Second

// Finding is what a probe sees at one moment. The zero value: nothing is wrong.
type Finding struct {
	Cause  string // in the user's words, such as "its disk is read-only"
	Forked bool   // see [Fault]
	// Patience is how long the probe must have found something before that is a fault.
	Patience time.Duration
}

// debouncer makes a fault of the findings of one probe. It reads no clock.
type debouncer struct {
	bad, good time.Duration // for how long there has been a finding, or none
	cause     string        // of the fault; "": there is none
	forked    bool
	over      bool
	relapsed  bool // the fault has come back while it was over: it now lasts until it has ended
}

// see takes a finding in, which holds for step.
func (d *debouncer) see(f Finding, step time.Duration) {
	if f.Cause == "" {
		if d.cause == "" || d.good >= steady {
			*d = debouncer{}
			return
		}
		d.bad, d.good, d.over = 0, d.good+step, !d.relapsed
		return
	}
	if d.bad >= f.Patience && (d.cause == "" || d.over) { // the first words stay: each change is gossiped
		d.cause, d.forked, d.relapsed, d.over = f.Cause, f.Forked, d.over, false
	}
	if d.bad += step; !d.over {
		d.good = 0
	}
}
