package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/fuse/dirsync"
)

func TestTrim(t *testing.T) {
	for change, want := range map[string]string{
		"echo more >>volume/d/f; touch volume/new": "d/f d/link db",
		"rm -r volume/d":                               "db",
		"rm volume/d/f; truncate -s 9 volume/db":       "d/link",
		"rm -r volume/d; ln -s ../hidden/d volume/d":   "db",
		"rm -r volume/*; echo unsaved >hidden/d/draft": "d/draft d/f d/link db",
	} {
		dir := inMemory(t, t.TempDir())
		sh := func(script string) string {
			out, err := exec.Command("sh", "-ec", `cd "$0"; `+script, dir).Output()
			must(t, err)
			return strings.Join(strings.Fields(string(out)), " ")
		}
		sh("mkdir -p hidden/d; cd hidden; echo x >d/f; ln d/f d/link; truncate -s 2M db; cp -a . ../volume")
		before := fingerprint(t, dir+"/hidden")
		sh(change)
		after, err := dirsync.Trim(open(t, dir+"/hidden"), open(t, dir+"/volume"), before)
		if got := sh(`find hidden -type f -printf '%P\n' | LC_ALL=C sort`); got != want || err != nil {
			t.Errorf("%s: %s is left, %v", change, got, err)
		}
		if edited := !strings.HasPrefix(after, fingerprint(t, dir+"/hidden")); edited != strings.Contains(want, "draft") {
			t.Errorf("%s: it counts as edited: %v", change, edited)
		}
	}
}
