package fitness

import "time"

// steady is how long a probe has to find nothing before its fault has ended.
const steady = 30 * time.Second

// Grace is the patience with a finding that has an excuse: twice what a large hard disk takes to spin up.
const Grace = time.Minute

// Finding is what a probe sees at one moment. The zero value: nothing is wrong.
type Finding struct {
	Cause  string // in the user's words, such as "its disk is read-only"
	Forked bool   // see [Fault]
	// Tolerated: running pods go on in spite of it, so the peer is to keep them.
	Tolerated bool
	// Patience is how long the probe must have found something before that is a fault.
	Patience time.Duration

	excuse string // see [Probe]
}

// debouncer makes a fault of the findings of one probe. It reads no clock.
type debouncer struct {
	bad, good time.Duration // for how long there has been a finding, or none
	cause     string        // of the fault; "": there is none
	forked    bool
	tolerated bool // as the last finding says
	over      bool
	relapsed  bool // the fault has come back while it was over: it now lasts until it has ended

	lasted time.Duration // as bad, but an excuse does not reset it
	excuse string        // the last one for that finding; "" once it is a fault
	slow   bool          // without excuses it would be a fault by now
}

// see takes a finding in, which holds for step.
func (d *debouncer) see(f Finding, step time.Duration) {
	if f.Cause == "" {
		if d.cause == "" || d.good >= steady {
			*d = debouncer{}
			return
		}
		d.bad, d.good, d.over = 0, d.good+step, !d.relapsed
		d.lasted, d.excuse, d.slow = 0, "", false
		return
	}
	d.slow, d.lasted, d.tolerated = d.lasted >= f.Patience, d.lasted+step, f.Tolerated
	if f.excuse != "" && d.lasted <= Grace-f.Patience && (d.cause == "" || d.over) {
		d.bad, d.excuse = 0, f.excuse
		return
	}
	if d.bad >= f.Patience && (d.cause == "" || d.over) { // the first words stay: each change is gossiped
		d.cause, d.forked, d.relapsed, d.over = f.Cause, f.Forked, d.over, false
		d.excuse = ""
	}
	if d.bad += step; !d.over {
		d.good = 0
	}
}

// fault is what follows from the findings so far.
func (d *debouncer) fault(of Ability) Fault {
	switch {
	case d.slow && d.excuse != "":
		return Fault{Ability: of, Cause: d.excuse, Over: true, Slow: true}
	case d.cause != "" && d.tolerated && !d.over:
		return Fault{Ability: of, Cause: d.cause, Over: true, Tolerated: true}
	case d.cause != "":
		return Fault{Ability: of, Cause: d.cause, Forked: d.forked, Over: d.over}
	}
	return Fault{}
}
