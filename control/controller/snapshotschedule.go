package controller

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// rule has a snapshot of each period, and those of the newest periods stay.
type rule struct {
	every time.Duration
	keep  int
}

const (
	// shortest and longest are the bounds of a rule's period. A snapshot costs some writes in the cluster's state.
	shortest, longest = 5 * time.Minute, 366 * 24 * time.Hour
	// most is how many snapshots a rule may keep.
	most = 500
	// longestRules bounds a schedule, in bytes: some thirty rules, each of which is applied to every snapshot.
	longestRules = 400
)

// parseRules reads a value such as "1h keep 24, 1d keep 7".
func parseRules(text string) (rules []rule, err error) {
	if len(text) > longestRules {
		return nil, fmt.Errorf("it has %d characters, and may have %d: use fewer rules, such as \"1h keep 24, 1d keep 7\"", len(text), longestRules)
	}
	for part := range strings.SplitSeq(text, ",") {
		words := strings.Fields(part)
		if len(words) != 3 || words[1] != "keep" {
			return nil, fmt.Errorf("%q is not like \"1h keep 24, 1d keep 7\"", text)
		}
		every, err := parsePeriod(words[0])
		if err != nil || every < shortest || every > longest {
			return nil, fmt.Errorf("%q in %q is not a period from 5m to 366d: write minutes, hours, days or weeks, "+
				"such as 30m, 1h, 1d or 1w", words[0], text)
		}
		keep, err := strconv.Atoi(words[2])
		if err != nil || keep < 1 || keep > most {
			return nil, fmt.Errorf("%q in %q is not a number of snapshots from 1 to %d", words[2], text, most)
		}
		rules = append(rules, rule{every, keep})
	}
	return rules, nil
}

func parsePeriod(text string) (time.Duration, error) {
	units := map[string]time.Duration{"m": time.Minute, "h": time.Hour, "d": 24 * time.Hour, "w": 7 * 24 * time.Hour}
	n, unit := text[:len(text)-1], units[text[len(text)-1:]]
	count, err := strconv.ParseUint(n, 10, 20)
	if err == nil && unit == 0 {
		err = fmt.Errorf("%q has no unit", text)
	}
	return time.Duration(count) * unit, err
}

// taken is a snapshot that was made for the rules of a claim.
type taken struct {
	name  string
	at    time.Time
	ready bool
}

// scheduled is what rules want now: another snapshot, and the deletion of some that there are.
//
// Each rule has the first snapshot of each of its periods, which are counted from 1970. What counts is how many periods have
// one, not how long ago they were: neither a cluster that was off nor a wrong clock makes snapshots old. Those of the future
// are left alone, for the clock is wrong now, or was then. One that is not ready replaces none, and another one waits for it.
func scheduled(rules []rule, have []taken, now time.Time) (another bool, remove []string) {
	past, waiting := []taken{}, false
	for _, s := range have {
		waiting = waiting || !s.ready
		if s.ready && !s.at.After(now) {
			past = append(past, s)
		}
	}
	slices.SortFunc(past, func(a, b taken) int { return a.at.Compare(b.at) })
	keep := map[string]bool{}
	for _, r := range rules {
		period := func(t time.Time) int64 { return t.Unix() / int64(r.every/time.Second) }
		var first []taken // of each period
		for _, s := range past {
			if len(first) == 0 || period(first[len(first)-1].at) != period(s.at) {
				first = append(first, s)
			}
		}
		another = another || len(first) == 0 || period(first[len(first)-1].at) != period(now)
		for _, s := range first[max(0, len(first)-r.keep):] {
			keep[s.name] = true
		}
	}
	for _, s := range past {
		if !keep[s.name] && len(rules) > 0 {
			remove = append(remove, s.name)
		}
	}
	return another && !waiting, remove
}
