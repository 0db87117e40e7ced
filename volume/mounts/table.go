package mounts

import (
	"log/slog"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/bindmount"
)

// Table is the machine's table of mounts, as far as a [Binder] changes it. Package bindmount has the contracts.
type Table interface {
	List(runDir string) ([]*bindmount.Anchor, error)
	Anchor(runDir, folder, volume, dir string) (*bindmount.Anchor, error)
	Is(a *bindmount.Anchor, dir string) (bool, error)
	Show(a *bindmount.Anchor, path, source string) error
	Hide(*bindmount.Anchor) error
	CheckUnused(*bindmount.Anchor) error
	Recall(*bindmount.Anchor) error
	EndWrites(*bindmount.Anchor) (read bool, err error)
	Remove(*bindmount.Anchor) error
	// Signal is kill(2), for a [bindmount.User].
	Signal(pid int, signal unix.Signal) error
}

// KernelTable is the [Table] of this machine.
type KernelTable struct{ bindmount.Revoker }

// NewKernelTable touches nothing.
func NewKernelTable(log *slog.Logger) *KernelTable { return &KernelTable{bindmount.Revoker{Log: log}} }

// List implements Table.
func (*KernelTable) List(runDir string) ([]*bindmount.Anchor, error) { return bindmount.List(runDir) }

// Anchor implements Table.
func (*KernelTable) Anchor(runDir, folder, volume, dir string) (*bindmount.Anchor, error) {
	return bindmount.New(runDir, folder, volume, dir)
}

// Is implements Table.
func (*KernelTable) Is(a *bindmount.Anchor, dir string) (bool, error) { return a.Is(dir) }

// Show implements Table.
func (*KernelTable) Show(a *bindmount.Anchor, path, source string) error { return a.Show(path, source) }

// CheckUnused implements Table.
func (*KernelTable) CheckUnused(a *bindmount.Anchor) error { return a.CheckUnused() }

// Remove implements Table.
func (*KernelTable) Remove(a *bindmount.Anchor) error { return a.Remove() }

// Signal implements Table.
func (*KernelTable) Signal(pid int, signal unix.Signal) error { return unix.Kill(pid, signal) }
