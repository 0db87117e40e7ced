package restorepoint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// sameTime is how much older a point that has all claims may be than separate ones, and still be chosen.
const sameTime = time.Minute

func (c *Choice) byTime(all []Point, scope Scope, at time.Time) error {
	early := notAfter(Having(all, scope.Claims), at)
	wanted, oldest := scope.Claims, at
	if wanted == nil {
		wanted = slices.Sorted(maps.Keys(scope.Groups))
	}
	for _, claim := range wanted {
		if own := Having(early, []string{claim}); len(own) == 0 {
			c.note("Claim %s stays as it is: it has no restore point of that time or earlier.", scope.names(claim))
		} else if c.Points[claim] = own[0]; own[0].At.Before(oldest) && !slices.Contains(scope.Local, claim) {
			oldest = own[0].At
		}
	}
	if scope.Claims == nil {
		c.addDeleted(scope, all, early, oldest)
	}
	if len(c.Points) == 0 {
		return tooEarly(Having(all, scope.Claims), at)
	}
	for _, p := range Having(all, c.Claims()) { // a schedule takes its snapshot just after the hour
		if late := p.At.Truncate(time.Second).Sub(at); late > 0 && late < sameTime && p.Kind != Kept {
			c.note("%s is %s later than that time, so it is not chosen: --from names it.", p.Name, late.Round(time.Second))
		}
	}
	c.preferOneMoment(early, slices.DeleteFunc(c.Claims(), func(claim string) bool { return slices.Contains(scope.Local, claim) }))
	return nil
}

// tooEarly is the error for a time before all points. It offers the oldest.
func tooEarly(all []Point, at time.Time) error {
	do := "`rookery volumes points` lists them all"
	if all = slices.DeleteFunc(all, func(p Point) bool { return p.Kind == Kept }); len(all) > 0 {
		oldest := slices.MinFunc(all, func(a, b Point) int { return a.At.Compare(b.At) })
		do = fmt.Sprintf("for the oldest, of %s, use `--from %s`; %s", oldest.At.In(at.Location()).Format(time.DateTime), oldest.Name, do)
	}
	return fmt.Errorf("there is no restore point of %s or earlier: %s", at.Format(time.DateTime), do)
}

// notAfter returns the points whose data the claims had at a time or before, each with the last time at which they had it,
// the newest first. What a failover left behind is dated by its peer's return, and never was the claim's data then.
func notAfter(all []Point, at time.Time) (early []Point) {
	for _, p := range all {
		reason := p.Data[p.Claims[0]].Reason
		if (reason == lifecycle.Deleted || reason == lifecycle.Replaced) && p.SetAside.After(p.At) &&
			!p.SetAside.Truncate(time.Second).After(at) {
			p.At = p.SetAside
		}
		if !p.At.Truncate(time.Second).After(at) && reason != lifecycle.Diverged && reason != lifecycle.Unsynced {
			early = append(early, p)
		}
	}
	slices.SortStableFunc(early, func(a, b Point) int { return b.At.Compare(a.At) })
	return early
}

// preferOneMoment gives some claims the same point, if one is not much older than the oldest that they have.
func (c *Choice) preferOneMoment(early []Point, together []string) {
	if len(together) < 2 {
		return
	}
	oldest := c.Points[slices.MinFunc(together, func(a, b string) int { return c.Points[a].At.Compare(c.Points[b].At) })].At
	for _, p := range early {
		if oldest.Sub(p.At) <= sameTime && !slices.ContainsFunc(together, func(claim string) bool { return !p.has(claim) }) {
			for _, claim := range together {
				c.Points[claim] = p
			}
			return
		}
	}
	c.note("No restore point of that time has all these claims, so their data is from different points in time.")
}

// addDeleted adds the deleted claims that still existed at the time to which the others go back, or else at
// that of the newest point.
func (c *Choice) addDeleted(scope Scope, all, early []Point, then time.Time) {
	seen := c.Claims()
	if len(seen) == 0 && len(early) > 0 {
		then = early[0].At
	}
	for _, p := range early {
		for _, claim := range p.Claims {
			existed := func(p Point) bool { return p.has(claim) && then.Sub(cmp.Or(p.Data[claim].Since, p.At)) <= sameTime }
			switch {
			case slices.Contains(seen, claim):
			case slices.ContainsFunc(all, existed):
				c.Points[claim] = p
			default:
				c.note("The claim %s was deleted earlier, and comes back only if it is named.", scope.names(claim))
			}
			seen = append(seen, claim)
		}
	}
}
