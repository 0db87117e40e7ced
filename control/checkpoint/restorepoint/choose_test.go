package restorepoint

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func TestChoose(t *testing.T) {
	at := func(minute int) time.Time { return time.Unix(int64(minute)*60, 0) }
	kept := func(id, claim, reason string, minute int) inventory.Kept {
		return inventory.Kept{ID: id, Claim: "shop/" + claim, Reason: reason, At: new(at(minute))}
	}
	all := Saved{
		Kept: []inventory.Kept{
			kept("a", "db", "replaced", 11), kept("b", "db", "replaced", 20), kept("c", "log", "replaced", 21),
			kept("d", "db", "diverged", 30), kept("e", "old", "deleted", 5),
		},
		Backups: []BackupFile{{Name: "night", Made: at(10), Claims: []string{"shop/db", "shop/log"}}},
	}.Points()
	groups := map[string][]string{"db": {"db", "log"}, "log": {"db", "log"}, "new": nil}
	for _, c := range []struct {
		of         string
		request    Request
		want, says string
	}{
		{"", Request{Point: "backup/night"}, "db=backup/night log=backup/night", ""},
		{"db", Request{Point: "night"}, "db=backup/night log=backup/night", "log goes back too"},
		{"db", Request{Point: "night", As: "x"}, "db=backup/night", ""},
		{"db", Request{Point: "kept/b"}, "db=kept/b", "log is used together with db and does not go back"},
		{"db new", Request{Point: "kept/d"}, "db=kept/d", "new stays as it is"},
		{"", Request{At: at(15)}, "db=backup/night log=backup/night", "old was deleted earlier"},
		{"", Request{At: at(40)}, "db=kept/b log=kept/c", "different points in time"},
		{"db", Request{At: at(20), As: "x"}, "db=kept/b", ""},
		{"", Request{Point: "kept/b,kept/c"}, "db=kept/b log=kept/c", ""},
		{"", Request{Point: "kept/a,kept/b"}, "", "both kept/a and kept/b have claim db"},
		{"db", Request{At: at(10).Add(-time.Second), As: "x"}, "", "or earlier"},
		{"db old", Request{At: at(10).Add(-time.Second)}, "old=kept/e", "db stays as it is"},
		{"old", Request{At: at(40)}, "old=kept/e", ""},
		{"db", Request{At: at(9)}, "", "or earlier: for the oldest"},
		{"new", Request{Point: "kept/a"}, "", "has no data of new, only of db"},
		{"", Request{Point: "night", As: "x"}, "", "name one of db, log"},
		{"", Request{Point: "bakup/nigt"}, "", "did you mean backup/night"},
		{"", Request{}, "", "either"},
	} {
		scope := Scope{Groups: groups}
		if c.of != "" {
			scope.Claims = strings.Fields(c.of)
		}
		choice, err := Choose(all, scope, c.request)
		var got []string
		for _, claim := range choice.Claims() {
			if err == nil {
				got = append(got, claim+"="+choice.Points[claim].Name)
			}
		}
		if said := fmt.Sprint(choice.Notes, err); strings.Join(got, " ") != c.want || !strings.Contains(said, c.says) {
			t.Errorf("%s, %+v: %v, %s", c.of, c.request, got, said)
		}
	}
}

// `compose down -v` has deleted db, and left the claim of a directory and a local one.
func TestProjectGoesBackWithItsDeletedClaims(t *testing.T) {
	now := time.Now()
	all := Saved{
		Kept:    []inventory.Kept{{ID: "last", Claim: "blog/db", Reason: "deleted", Since: now}},
		Backups: []BackupFile{{Name: "night", Made: now.Add(-time.Hour), Claims: []string{"blog/db", "blog/dir", "blog/cache"}}},
	}.Points()
	scope := Scope{Groups: map[string][]string{"dir": nil, "cache": nil}, Local: []string{"cache"}}
	c, err := Choose(all, scope, Request{At: now})
	if said := fmt.Sprint(c.Claims(), c.Notes); err != nil || c.Points["db"].Name != "backup/night" ||
		!strings.HasPrefix(said, "[db dir] [Claim cache is local") || !strings.Contains(said, "restore kept/last -n blog") {
		t.Error(said, err)
	}
}

// The uploads were last changed a week ago, and a backup of that time has both claims.
func TestKeptDataCountsUntilItWasSetAside(t *testing.T) {
	now := time.Now()
	week, hour := now.AddDate(0, 0, -7), now.Add(-time.Hour)
	all := Saved{Backups: []BackupFile{{Name: "old", Made: week, Claims: []string{"blog/db", "blog/uploads"}}}, Kept: []inventory.Kept{
		{ID: "db", Claim: "blog/db", Reason: "deleted", At: &now, Since: now},
		{ID: "rejected", Claim: "blog/uploads", Reason: "replaced", At: &hour, Since: hour},
		{ID: "uploads", Claim: "blog/uploads", Reason: "deleted", At: &week, Since: now},
	}}.Points()
	c, err := Choose(all, Scope{}, Request{At: now})
	if err != nil || c.Points["db"].Name != "kept/db" || c.Points["uploads"].Name != "kept/uploads" {
		t.Error(c, err)
	}
}
