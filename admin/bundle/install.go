package bundle

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/admin/machines"
)

// Install unpacks the whole bundle at path into dir, and then installs on this machine what it lacks of the program and
// the packages. It tells out each step. The images and manifests stay in dir. The caller is root.
func Install(ctx context.Context, path, dir string, out io.Writer, meter machines.Meter) (Info, error) {
	info, err := unpackFile(path, dir, meter)
	if err != nil {
		return info, err
	}
	return info, InstallUnpacked(ctx, info, dir, out)
}

// InstallUnpacked is the second half of [Install].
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

func unpackFile(path, dir string, meter machines.Meter) (info Info, err error) {
	err = ReadFile(path, meter, func(r *Reader) error {
		info = r.Info
		return r.Unpack(dir)
	})
	return info, err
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
