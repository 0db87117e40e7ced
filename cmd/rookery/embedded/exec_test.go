package embedded

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"testing"
)

func TestProgramInMemoryRunsAndCannotBeChanged(t *testing.T) {
	shell, err := os.ReadFile("/bin/sh")
	if err != nil {
		t.Fatal(err)
	}
	file, err := inMemory("sh", shell)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteAt([]byte("x"), 0); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("a write: %v, want it refused", err)
	}
	cmd := exec.Command(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), file.Fd()), "-c", "echo runs")
	cmd.Args[0] = "sh"
	if out, err := cmd.Output(); err != nil || string(out) != "runs\n" {
		t.Errorf("%q, %v", out, err)
	}
}

func TestProgramThatIsNotCarried(t *testing.T) {
	p := Program("tool")
	if p.Carried() {
		t.Error("it is carried")
	}
	for _, err := range []error{p.ExecFromCache(nil, nil), p.ExecFromMemory(nil)} {
		if !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%v, want that it does not exist", err)
		}
	}
}
