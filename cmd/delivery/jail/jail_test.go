package jail

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == delivery.JobRole {
		os.Exit(Main(once))
	}
	os.Exit(m.Run())
}

// once does what the Job's name says.
func once(_ context.Context, job delivery.Job, _ *slog.Logger) (delivery.Result, error) {
	switch job.Name {
	case "wait":
		time.Sleep(time.Hour)
	case "allocate":
		var parts [32][]byte
		for i := range parts {
			parts[i] = make([]byte, hardMemory/16)
		}
		runtime.KeepAlive(&parts)
	}
	fmt.Println("a library prints this")
	err := errors.Join(os.WriteFile(job.Dir+"/kept", nil, 0o600), os.WriteFile("/tmp/plain", nil, 0o600))
	seen, unread := fs.Glob(os.DirFS("/"), "*/*")
	groups, _ := os.Getgroups()
	memo := fmt.Sprintln(os.Getuid(), os.Getgid(), groups, seen, os.IsPermission(os.WriteFile("/etc/hosts", nil, 0)))
	return delivery.Result{Memo: []byte(memo)}, errors.Join(err, unread)
}

// start starts a run as the daemon does.
func start(t *testing.T, job delivery.Job) (cmd *exec.Cmd, input io.Closer, stdout, stderr *strings.Builder) {
	t.Helper()
	cmd, stdout, stderr = exec.CommandContext(t.Context(), os.Args[0], delivery.JobRole), &strings.Builder{}, &strings.Builder{}
	cmd.SysProcAttr, cmd.Stdout, cmd.Stderr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}, stdout, stderr
	if job.Name == "in a container" {
		ids := []syscall.SysProcIDMap{{Size: 1 << 16}}
		a := cmd.SysProcAttr
		a.Cloneflags, a.UidMappings, a.GidMappings, a.GidMappingsEnableSetgroups = syscall.CLONE_NEWUSER, ids, ids, true
	}
	in, err := cmd.StdinPipe()
	if err := errors.Join(err, cmd.Start(), json.NewEncoder(in).Encode(job)); err != nil {
		t.Fatal(err)
	}
	return cmd, in, stdout, stderr
}

func TestARunSeesOnlyItsOwnFiles(t *testing.T) {
	privileged.Require(t)
	dir := t.TempDir()
	cmd, _, stdout, stderr := start(t, delivery.Job{Dir: dir})
	var result delivery.Result
	if err := errors.Join(cmd.Wait(), json.Unmarshal([]byte(stdout.String()), &result)); err != nil {
		t.Fatal(err, stderr)
	}
	if want := "65534 65534 [] [etc/hosts etc/resolv.conf tmp/plain work/kept] true\n"; string(result.Memo) != want {
		t.Errorf("it has seen %s, want %s", result.Memo, want)
	}
	if left, err := filepath.Glob(dir + "/*"); err != nil || len(left) != 1 || filepath.Base(left[0]) != "kept" {
		t.Errorf("on the disk are %v: %v", left, err)
	}
}

// In a user namespace, as in LXC, the atime flags of the machine's mounts are locked.
func TestARunStartsInAContainer(t *testing.T) {
	privileged.Require(t)
	cmd, _, _, stderr := start(t, delivery.Job{Dir: t.TempDir(), Name: "in a container"})
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v: %s", err, stderr)
	}
}

func TestARunEndsWithTheDaemon(t *testing.T) {
	privileged.Require(t)
	cmd, input, _, stderr := start(t, delivery.Job{Dir: t.TempDir(), Name: "wait"})
	if err := input.Close(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err == nil || !strings.Contains(stderr.String(), "the daemon has ended") {
		t.Errorf("%v: %s", err, stderr)
	}
}

func TestMemoryIsLimited(t *testing.T) {
	privileged.Require(t)
	cmd, _, _, stderr := start(t, delivery.Job{Dir: t.TempDir(), Name: "allocate"})
	// If the limit hits the garbage collector's own queue, Go 1.26 crashes without a word of memory.
	if err := cmd.Wait(); err == nil || !regexp.MustCompile(`fatal error: .*memory|\(\*spanQueue\)`).MatchString(stderr.String()) {
		t.Errorf("%v: %.500s", err, stderr)
	}
}
