package bindmount

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/thread"
)

func processes() []string {
	all, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	return all
}

// inNamespaces calls do in each mount namespace that has a process, and last in this one. Its thread has this
// namespace's /proc as its working directory.
func inNamespaces(do func(table []*mountinfo.Info) error) (failed error) {
	own, err := os.Readlink("/proc/self/ns/mnt")
	if err != nil {
		return err
	}
	seen := map[string]bool{own: true}
	for _, proc := range processes() {
		// What cannot be read or opened is of a process that has ended.
		if name, err := os.Readlink(proc + "/ns/mnt"); err != nil || seen[name] {
			continue
		} else if namespace, err := os.Open(proc + "/ns/mnt"); err == nil {
			seen[name], failed = true, errors.Join(failed, inNamespace(namespace, do), namespace.Close())
		}
	}
	return errors.Join(failed, inNamespace(nil, do))
}

// inNamespace stays in this one for nil.
func inNamespace(namespace *os.File, do func([]*mountinfo.Info) error) error {
	proc, err := os.Open("/proc")
	if err != nil {
		return err
	}
	defer proc.Close()
	return enter(namespace, func() error {
		if err := proc.Chdir(); err != nil {
			return err
		}
		file, err := os.Open("thread-self/mountinfo")
		if err != nil {
			return err
		}
		defer file.Close()
		table, err := mountinfo.GetMountsFromReader(file, nil)
		if err != nil {
			return err
		}
		return do(table)
	})
}

// enter calls do on a thread that has a working directory of its own, in a mount namespace; nil: in this one.
func enter(namespace *os.File, do func() error) error {
	return thread.Run(func() error {
		err := unix.Unshare(unix.CLONE_FS)
		if err == nil && namespace != nil {
			err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNS)
		}
		if err != nil {
			return fmt.Errorf("enter a mount namespace: %w", err)
		}
		return do()
	})
}
