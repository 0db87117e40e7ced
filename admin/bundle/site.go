package bundle

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/renameio/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/rundigitalplatform/rookery/admin/machines"
)

// Site is what goes into a bundle.
type Site struct {
	Offer     machines.Offer // the program and the packages
	Manifests []string       // files and directories
	Images    []string       // as pods name them
	Engine    Engine         // needed only for images
	// Digests are names by digest, by image id, that the engine lacks: those of images that it has loaded from an archive.
	Digests map[string][]string
	// Found are the images that the manifests name. Without a Name, one that cannot be had is only a warning.
	Found []string

	// Series is for a bundle that a running site can take, too. Its zero value is for a bundle of format 1.
	Series

	Out   io.Writer      // is told each step, a line each
	Meter machines.Meter // may be nil
}

// Pack writes the bundle to path, where it is whole or not at all. Images that the engine lacks are pulled.
// It replaces an earlier bundle or an empty file, and refuses anything else that is there.
func (s Site) Pack(ctx context.Context, path string) error {
	if err := mayReplace(path); err != nil {
		return err
	}
	if s.Name != "" {
		return s.packNamed(ctx, path)
	}
	s.Images = distinct(s.Images, s.obtainable(ctx))
	manifests, err := ManifestFiles(s.Manifests)
	if err != nil {
		return err
	}
	parts := s.parts(manifests)
	file, err := renameio.NewPendingFile(path, renameio.WithPermissions(0o600)) // manifests may have Secrets
	if err != nil {
		return err
	}
	defer file.Cleanup()
	info := Info{Made: time.Now(), Version: s.Offer.Version, Arch: s.Offer.Arch}
	if len(s.Images) > 0 {
		var archive string
		archive, info.Digests, err = s.saveImages(ctx, filepath.Dir(path))
		if archive != "" {
			defer os.Remove(archive)
		}
		if err != nil {
			return err
		}
		parts = append(parts, Part{Name: ImageArchive, Path: archive})
	}
	if err := writeSigned(file, info, parts, nil, s.Meter); err != nil {
		return err
	}
	if err := file.CloseAtomicallyReplace(); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "%s has rookery %s for %s; images: %d, manifests: %d\n",
		path, info.Version, info.Arch, len(s.Images), len(manifests))
	return nil
}

func distinct(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func mayReplace(path string) error {
	taken := fmt.Errorf("%s exists already, and is not a bundle: name another file", path)
	switch stat, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !stat.Mode().IsRegular():
		return taken
	case stat.Size() == 0: // as mktemp leaves it
		return nil
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	z, err := zstd.NewReader(file, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return err
	}
	defer z.Close()
	if head, err := tar.NewReader(z).Next(); err != nil || head.Name != infoPart {
		return taken
	}
	return nil
}

// parts are all but the images.
func (s Site) parts(manifests []string) []Part {
	parts := []Part{{Name: Program, Path: s.Offer.Program}}
	for _, path := range s.Offer.Packages {
		parts = append(parts, Part{Name: Packages + "/" + filepath.Base(path), Path: path})
	}
	for i, path := range manifests {
		parts = append(parts, Part{Name: fmt.Sprintf("%s/%03d-%s", Manifests, i, filepath.Base(path)), Path: path})
	}
	return parts
}

// ManifestFiles are the files that kubectl would read of these, in its order.
func ManifestFiles(named []string) (files []string, err error) {
	for _, path := range named {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		if !info.IsDir() {
			files = append(files, path)
			continue
		}
		entries, err := os.ReadDir(path)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			switch filepath.Ext(e.Name()) {
			case ".yaml", ".yml", ".json":
				files = append(files, filepath.Join(path, e.Name()))
			}
		}
	}
	return files, nil
}
