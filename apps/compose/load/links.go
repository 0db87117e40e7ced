package load

import (
	"fmt"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

// confine fails if a project names a path that a container's link leads elsewhere, and has ReadFile follow no such link.
func (o *reading) confine(project *types.Project) error {
	dirs, err := binds.Exposed(project, o.DataDir)
	if err != nil {
		return err
	}
	for _, in := range o.inputs.files {
		if resolved, unstable, err := dirs.Resolve(in.path); err != nil {
			return err
		} else if unstable && resolved != in.resolved {
			return fmt.Errorf("%s was replaced while it was read: check it, and run this again", in.path)
		} else if unstable && slices.Contains(o.inputs.referred, in.path) {
			logrus.Warnf("%s is in a directory that a container can write, and is applied with your rights: move it out", in.path)
		}
	}
	if err := binds.CheckLinks(project, dirs); err != nil {
		return err
	}
	if o.DataDir != "" {
		if err := o.review(project); err != nil {
			return err
		}
		dirs, err = binds.Exposed(project, o.DataDir) // now with its own directory
	}
	o.ReadFile = confined(dirs, o.ReadFile)
	return err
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
