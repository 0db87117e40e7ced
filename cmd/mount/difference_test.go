package main

import (
	"os/exec"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/fuse/dirsync"
)

func TestDifference(t *testing.T) {
	privileged.Require(t)
	for change, want := range map[string]string{
		"chown -R 5 .; chmod 0 d/f; touch -d @1 d/f; mkfifo pipe": "",
		"echo y >d/f; touch -r ../a/d/f d/f":                      "d/f",
		"truncate -s 9 d/f":                                       "d/f",
		"rm d/f":                                                  "d/f",
		"mkdir d/new":                                             "d/new",
		"ln -sfn other link":                                      "link",
		"rm -r d; ln -s ../a/d d":                                 "d",
	} {
		cmd := exec.Command("sh", "-ec", "mkdir -p a/d; echo x >a/d/f; ln -s d a/link; cp -r a b; cd b; "+change)
		cmd.Dir = t.TempDir()
		must(t, cmd.Run())
		if got, err := dirsync.Difference(open(t, cmd.Dir+"/a"), open(t, cmd.Dir+"/b")); got != want || err != nil {
			t.Errorf("%s: %q, %v", change, got, err)
		}
	}
}
