package bundle

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/admin/machines"
)

// InstallUnpacked installs on this machine what it lacks of the program and the packages of the bundle in dir. It
// reports each step to out. The caller is root.
func InstallUnpacked(ctx context.Context, info Info, dir string, out io.Writer) error {
	if info.Since != 0 {
		return fmt.Errorf("the bundle leaves out what bundle %d has, so it is for `rookery bundle apply` at a running site: "+
			"start this machine from one that was packed without --since", info.Since)
	}
	here := machines.Here()
	machine, err := here.Look(ctx)
	if err != nil {
		return err
	}
	offer := machines.Offer{Version: info.Version, Arch: info.Arch, Program: filepath.Join(dir, Program)}
	if program, ok := info.ProgramFor(machine.Arch); ok {
		offer.Arch, offer.Program = machine.Arch, filepath.Join(dir, program.Name)
	}
	if _, err := os.Stat(filepath.Join(dir, Packages)); err == nil {
		if offer.Packages, err = machines.Packages(filepath.Join(dir, Packages)); err != nil {
			return err
		}
	}
	steps, err := machines.Install(machine, offer)
	if err != nil {
		return err
	}
	for _, step := range steps {
		fmt.Fprintln(out, step.Does)
		if err := here.Do(ctx, step); err != nil {
			return fmt.Errorf("%s: %w", step.Does, err)
		}
	}
	return nil
}

// ReadFile opens the bundle at path for read. Errors name the file. meter may be nil.
func ReadFile(path string, meter machines.Meter, read func(*Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	stat, err := f.Stat()
	if err != nil {
		return err
	}
	count, done := meter.Start("reading", stat.Size())
	defer done()
	r, err := Open(io.TeeReader(f, count))
	if err == nil {
		defer r.Close()
		err = read(r)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}
