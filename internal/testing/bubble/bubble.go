// Package bubble gives virtual time to tests that run Kubernetes' servers and controllers, for which testing/synctest
// alone does not do. Those packages keep state for a whole process, and leave goroutines behind. So each such test is
// started again in a process of its own, and does nothing but call [Run].
package bubble

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// variable tells a process that it is a test's own.
const variable = "ROOKERY_BUBBLE"

// patience is the real time after which a test counts as hung. The race detector makes one ten times as slow.
const patience = 15 * time.Minute

// Run is [synctest.Test] in a process of its own, in parallel with other tests.
func Run(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if Inside() {
		Enter(t, test)
		return
	}
	t.Parallel()
	if output, err := Command(t).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
}

// Inside tells whether this process is from [Command].
func Inside() bool { return os.Getenv(variable) != "" }

// Command runs a test again, by itself.
func Command(t *testing.T) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	only := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	cmd := exec.CommandContext(ctx, "/proc/self/exe", "-test.run="+only, fmt.Sprint("-test.short=", testing.Short()))
	// Virtual time has little to do in parallel, and threads that look for work would only cost.
	cmd.Env = append(os.Environ(), variable+"=1", "GOMAXPROCS=1", "GOGC=400", "GORACE=halt_on_error=1")
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) } // it prints its goroutines
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// Enter runs a test in virtual time, once in a process. That time begins an hour or two after the real one, so that no
// file is from the future.
func Enter(t *testing.T, test func(*testing.T)) {
	if err := idleOnMutexes(); err != nil {
		t.Fatal(err)
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGUSR2) // as the scheduler will: the first call starts a goroutine
	var clock clockWatch
	go clock.watch()
	begin, ended := time.Now().Truncate(time.Hour).Add(2*time.Hour), false
	defer func() {
		if ended {
			_ = recover() // synctest objects to the goroutines that are left
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { ended = true })
		wait.NeverStop = make(chan struct{}) // waiting for a channel from outside would stop the clock
		time.Sleep(time.Until(begin))
		go clock.tick()
		test(t)
	})
}
