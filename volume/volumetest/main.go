package volumetest

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
)

// Main runs a package's tests in a mount namespace of their own, and returns its exit code: what they mount
// ends with them, however they end, and the kernel then detaches the loop devices. Nobody else's namespace can
// get a copy meanwhile. It needs root, unless the tests that do are skipped.
func Main(m *testing.M) int {
	const inside = "ROOKERY_TEST_MOUNTS"
	if os.Getenv(inside) != "" || privileged.Skipped() && os.Geteuid() != 0 {
		return m.Run()
	}
	again := exec.Command("/proc/self/exe", os.Args[1:]...)
	again.Env = append(os.Environ(), inside+"=1")
	again.Stdin, again.Stdout, again.Stderr = os.Stdin, os.Stdout, os.Stderr
	again.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
	if err := again.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "these tests need root, and pass in a mount namespace of their own:", err)
		return 1
	}
	return 0
}
