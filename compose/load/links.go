package load

import (
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"github.com/rundigitalplatform/rookery/compose/internal/binds"
	"github.com/rundigitalplatform/rookery/internal/host/exposed"
)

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
