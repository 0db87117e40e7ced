package main

import (
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/deepdir"
	"github.com/rundigitalplatform/rookery/volume/fuse/dirsync"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// shell runs a script in a directory, and returns the words that it prints.
func shell(t *testing.T, dir, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", `cd "$0"; `+script, dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func TestMeasure(t *testing.T) {
	for change, want := range map[string]int64{ // in MiB
		"true":                                  0,
		"mv a renamed":                          0,
		"rm a":                                  -2,
		"head -c 3M /dev/urandom >b; ln b same": 3,
		"head -c 1M /dev/urandom >>a":           1,
		"truncate -s 1G sparse":                 0,
	} {
		dir := inMemory(t, t.TempDir())
		shell(t, dir, "mkdir hidden; head -c 2M /dev/urandom >hidden/a; cp -a hidden volume; cd volume; "+change)
		room, err := dirsync.Measure(open(t, dir+"/volume"), open(t, dir+"/hidden"))
		if err != nil || room.Needed != want<<20 || room.Held>>20 != 2 || room.Free == 0 {
			t.Errorf("%s: %+v, %v", change, room, err)
		}
	}
}

// Each batch is also repeated as after a crash that has lost its deletions.
func TestMoveOfRandomTrees(t *testing.T) {
	for seed := range uint64(4) {
		r, dir := rand.New(rand.NewPCG(seed, 0)), inMemory(t, t.TempDir())
		shell(t, dir, "mkdir volume hidden want")
		scramble(r, dir+"/volume")
		scramble(r, dir+"/hidden")
		hidden := open(t, dir+"/hidden")
		must(t, dirsync.Run(open(t, dir+"/volume"), open(t, dir+"/want"), 0))
		must(t, dirsync.Outline(open(t, dir+"/volume"), hidden))
		for left := mountwire.More; left != mountwire.Done; {
			shell(t, dir, "cp -a volume before")
			var err error
			left, err = dirsync.Move(open(t, dir+"/volume"), hidden, 1+r.Int64N(300_000))
			if must(t, err); r.IntN(3) == 0 {
				shell(t, dir, "rm -r volume; mv before volume")
				left = mountwire.More
			}
			shell(t, dir, "rm -rf before")
		}
		const links = `find . ! -type d -printf '%p %n\n' | sort`
		at, err := dirsync.Difference(hidden, open(t, dir+"/want"))
		if at != "" || err != nil || fingerprint(t, dir+"/hidden") != fingerprint(t, dir+"/want") ||
			shell(t, dir+"/hidden", links) != shell(t, dir+"/want", links) || shell(t, dir, "ls -A volume") != "" {
			t.Errorf("seed %d: the trees differ, at %q: %v", seed, at, err)
		}
	}
}

func TestMoveDeletesOnlyWhatItHasCopied(t *testing.T) {
	for _, damage := range []string{"rm hidden/d/f", "rm -r hidden/d", "rm hidden/d/f; ln -s ../../other hidden/d/f"} {
		dir := inMemory(t, t.TempDir())
		shell(t, dir, "mkdir -p volume/d hidden; echo data >volume/d/f; touch other")
		must(t, dirsync.Outline(open(t, dir+"/volume"), open(t, dir+"/hidden")))
		shell(t, dir, damage)
		_, err := dirsync.Move(open(t, dir+"/volume"), open(t, dir+"/hidden"), 1<<20)
		if left := shell(t, dir, "cat volume/d/f other"); err == nil || left != "data" {
			t.Errorf("%s: %q is left, %v", damage, left, err)
		}
	}
}

func TestLongPathsAreMirroredTrimmedAndMoved(t *testing.T) {
	dir := inMemory(t, t.TempDir())
	shell(t, dir, "mkdir volume hidden")
	volume, hidden, deep := open(t, dir+"/volume"), open(t, dir+"/hidden"), deepdir.Make(t, dir+"/volume")
	shell(t, deep, "echo data >file; ln file link; touch deleted")
	must(t, dirsync.Run(volume, hidden, 0))
	shell(t, deep, "rm deleted")
	_, err := dirsync.Trim(hidden, volume, fingerprint(t, hidden.Name()))
	must(t, err)
	copied := deepdir.Make(t, hidden.Name())
	if got := shell(t, copied, "ls"); got != "file link" {
		t.Errorf("the trim has left %q", got)
	}
	must(t, dirsync.Outline(volume, hidden))
	left, err := dirsync.Move(volume, hidden, 1<<20)
	must(t, err)
	got := shell(t, copied, "cat file; stat -c %h link") + shell(t, dir, "ls -A volume")
	if left != mountwire.Done || got != "data 2" {
		t.Errorf("the move ends with %q, and gives %q", left, got)
	}
}
