// Package revisions keeps the files of a Source's revisions in the cluster, so that drift is corrected and an update
// undone without the origin. A revision is a tar archive in Secrets, named by its SHA-256.
package revisions

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/rundigitalplatform/rookery/apps/delivery/fetch"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
)

// MaxSize is that of a compressed revision, in bytes. Every peer has up to four of each Source in memory.
const MaxSize = 4 << 20

// ErrTooLarge is the error for more.
var ErrTooLarge = fmt.Errorf("the files have more than %d MiB compressed, which is what the cluster keeps of a revision: "+
	"list what is not needed in .sourceignore, put large files into an image, or split the source by its path", MaxSize>>20)

// Recipe is all that rendering depends on beside the files and the Source's Secret.
type Recipe struct {
	Name      string            `json:"name,omitempty"`
	Namespace string            `json:"namespace,omitempty"`
	Path      string            `json:"path,omitempty"`
	Variables map[string]string `json:"variables,omitempty"`
	// SecretVariables is as in render.Options, and sorted.
	SecretVariables []string `json:"secretVariables,omitempty"`
	// Serial is set, alone, for the files of a bundle, from which revisions are made.
	Serial int64 `json:"serial,omitempty"`
}

// Render renders the files below root. Download is as in render.Options.
func (r Recipe) Render(ctx context.Context, root string, secret map[string][]byte, download bool) (*render.Contents, error) {
	return render.Render(ctx, render.Options{
		Root: root, Path: r.Path, Name: r.Name, Namespace: r.Namespace, Variables: r.Variables,
		SecretVariables: r.SecretVariables, Secret: secret, Download: download,
	})
}

// Archive is a packed revision.
type Archive struct {
	// Digest is of the tar archive, in hexadecimal. Times, owners and the order of files do not change it.
	Digest string
	serial int64
	data   []byte
}

const (
	recipeName = "recipe.json"
	filesName  = "files"
)

// Pack packs files and whole directories, which are named relative to root.
func Pack(root string, names []string, recipe Recipe) (*Archive, error) {
	dir, err := os.OpenRoot(root)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	entries := map[string]bool{}
	for _, name := range names {
		if err := collect(dir, path.Clean(name), entries); err != nil {
			return nil, fmt.Errorf("pack %s: %w", name, err)
		}
	}
	var packed bounded
	z, err := zstd.NewWriter(&packed, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedBetterCompression))
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	err = write(tar.NewWriter(io.MultiWriter(sum, z)), dir, slices.Sorted(maps.Keys(entries)), recipe)
	if err = errors.Join(err, z.Close()); errors.Is(err, ErrTooLarge) {
		return nil, ErrTooLarge
	} else if err != nil {
		return nil, fmt.Errorf("pack the revision: %w", err)
	}
	return &Archive{Digest: fmt.Sprintf("%x", sum.Sum(nil)), serial: recipe.Serial, data: packed.Bytes()}, nil
}

// collect adds a name and all below it to entries. A symbolic link in or above these brings its target along.
func collect(root *os.Root, name string, entries map[string]bool) error {
	for end := range len(name) + 1 {
		if end < len(name) && name[end] != '/' {
			continue
		}
		target, err := root.Readlink(name[:end])
		if err != nil { // no link; Lstat reports all else
			continue
		}
		entries[name[:end]] = true
		real, err := filepath.EvalSymlinks(filepath.Join(root.Name(), name))
		if err != nil { // it dangles, or is a loop
			return nil
		}
		target = path.Join(path.Dir(name[:end]), target, name[end:])
		if top, err := filepath.EvalSymlinks(root.Name()); err != nil || real != top && !strings.HasPrefix(real, top+"/") {
			return errors.Join(err, fmt.Errorf("%s is a link that leads outside", name[:end]))
		}
		return collect(root, target, entries)
	}
	if entries[name] {
		return nil
	}
	info, err := root.Lstat(name)
	if err != nil {
		return err
	}
	if entries[name] = true; !info.IsDir() {
		return nil
	}
	below, err := fs.ReadDir(root.FS(), name)
	for _, entry := range below {
		if entry.Name() != ".git" {
			err = errors.Join(err, collect(root, path.Join(name, entry.Name()), entries))
		}
	}
	return err
}

func write(archive *tar.Writer, root *os.Root, names []string, recipe Recipe) error {
	text, err := json.Marshal(recipe)
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: recipeName, Mode: 0o600, Size: int64(len(text))}); err != nil {
		return err
	}
	if _, err := archive.Write(text); err != nil {
		return err
	}
	for _, name := range names {
		if err := add(archive, root, name); err != nil {
			return err
		}
	}
	return archive.Close()
}

func add(archive *tar.Writer, root *os.Root, name string) error {
	info, err := root.Lstat(name)
	if err != nil {
		return err
	}
	header := &tar.Header{Name: path.Join(filesName, name), Mode: 0o755}
	switch {
	case info.IsDir():
		header.Typeflag = tar.TypeDir
		return archive.WriteHeader(header)
	case info.Mode()&fs.ModeSymlink != 0:
		header.Typeflag = tar.TypeSymlink
		if header.Linkname, err = root.Readlink(name); err != nil {
			return err
		}
		return archive.WriteHeader(header)
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is a device, socket or pipe: remove it", name)
	case info.Mode()&0o100 == 0:
		header.Mode = 0o644
	}
	file, err := root.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	header.Size = info.Size()
	if err := archive.WriteHeader(header); err != nil {
		return err
	}
	_, err = io.Copy(archive, file)
	return err
}

// bounded is a buffer of at most MaxSize.
type bounded struct{ bytes.Buffer }

func (b *bounded) Write(p []byte) (int, error) {
	if b.Len()+len(p) > MaxSize {
		return 0, ErrTooLarge
	}
	return b.Buffer.Write(p)
}

// Unpack writes the files below an empty or missing directory, and returns their top.
func (a *Archive) Unpack(into string) (root string, recipe Recipe, _ error) {
	z, err := zstd.NewReader(bytes.NewReader(a.data), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(32<<20))
	if err != nil {
		return "", recipe, err
	}
	defer z.Close()
	sum := sha256.New()
	if err := fetch.Untar(io.TeeReader(z, sum), into); err != nil {
		return "", recipe, err
	}
	if fmt.Sprintf("%x", sum.Sum(nil)) != a.Digest {
		return "", recipe, errors.New("its files do not match their digest")
	}
	text, err := os.ReadFile(filepath.Join(into, recipeName))
	if err == nil {
		err = json.Unmarshal(text, &recipe)
	}
	return filepath.Join(into, filesName), recipe, err
}
