package load

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

// grantsDir, in a peer's data directory, has a file for each project directory: all that it has got of the machine.
const grantsDir = "compose-grants"

const forWriting = " for writing"

// review has Accept decide on what a project gains of the machine, if containers can write a file that it is made from.
// See docs/design/folders.md.
func (o reading) review(project *types.Project) error {
	paths := binds.Paths(project)
	writable, changed := o.writableInput()
	wanted, targets := o.wanted(project, paths)
	if writable != "" {
		extend(project, compose.LinkTargets, targets)
	}
	if o.Accept == nil {
		return nil
	}
	file := filepath.Join(o.DataDir, grantsDir, fmt.Sprintf("%.16x", sha256.Sum256([]byte(project.WorkingDir))))
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read what the project has of this machine: %w", err)
	}
	known, granted := err == nil, strings.Split(string(text), "\x00")
	gains := slices.DeleteFunc(wanted, func(w string) bool {
		return slices.Contains(granted, w) || slices.Contains(granted, w+forWriting)
	})
	if len(gains) > 0 && writable != "" && (known || changed) {
		if err := o.Accept(writable, gains); err != nil {
			return err
		}
	}
	for _, in := range o.inputs.files {
		if paths[in.path] { // mounted by itself; the node agent notes only directories
			if err := exposed.Note(o.DataDir, in.resolved); err != nil {
				return err
			}
		}
	}
	if known && len(gains) == 0 {
		return nil
	}
	text = []byte(strings.Join(append(granted, gains...), "\x00"))
	if err := cmp.Or(os.MkdirAll(filepath.Dir(file), 0o700), durable.Replace(file, text)); err != nil {
		return fmt.Errorf("record what the project gets of this machine: %w", err)
	}
	return nil
}

// writableInput names the inputs that containers can write: those that have changed since they can, or else one.
func (o reading) writableInput() (names string, anyChanged bool) {
	var changed []string
	for _, in := range o.inputs.files {
		dir, name := filepath.Split(in.path)
		for _, at := range []string{in.resolved, filepath.Join(binds.Followed(dir), name)} {
			if can, since := o.exposed.Writable(at); since && !slices.Contains(changed, in.path) {
				changed = append(changed, in.path)
			} else if can {
				names = in.path
			}
		}
	}
	return cmp.Or(strings.Join(changed, " or "), names), len(changed) > 0
}

// wanted returns what a project asks of the machine, and where its paths lead.
func (o reading) wanted(project *types.Project, paths map[string]bool) (all, targets []string) {
	all, home := binds.Privileges(project), binds.Followed(project.WorkingDir)
	chosen := o.Name != "" || slices.Contains(o.Environment, consts.ComposeProjectName+"="+project.Name)
	if !chosen && project.Name != loader.NormalizeProjectName(filepath.Base(project.WorkingDir)) {
		all = append(all, "name: "+project.Name) // which gives it that project's volumes
	}
	add := func(path, how string) {
		targets = append(targets, path)
		timeZone := how == "" && (path == "/etc/localtime" || path == "/etc/timezone")
		if theirs, _ := o.exposed.Writable(path); !timeZone && (!theirs || !folder.Contains(home, path)) {
			all = append(all, path+how)
		}
	}
	for _, in := range o.inputs.files {
		add(in.resolved, "")
	}
	for path, written := range paths {
		// Other links, such as /etc/localtime, may change. One that is refused is unstable, too.
		if _, unstable, _ := o.exposed.Resolve(path); unstable || folder.Contains(project.WorkingDir, path) {
			path = binds.Followed(path)
		}
		add(path, map[bool]string{true: forWriting}[written])
	}
	return slices.Compact(slices.Sorted(slices.Values(all))), targets
}
