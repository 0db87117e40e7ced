package load

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"github.com/rundigitalplatform/rookery/compose/internal/binds"
	"github.com/rundigitalplatform/rookery/internal/exposed"
)

// references is [noRemotes] that notes which files are included and extended. The library does not tell what a path is
// relative to, so the directories of all files before it count.
type references struct {
	noRemotes
	dirs, files []string
}

func (r *references) Accept(path string) bool {
	for _, dir := range r.dirs {
		file := path
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, path)
		}
		if _, err := os.Lstat(file); err == nil && !slices.Contains(r.files, file) {
			if r.files = append(r.files, file); !slices.Contains(r.dirs, filepath.Dir(file)) {
				r.dirs = append(r.dirs, filepath.Dir(file))
			}
		}
	}
	return r.noRemotes.Accept(path)
}

// confine fails if a project names a path that a container's link leads elsewhere, and has ReadFile follow no such link.
func (o *Options) confine(project *types.Project, included []string) error {
	dirs, err := binds.Exposed(project, o.DataDir)
	if err != nil {
		return err
	}
	for _, file := range included {
		if _, writable, err := dirs.Resolve(file); err != nil {
			return err
		} else if writable {
			logrus.Warnf("%s is in a directory that a container can write, and is applied with your rights: move it out", file)
		}
	}
	o.ReadFile = confined(dirs, o.ReadFile)
	return binds.CheckLinks(project, dirs)
}

func confined(dirs exposed.Dirs, read func(string) ([]byte, error)) func(string) ([]byte, error) {
	return func(path string) (content []byte, err error) {
		err = dirs.With(path, func(name string) (err error) {
			content, err = read(name)
			return err
		})
		return content, err
	}
}
