package restorepoint

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/internal/suggest"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// Scope is the claims that a restore is about.
type Scope struct {
	// Claims are those that were asked for; nil: the whole namespace.
	Claims []string
	// Groups has, for each claim that exists, those that pods use together with it.
	Groups map[string][]string
	// Local are those of them whose volumes cannot be restored in place.
	Local []string
	// Namespace has the claims, and Aliases their other names. Both may be empty.
	Namespace string
	Aliases   alias.Set
}

// names are some claims for a person.
func (s Scope) names(claims ...string) string {
	return strings.Join(s.Aliases.AllIn(s.Namespace, claims), ", ")
}

// Choice is the point that each claim gets its data from.
type Choice struct {
	Points map[string]Point
	// Notes tell a person of the claims that are added, left out, or of different moments.
	Notes []string
}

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
		return c, fmt.Errorf("only one claim can be restored under another name: name one of %s", scope.names(c.Claims()...))
	case r.As == "":
		c.completeGroups(scope)
		c.spareLocal(scope)
		c.mentionLastData(all, scope, r.Point == "")
	}
	for _, claim := range c.Claims() {
		if c.Points[claim].Data[claim].Reason == unsettled {
			c.note("Claim %s was saved during an update or a restore, so its files may be half migrated.", scope.names(claim))
		}
	}
	return c, nil
}

// Claims are those that get data, sorted.
func (c Choice) Claims() []string { return slices.Sorted(maps.Keys(c.Points)) }

func (c *Choice) note(format string, args ...any) {
	c.Notes = append(c.Notes, fmt.Sprintf(format, args...))
}

func (c *Choice) byName(all []Point, scope Scope, names string) error {
	for name := range strings.SplitSeq(names, ",") {
		p, err := find(all, name)
		if err != nil {
			return err
		}
		for _, claim := range p.Claims {
			if other, twice := c.Points[claim]; twice {
				return fmt.Errorf("both %s and %s have claim %s: name one of them", other.Name, p.Name, scope.names(claim))
			}
			c.Points[claim] = p
		}
	}
	has := c.Claims()
	for _, claim := range scope.Claims {
		if !slices.Contains(has, claim) {
			c.note("Claim %s stays as it is: %s does not have it.", scope.names(claim), names)
		}
	}
	maps.DeleteFunc(c.Points, func(claim string, _ Point) bool { return scope.Claims != nil && !slices.Contains(scope.Claims, claim) })
	if len(c.Points) == 0 {
		return fmt.Errorf("%s has no data of %s, only of %s", names, scope.names(scope.Claims...), scope.names(has...))
	}
	return nil
}

// find returns the point with a name. Its kind may be left out if only one has the rest.
func find(all []Point, name string) (Point, error) {
	var names []string
	var found []Point
	for _, p := range all {
		if names = append(names, p.Name); p.Name == name || p.Name == p.Kind+"/"+name || p.Name == Backup+"/"+path.Base(name) {
			found = append(found, p)
		}
	}
	switch near := suggest.Nearest(name, names); {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return Point{}, fmt.Errorf("%q may be %s or %s: write the whole name", name, found[0].Name, found[1].Name)
	case strings.HasPrefix(name, Backup+"/"):
		return Point{}, fmt.Errorf("%q is not among the site's backups, has no volumes of this namespace, or needs an "+
			"administrator: see `rookery volumes points`", name)
	case near != "":
		return Point{}, fmt.Errorf("there is no restore point %q; did you mean %s?", name, near)
	}
	return Point{}, fmt.Errorf("there is no restore point %q: `rookery volumes points` lists them with their namespaces", name)
}

// spareLocal leaves out the local claims, unless they are all that was asked for.
func (c *Choice) spareLocal(scope Scope) {
	for _, claim := range scope.Local {
		if _, chosen := c.Points[claim]; chosen && len(c.Points) > 1 {
			delete(c.Points, claim)
			c.note("Claim %s is local, and stays as it is. Name it alone to restore it with --as.", scope.names(claim))
		}
	}
}

// mentionLastData tells of deleted claims whose last data is kept, if they would get other data or others would go back.
func (c *Choice) mentionLastData(all []Point, scope Scope, byTime bool) {
	var last []string
	differs := false
	for _, claim := range c.Claims() {
		_, exists := scope.Groups[claim]
		i := slices.IndexFunc(all, func(p Point) bool { return p.Data[claim].Reason == lifecycle.Deleted })
		if !exists && i >= 0 && !slices.Contains(last, all[i].Name) {
			last = append(last, all[i].Name)
		}
		if exists && i >= 0 && c.Points[claim].At.After(all[i].SetAside) && c.Points[claim].Name != all[i].Name {
			c.note("Claim %s was deleted and created anew before that time. The data that it had until then is %s.",
				scope.names(claim), all[i].Name)
		}
		differs = differs || exists && byTime || !exists && i >= 0 && c.Points[claim].Name != all[i].Name
	}
	if differs && len(last) > 0 {
		c.note("To get only the deleted claims back, with all that they had, run this instead: `rookery volumes restore %s -n %s`.",
			strings.Join(last, ","), all[0].Namespace)
	}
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
				c.note("Claim %s goes back too: it is used together with %s.", scope.names(other), scope.names(claim))
			default:
				warned[other] = true
				c.note("Claim %s is used together with %s and does not go back, "+
					"so their data will be from different points in time.",
					scope.names(other), scope.names(claim))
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
