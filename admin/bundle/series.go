package bundle

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/renameio/v2"
)

// Series is what a bundle with a name has beyond one of format 1. Site.Manifests is not used for it.
type Series struct {
	Name   string
	Serial int64
	// Since is the bundle that the site has got before, or nil. Its layers and all packages are left out, and so are
	// the programs if it has the same version.
	Since *Info
	Key   *PrivateKey // nil: it is not signed
	// Architectures are by Go's names. Programs for others than Offer.Arch are taken from the files in ProgramsIn.
	Architectures []string
	ProgramsIn    string
	// Files is the path of the part [Files], or empty; Path is what to render of it.
	Files, Path string
	Registry    Registry // nil: only the engine's images
}

// Validate is an error if the bundle could not follow Since.
func (s Series) Validate() error {
	for _, arch := range s.Architectures {
		if _, known := machineOf(arch); !known {
			return fmt.Errorf("there is no rookery for the architecture %q: choose from amd64, arm64 and arm", arch)
		}
	}
	switch old := s.Since; {
	case s.Serial < 1:
		return fmt.Errorf("%d is not a serial number: they begin at 1", s.Serial)
	case old == nil:
	case old.Name == "":
		return errors.New("the earlier bundle has no name and does not list its layers: pack this one without --since")
	case old.Name != s.Name:
		return fmt.Errorf("the earlier bundle is called %q, not %q: leave --name out, or --since", old.Name, s.Name)
	case old.Serial >= s.Serial:
		return fmt.Errorf("the earlier bundle has the serial number %d: give a higher one than that", old.Serial)
	case old.Key != "" && s.Key == nil:
		return fmt.Errorf("the earlier bundle is signed by the key %s, so its sites will refuse an unsigned one: add --key",
			old.Signer())
	}
	return ValidName(s.Name)
}

func (s Site) packNamed(ctx context.Context, path string) error {
	if len(s.Architectures) == 0 {
		s.Architectures = []string{s.Offer.Arch}
	}
	if err := s.Validate(); err != nil {
		return err
	}
	work, err := os.MkdirTemp(filepath.Dir(path), ".rookery-bundle-") // /tmp may be too small for images
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	s.Images = distinct(s.Images, s.Found)
	info := Info{
		Made: time.Now(), Version: s.Offer.Version, Arch: s.Architectures[0], Architectures: s.Architectures,
		Name: s.Name, Serial: s.Serial, Path: s.Path,
	}
	if s.Since != nil {
		info.Since = s.Since.Serial
	}
	parts, err := s.programParts(info, work)
	if err != nil {
		return err
	}
	if s.Files != "" {
		parts = append(parts, Part{Name: Files, Path: s.Files})
	}
	images, blobs, err := s.collectImages(ctx, Blobs(work))
	if err != nil {
		return err
	}
	if info.Images, info.Parts = images, parts; s.Since != nil && info.OnlyProgram() {
		info.Path, info.Unchanged = s.Since.Path, slices.Concat(s.Since.Images, s.Since.Unchanged)
	}
	file, err := renameio.NewPendingFile(path, renameio.WithPermissions(0o600)) // the files may have Secrets
	if err != nil {
		return err
	}
	defer file.Cleanup()
	if err := writeSigned(file, info, append(parts, blobs...), s.Key, s.Meter); err != nil {
		return err
	}
	return file.CloseAtomicallyReplace()
}

// programParts are the programs and packages that the site does not have yet.
func (s Site) programParts(info Info, work string) (parts []Part, err error) {
	for _, arch := range s.Architectures {
		if s.Since != nil && s.Since.Version == info.Version && slices.Contains(s.Since.Architectures, arch) {
			continue
		}
		path := s.Offer.Program
		if arch != s.Offer.Arch {
			path = filepath.Join(work, Program+"-"+arch)
			if err := extractProgram(s.ProgramsIn, info.Version, arch, path); err != nil {
				return nil, fmt.Errorf("get rookery %s for %s: %w", info.Version, arch, err)
			}
		}
		parts = append(parts, Part{Name: info.programPart(arch), Path: path})
	}
	if s.Since != nil { // only a new machine installs packages, and it cannot start from this bundle
		return parts, nil
	}
	for _, path := range s.Offer.Packages {
		parts = append(parts, Part{Name: Packages + "/" + filepath.Base(path), Path: path})
	}
	return parts, nil
}

// LeftOut counts the layers that the images need and the bundle does not have.
func (i Info) LeftOut() int {
	missing := map[string]bool{}
	for _, image := range i.Images {
		for _, layer := range image.Layers {
			missing[BlobPart(layer)] = true
		}
	}
	for _, part := range i.Parts {
		delete(missing, part.Name)
	}
	return len(missing)
}
