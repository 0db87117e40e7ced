// Package kubectl is the kubectl that rookery carries: a second program (see package packed), executed in place of
// rookery, and what rookery has to know of its command line. It is used by cmd/rookery alone.
//
// `make build` puts the program at kubectl.zst before it compiles rookery. A
// rookery that was compiled without it falls back to a kubectl on PATH.
package kubectl

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"github.com/rundigitalplatform/rookery/cmd/rookery/packed"
)

//go:embed kubectl*
var files embed.FS

// Exec replaces this process by kubectl with the given arguments (without the
// program's name) and environment. It returns only on failure.
func Exec(args, env []string) error {
	path, err := packed.Program{Name: "kubectl", Files: files}.Unpack()
	if errors.Is(err, fs.ErrNotExist) {
		if path, err = exec.LookPath("kubectl"); err != nil {
			return errors.New("this rookery was built without its kubectl and there is none on PATH: " +
				"build with `make build`, or install kubectl")
		}
	}
	if err != nil {
		return err
	}
	if err := syscall.Exec(path, append([]string{"kubectl"}, args...), env); err != nil {
		return fmt.Errorf("run %s: %w", path, err)
	}
	return nil
}

// WithKubeconfig is env with this kubeconfig in place of any other: of two values a program sees the first.
func WithKubeconfig(env []string, path string) []string {
	others := slices.DeleteFunc(slices.Clone(env), func(v string) bool { return strings.HasPrefix(v, "KUBECONFIG=") })
	return append(others, "KUBECONFIG="+path)
}
