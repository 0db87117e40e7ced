// Package delivery carries the program that follows Sources and is `rookery sync` and `rookery helm` (cmd/delivery).
// It is a program of its own, so that the daemon has none of the memory of Helm, Git and Kustomize.
// `make build` puts it at delivery.zst before it compiles rookery.
package delivery

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/rundigitalplatform/rookery/cmd/rookery/packed"
)

//go:embed delivery*
var files embed.FS

// Path returns where the program is, after it has unpacked it if it has to.
func Path() (string, error) {
	path, err := packed.Program{Name: "delivery", Files: files}.Unpack()
	if _, missing := fs.Stat(files, "delivery.zst"); errors.Is(missing, fs.ErrNotExist) {
		return "", errors.New("this rookery was built without its program for Sources, bundles and Helm: " +
			"build with `make build`")
	}
	return path, err
}

// Exec replaces this process by the program. args begin with its role, such as "sync". It returns only on failure.
func Exec(args, env []string) error {
	path, err := Path()
	if err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", path, syscall.Exec(path, append([]string{"rookery"}, args...), env))
}
