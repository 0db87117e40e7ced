package thread

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// InNetwork is [Run] in the network namespace at path. Goroutines that do starts are not in it. It needs root.
func InNetwork(path string, do func() error) error {
	ns, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("open a network namespace: %w", err)
	}
	defer ns.Close()
	return Run(func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the network namespace %s: %w", path, err)
		}
		return do()
	})
}

// Lend calls do with the id of a thread that waits in the network namespace at path, so that /proc/ID stands for
// that namespace until do returns. do itself stays in the caller's namespace.
func Lend(path string, do func(id int) error) error {
	entered, failed, done := make(chan int), make(chan error, 1), make(chan struct{})
	defer close(done)
	go func() {
		failed <- InNetwork(path, func() error {
			entered <- unix.Gettid()
			<-done
			return nil
		})
	}()
	select {
	case id := <-entered:
		return do(id)
	case err := <-failed:
		return err
	}
}
