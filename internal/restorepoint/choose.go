package restorepoint

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/suggest"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Scope is the claims that a restore is about.
type Scope struct {
	// Claims are those that were asked for; nil: the whole namespace.
	Claims []string
	// Groups has, for each claim that exists, those that pods use together with it.
	Groups map[string][]string
}

// Choice is the point that each claim gets its data from.
type Choice struct {
	Points map[string]Point
	// Notes tell a person of the claims that are added, left out, or of different moments.
	Notes []string
}

// sameTime is how much older a point that has all claims may be than separate ones, and still be chosen.
const sameTime = time.Minute

// Choose applies a request to the points of its namespace, which have the newest first.
func Choose(all []Point, scope Scope, r Request) (c Choice, err error) {
	c.Points = map[string]Point{}
	switch {
	case (r.Point == "") == r.At.IsZero():
		return c, errors.New("name either a restore point or a time")
	case r.Point != "":
		err = c.byName(all, scope, r.Point)
	default:
		err = c.byTime(all, scope, r.At)
	}
	switch {
	case err != nil:
		return c, err
	case r.As != "" && len(c.Points) > 1:
		return c, fmt.Errorf("only one claim can be restored under another name: name one of %s", strings.Join(c.Claims(), ", "))
	case r.As == "":
		c.completeGroups(scope)
	}
	for _, claim := range c.Claims() {
		if c.Points[claim].Data[claim].Reason == unsettled {
			c.note("Claim %s was saved during an update or a restore, so its files may be half migrated.", claim)
		}
	}
	return c, nil
}

// Claims are those that get data, sorted.
func (c Choice) Claims() []string { return slices.Sorted(maps.Keys(c.Points)) }

func (c *Choice) note(format string, args ...any) {
	c.Notes = append(c.Notes, fmt.Sprintf(format, args...))
}

func (c *Choice) byName(all []Point, scope Scope, name string) error {
	p, err := find(all, name)
	if err != nil {
		return err
	}
	wanted := scope.Claims
	if wanted == nil {
		wanted = p.Claims
	}
	for _, claim := range wanted {
		if p.has(claim) {
			c.Points[claim] = p
		} else {
			c.note("Claim %s stays as it is: %s does not have it.", claim, p.Name)
		}
	}
	if len(c.Points) == 0 {
		return fmt.Errorf("%s has no data of %s, only of %s", p.Name, strings.Join(wanted, " or "), strings.Join(p.Claims, ", "))
	}
	return nil
}

// find returns the point with a name. Its kind may be left out if only one has the rest.
func find(all []Point, name string) (Point, error) {
	var names []string
	var found []Point
	for _, p := range all {
		if names = append(names, p.Name); p.Name == name || p.Name == p.Kind+"/"+name {
			found = append(found, p)
		}
	}
	switch near := suggest.Nearest(name, names); {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return Point{}, fmt.Errorf("%q may be %s or %s: write the whole name", name, found[0].Name, found[1].Name)
	case strings.HasPrefix(name, Backup+"/"):
		return Point{}, fmt.Errorf("%q is not in the peer's backup-to, has no volumes of this namespace, or needs an "+
			"administrator: see `rookery volumes points`", name)
	case near != "":
		return Point{}, fmt.Errorf("there is no restore point %q; did you mean %s?", name, near)
	}
	return Point{}, fmt.Errorf("there is no restore point %q: `rookery volumes points` lists them with their namespaces", name)
}

func (c *Choice) byTime(all []Point, scope Scope, at time.Time) error {
	early := slices.DeleteFunc(Having(all, scope.Claims), func(p Point) bool {
		// What a failover left behind has the time at which its peer returned, and never was the claim's data then.
		return p.At.Truncate(time.Second).After(at) || p.Data[p.Claims[0]].Reason == lifecycle.Diverged
	})
	oldest := at
	for _, claim := range c.timedClaims(early, scope) {
		if own := Having(early, []string{claim}); len(own) == 0 {
			c.note("Claim %s stays as it is: it has no restore point of that time or earlier.", claim)
		} else if c.Points[claim] = own[0]; own[0].At.Before(oldest) {
			oldest = own[0].At
		}
	}
	if len(c.Points) == 0 {
		return fmt.Errorf("there is no restore point of %s or earlier: `rookery volumes points` lists those that there are",
			at.Format(time.RFC3339))
	}
	for _, p := range early {
		if oldest.Sub(p.At) <= sameTime && !slices.ContainsFunc(c.Claims(), func(claim string) bool { return !p.has(claim) }) {
			for claim := range c.Points {
				c.Points[claim] = p
			}
			return nil
		}
	}
	c.note("No restore point of that time has all these claims, so their data is of different moments.")
	return nil
}

// timedClaims are those that a restore by time is for. Of a namespace, deleted claims count only if it has no others.
func (c *Choice) timedClaims(early []Point, scope Scope) []string {
	if scope.Claims != nil {
		return scope.Claims
	}
	var deleted []string
	for _, p := range early {
		for _, claim := range p.Claims {
			if _, exists := scope.Groups[claim]; !exists && !slices.Contains(deleted, claim) {
				deleted = append(deleted, claim)
			}
		}
	}
	if len(scope.Groups) == 0 {
		return deleted
	}
	for _, claim := range deleted {
		c.note("The deleted claim %s does not come back unless it is named.", claim)
	}
	return slices.Sorted(maps.Keys(scope.Groups))
}

// completeGroups keeps the volumes of a pod at one moment where the points allow that, and warns where they do not.
func (c *Choice) completeGroups(scope Scope) {
	warned := map[string]bool{}
	for _, claim := range c.Claims() {
		for _, other := range scope.Groups[claim] {
			switch _, chosen := c.Points[other]; {
			case chosen || warned[other]:
			case c.Points[claim].has(other):
				c.Points[other] = c.Points[claim]
				c.note("Claim %s goes back too: it is used together with %s.", other, claim)
			default:
				warned[other] = true
				c.note("Claim %s is used together with %s and does not go back, so their data will be of different moments.",
					other, claim)
			}
		}
	}
}

// WorkloadKind is the kind that kubectl takes a word for, such as "deploy"; "": it is no workload's.
func WorkloadKind(word string) string {
	word, _, _ = strings.Cut(strings.ToLower(word), ".")
	for kind, short := range map[string]string{
		"Deployment": "deploy", "StatefulSet": "sts", "DaemonSet": "ds", "Job": "job", "CronJob": "cj",
	} {
		if word == short || strings.TrimSuffix(word, "s") == strings.ToLower(kind) {
			return kind
		}
	}
	return ""
}

// IsName tells whether a text begins as the name of a restore point does.
func IsName(text string) bool {
	kind, _, cut := strings.Cut(text, "/")
	return cut && slices.Contains([]string{Snapshot, Checkpoint, Kept, Backup}, kind)
}
