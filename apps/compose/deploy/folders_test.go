package deploy

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/survey"
)

func TestAWatchedFolderIsNotTakenOverUnasked(t *testing.T) {
	dir := t.TempDir()
	group, err := unix.InotifyInit1(unix.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	program := exec.CommandContext(t.Context(), "sleep", "infinity")
	program.ExtraFiles = []*os.File{os.NewFile(uintptr(group), "inotify")}
	defer program.ExtraFiles[0].Close()
	_, err = unix.InotifyAddWatch(group, dir, unix.IN_CREATE)
	if err := errors.Join(err, program.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = program.Wait() }) // it was killed
	u := &upgrade{survey: new(survey.Survey), plan: &compose.Plan{Fills: []compose.Fill{
		{Source: dir, Live: true}, {Source: t.TempDir(), Live: true}, {Source: dir + "/missing", Live: true},
	}}}
	err = u.refuseOtherWriters()
	if all := u.plan.Findings; err != nil || len(all) != 1 || !isRefusal(all[0]) || !strings.Contains(all[0].Message, "sleep (") {
		t.Errorf("got %v, %v", all, err)
	}
}
