package fileops

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func TestRestore(t *testing.T) {
	for _, c := range []struct {
		path, change, look, want string
		inPlace, fails           bool
	}{
		{path: "a/b/f", change: "echo new | tee a/b/f >a/g; chmod 666 a/b/f", look: "cat a/b/f a/g; stat -c %a a/b/f", want: "old new 640"},
		{path: "a/b/f", change: "rm -r a", look: "find a; stat -c %a a/b", want: "a a/b a/b/f 2750"},
		{path: "a", change: "rm a/g; touch a/new", look: "ls a; readlink a/out", want: "b g out /etc"},
		{path: "a/b", change: "rm -r a/b; ln -s ../../outside a/b", look: "cat a/b/f", want: "old"},
		{path: "a/b/f", change: "rm -r a/b; ln -s ../../outside a/b", look: "cat a/b/f", want: "mine", fails: true},
		{path: "a/g", change: "ln -s ../outside .rookery-restore; rm a/g", look: "cat a/g", want: "other"},
		{path: "a/g", change: "echo new >a/g; ln a/g bound", look: "cat bound", want: "other", inPlace: true},
	} {
		top := t.TempDir()
		then, now := top+"/then", top+"/now"
		shell(t, top, `mkdir -p outside then/a/b; echo mine >outside/f; cd then; echo old >a/b/f; echo other >a/g; ln -s /etc a/out
			chmod 640 a/b/f; chmod 2750 a/b; [ $(id -u) != 0 ] || chown 33:44 a/b/f; cp -a . ../now; cd ../now; `+c.change)
		var packed bytes.Buffer
		want, err := Summarize(t.Context(), then, c.path)
		if err := errors.Join(err, archive.WritePart(t.Context(), &packed, then, c.path)); err != nil {
			t.Fatal(err)
		}
		if before, err := Summarize(t.Context(), now, c.path); err != nil || before.ETag == want.ETag {
			t.Errorf("%s: the change is not seen: %v", c.change, err)
		}
		s, err := NewStage(t.Context(), now, c.path, &packed)
		if err == nil && c.inPlace {
			err = s.Overwrite()
		} else if err == nil {
			err = s.Exchange()
		}
		if err := errors.Join(err, s.Close()); (err != nil) != c.fails {
			t.Errorf("%s: %v", c.change, err)
		}
		if have, err := Summarize(t.Context(), now, c.path); err != nil || (have.ETag == want.ETag) == c.fails {
			t.Errorf("%s: it is %+v (%v), and was %+v", c.change, have, err, want)
		}
		if have := shell(t, now, c.look+"; cat ../outside/*"); have != c.want+" mine" {
			t.Errorf("%s: %s, want %s mine", c.change, have, c.want)
		}
		if _, err := os.Lstat(now + "/" + stageName); err == nil {
			t.Errorf("%s: the stage is left", c.change)
		}
	}
}

func TestHistoryHasEachVersionOnce(t *testing.T) {
	var all []Version
	for hour, etag := range []string{"", "a", "a", "now", "b", "", "now"} {
		all = append(all, Version{Point: fmt.Sprint(hour), At: time.Unix(int64(hour)*3600, 0), File: File{ETag: etag}})
	}
	listed := ""
	for _, v := range NewHistory(File{ETag: "now"}, all).Items {
		if v.Differs {
			listed += v.Point
		}
	}
	if listed != "42" {
		t.Errorf("the points %s differ, want 4 and 2", listed)
	}
}
