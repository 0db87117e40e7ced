package bundlecmd

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/apps/delivery/render"
	"github.com/rundigitalplatform/rookery/apps/delivery/revisions"
	"github.com/rundigitalplatform/rookery/cmd/internal/bundlerequest"
)

// pack renders a copy of the inputs in dir, so that charts are not downloaded into the user's directory.
func pack(ctx context.Context, r bundlerequest.Request, dir string) (packed bundlerequest.Packed, err error) {
	if err := copyInputs(r.Inputs, dir); err != nil {
		return packed, err
	}
	contents, err := render.Render(ctx, render.Options{
		Root: dir, Path: r.Path, Name: r.Name, Namespace: metav1.NamespaceDefault, Variables: r.Variables,
		Download: true, AnySite: true,
	})
	if errors.Is(err, render.ErrOutside) {
		return packed, fmt.Errorf("%w; give -f the directory that has all of them, and --path the one to render", err)
	} else if err != nil {
		return packed, err
	}
	packed.Warnings = contents.Warnings
	if packed.Images, err = render.Images(contents); err != nil {
		packed.Unknown = err.Error()
	}
	if r.Archive == "" {
		return packed, nil
	}
	if _, err := revisions.Pack(dir, contents.Used, revisions.Recipe{}); err != nil { // a site could not store them
		return packed, err
	}
	files := usedFiles(dir, contents.Used)
	warnings, err := findKeys(files)
	if packed.Warnings = append(packed.Warnings, warnings...); err != nil {
		return packed, err
	}
	return packed, writeArchive(r.Archive, files)
}

// copyInputs makes one directory the top. Of several inputs, each is below the top by its own name, with a number
// before it if an earlier one has that name.
func copyInputs(inputs []string, dir string) error {
	for i, input := range inputs {
		whole, err := filepath.Abs(input)
		if err != nil {
			return err
		}
		stat, err := os.Stat(input)
		if err != nil {
			return err
		}
		to := filepath.Join(dir, filepath.Base(whole))
		if _, err := os.Lstat(to); err == nil {
			to = filepath.Join(dir, fmt.Sprintf("%d-%s", i, filepath.Base(whole)))
		}
		switch {
		case !stat.IsDir():
			err = copyFile(input, to)
		case len(inputs) == 1:
			err = os.CopyFS(dir, filtered{os.DirFS(input), worthCopying})
		default:
			err = os.CopyFS(to, filtered{os.DirFS(input), worthCopying})
		}
		if err != nil {
			return fmt.Errorf("copy %s: %w", input, err)
		}
	}
	return nil
}

func copyFile(from, to string) error {
	data, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, data, 0o644)
}

// worthCopying is false for Git's files, for bundles and what is left of making one, and for sockets and devices.
func worthCopying(_ string, e fs.DirEntry) bool {
	name := e.Name()
	return name != ".git" && !strings.HasPrefix(name, ".rookery-") && !strings.HasSuffix(name, ".tar.zst") &&
		e.Type()&^(fs.ModeDir|fs.ModeSymlink) == 0
}

// usedFiles are only those that rendering has read: a key that lies beside the manifests must not travel to the sites.
func usedFiles(dir string, used []string) fs.FS {
	within := func(name, top string) bool { return top == "." || name == top || strings.HasPrefix(name, top+"/") }
	needed := func(name string, _ fs.DirEntry) bool {
		return slices.ContainsFunc(used, func(u string) bool { u = path.Clean(u); return within(name, u) || within(u, name) })
	}
	return filtered{os.DirFS(dir), needed}
}

// findKeys looks for private keys in directories that are packed whole, as charts and mounts are. One that signs
// bundles is an error, since it would make each site root at all others.
func findKeys(files fs.FS) (warnings []string, err error) {
	signing := regexp.MustCompile(`(?m)^RW(QAAEIy|RTY0Iy)[A-Za-z0-9+/]{100}`) // minisign's, plain or encrypted
	age := regexp.MustCompile(`(?m)^AGE-SECRET-KEY-[A-Z0-9-]{50}`)
	err = fs.WalkDir(files, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		text, err := fs.ReadFile(files, name)
		if signing.Match(text) {
			return fmt.Errorf("%s is a private key that signs bundles, and every site would get it: move it elsewhere", name)
		}
		if age.Match(text) {
			warnings = append(warnings, name+" has a private age key, and is packed unencrypted")
		}
		return err
	})
	return warnings, err
}

func writeArchive(to string, files fs.FS) error {
	f, err := os.Create(to)
	if err != nil {
		return err
	}
	archive := tar.NewWriter(f)
	return errors.Join(archive.AddFS(files), archive.Close(), f.Close())
}

// filtered is a file system whose directories list only some of their entries.
type filtered struct {
	fs.FS
	keep func(path string, e fs.DirEntry) bool
}

// ReadDir implements fs.ReadDirFS.
func (f filtered) ReadDir(dir string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(f.FS, dir)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !f.keep(path.Join(dir, e.Name()), e) }), err
}

// ReadLink implements fs.ReadLinkFS.
func (f filtered) ReadLink(name string) (string, error) { return fs.ReadLink(f.FS, name) }

// Lstat implements fs.ReadLinkFS.
func (f filtered) Lstat(name string) (fs.FileInfo, error) { return fs.Lstat(f.FS, name) }
