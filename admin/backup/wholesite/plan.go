// Package wholesite brings back, on the first peer of a restored cluster, what is not in its state: images, the files of
// volumes, and the directories of Compose projects with their live folders. Each step looks at what is there, so a
// restore that was cut off is simply run again. A [Verdict] says what came back. Package admin/backup/rebuild restores the
// state, and cmd starts the peer.
package wholesite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

// Plan is what a restore writes on this machine.
type Plan struct {
	*restore.Contents
	dataDir  string
	projects []project
	// leftOut has a sentence for each project or folder that is not written, with what to do.
	leftOut []string
	// barePods ran when the backup was made, without a controller.
	barePods []types.NamespacedName
	// onShare returns the share that a path must not be written to; "": there is none. nil: any path may be.
	onShare func(path string) (string, error)
	// mounted is [mountpoint.Check].
	mounted func(path string, was ...string) error
	// createsPool is [Options.CreatesPool].
	createsPool func(dir string) error
}

// project has only the files and folders that are written.
type project struct {
	projectdir.Project
	dir projectdir.Directory
	// whole: no folder of it was left out.
	whole bool
}

// Options say what a plan is made with.
type Options struct {
	DataDir     string
	SecretsKeys []keyring.Key // beside those in the backup
	// Reviewed: a person reads the plan, and is asked. Otherwise it has nothing that an editor of a namespace can write.
	Reviewed bool
	// Rehearsal leaves out the directories on a network file system, which the real site may use, and on one that is
	// not mounted.
	Rehearsal bool
	// CreatesPool is told the directory of a pool before that is created; an error prevents it. It may be nil.
	CreatesPool func(dir string) error
}

// NewPlan changes nothing. b is from [restore.ReadState].
func NewPlan(ctx context.Context, b *backup.Backup, o Options) (*Plan, error) {
	p, objects := &Plan{dataDir: o.DataDir, mounted: mountpoint.Check, createsPool: o.CreatesPool}, projectdir.Objects{}
	each := func(obj runtime.Object) {
		objects.Add(obj)
		p.noteBarePod(obj)
	}
	var err error
	if p.Contents, err = restore.ContentsOf(ctx, b, restore.Options{SecretsKeys: o.SecretsKeys, Each: each}); err != nil {
		return nil, err
	}
	if o.Rehearsal {
		p.onShare = mountpoint.Share
	}
	p.choose(objects.Projects(), o.Reviewed, p.occupied)
	return p, p.checkMounts()
}

// checkMounts fails if the plan would write below the mount point of a disk that is not mounted.
func (p *Plan) checkMounts() error {
	for _, one := range p.projects {
		paths := []string{one.Directory}
		for _, f := range one.Folders {
			paths = append(paths, f.Path)
		}
		for _, path := range paths {
			if err := p.mounted(path); errors.As(err, new(mountpoint.Unmounted)) { // the write reports other errors
				return fmt.Errorf("project %s needs %s, but %w", one.Name, printable.Line(path), err)
			}
		}
	}
	return nil
}

// choose decides what is written of each project. occupied tells a folder whose path has somebody's files.
func (p *Plan) choose(all []projectdir.Project, reviewed bool, occupied func(folder.Entry) bool) {
	for _, one := range all {
		if why := p.objection(one, reviewed); why != "" {
			p.leaveOut("the directory of project %s, because %s. Its services run all the same; "+
				"`rookery compose -p %[1]s config --write-to DIRECTORY` writes its files", one.Name, why)
			continue
		}
		next := project{Project: one, dir: projectdir.Directory{Path: one.Directory, DataDir: p.dataDir}, whole: true}
		if next.Folders = nil; one.EditedBy != "" && !reviewed {
			next.Files = nil
			p.leaveOut("the files of project %s, because %q, who is no administrator, has changed them. "+
				"`rookery compose -p %[1]s config --write-to DIRECTORY` writes them", one.Name, one.EditedBy)
		}
		p.projects = append(p.projects, next)
		for _, f := range one.Folders {
			added := &p.projects[len(p.projects)-1]
			if why := p.objectionToFolder(f, occupied); why != "" {
				added.whole = false
				p.leaveOut("the live folder %s, because %s. `%s up -d --folders=live` in %s attaches it",
					f.Path, why, one.Command(), one.Directory)
			} else {
				added.Folders = append(added.Folders, f)
			}
		}
	}
	for i := range p.projects {
		p.projects[i].Files = p.filesOf(p.projects[i])
	}
}

func (p *Plan) leaveOut(format string, args ...any) {
	p.leftOut = append(p.leftOut, printable.Line(fmt.Sprintf(format, args...)))
}

// objection is why a project's directory is not written; "": it is.
func (p *Plan) objection(one projectdir.Project, reviewed bool) string {
	switch {
	case one.Peer == "" || !filepath.IsAbs(one.Directory):
		return "it was on no peer"
	case !one.Vouched && !reviewed:
		return "an editor of its namespace can change where it was"
	case folder.Contains(p.dataDir, filepath.Clean(one.Directory)):
		return "it is in the data directory"
	}
	for _, other := range p.projects {
		if other.Directory == one.Directory && other.Peer != one.Peer {
			return fmt.Sprintf("project %s had %s too, on another peer", other.Name, one.Directory)
		}
	}
	return p.objectionToShare(one.Directory)
}

func (p *Plan) objectionToShare(path string) string {
	if p.onShare == nil {
		return ""
	}
	switch share, err := p.onShare(path); {
	case err != nil:
		return fmt.Sprintf("it is not known whether it is on a share (%v)", err)
	case share != "":
		return "a rehearsal does not write to the share at " + share
	}
	if bare, is := errors.AsType[mountpoint.Unmounted](p.mounted(path)); is {
		return bare.What()
	}
	return ""
}

func (p *Plan) objectionToFolder(f projectdir.Folder, occupied func(folder.Entry) bool) string {
	for _, other := range p.folders() {
		if folder.Overlap(other.Path, f.Path) {
			return fmt.Sprintf("%s is one of project %s", other.Path, other.Namespace)
		}
	}
	switch {
	case !slices.ContainsFunc(p.Volumes, func(v backup.Volume) bool { return v.Name == f.Volume && v.Lacks == "" }):
		return "the backup lacks its files"
	case occupied(f.Entry):
		return "this machine has files there"
	}
	return p.objectionToShare(f.Path)
}

func (p *Plan) folders() (all []projectdir.Folder) {
	for _, one := range p.projects {
		all = append(all, one.Folders...)
	}
	return all
}

// filesOf leaves out the files that a live folder has, and adds the symlinks that led to folders.
func (p *Plan) filesOf(one project) []projectdir.File {
	files := one.FilesFor(one.Directory)
	for _, f := range one.Folders {
		named := filepath.Join(one.Directory, f.Source)
		if filepath.IsAbs(f.Source) || named == f.Path {
			continue
		}
		files = slices.DeleteFunc(files, func(file projectdir.File) bool {
			return folder.Contains(named, filepath.Join(one.Directory, file.Name))
		})
		if filepath.IsLocal(f.Source) && f.Source != "." {
			files = append(files, projectdir.File{Name: f.Source, Link: f.Path})
		}
	}
	return slices.DeleteFunc(files, func(file projectdir.File) bool {
		return slices.ContainsFunc(p.folders(), func(f projectdir.Folder) bool {
			return folder.Contains(f.Path, filepath.Join(one.Directory, file.Name))
		})
	})
}

// occupied is false for a path that is missing or empty, or that an earlier run has made this folder.
func (p *Plan) occupied(e folder.Entry) bool {
	if _, err := os.Stat(filepath.Join(folder.Machine(p.dataDir).RecordsDir(), e.Key()+".json")); err == nil {
		return false
	}
	info, err := os.Stat(e.Path)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	} else if e.File || !info.IsDir() {
		return !e.File || !info.Mode().IsRegular() || info.Size() > 0
	}
	entries, err := os.ReadDir(e.Path)
	return err != nil || len(entries) > 0
}

// resolved is a path as the daemon takes it.
func (p *Plan) resolved(path string) (string, error) {
	dirs, err := exposed.Read(p.dataDir)
	if err == nil {
		path, _, err = dirs.Resolve(path)
	}
	return path, err
}

// Describe says where the restore will write, and what it leaves out.
func (p *Plan) Describe(out io.Writer) error {
	saved := slices.DeleteFunc(slices.Clone(p.Volumes), func(v backup.Volume) bool { return v.Lacks != "" })
	fmt.Fprintf(out, "The cluster and its volumes (%d) go to %s, and its images (%d) to Podman.\n",
		len(saved), p.dataDir, len(p.Images.Restorable()))
	for _, one := range p.projects {
		fmt.Fprintf(out, "Project %s goes to:\n", one.Name)
		if _, err := one.dir.Announce(out, one.Files); err != nil {
			return err
		}
		for _, f := range one.Folders {
			fmt.Fprintf(out, "  %s  (a live folder)\n", printable.Line(f.Path))
		}
		if !one.Vouched {
			fmt.Fprintln(out, "  Check these paths: an editor of its namespace can have changed them.")
		}
		if one.EditedBy != "" && len(one.Files) > 0 {
			fmt.Fprintf(out, "  %q, who is no administrator, has changed these files: read them before you run `up`.\n", one.EditedBy)
		}
	}
	p.DescribeLeftOut(out)
	return nil
}

// DescribeLeftOut says what of the projects' directories is not written.
func (p *Plan) DescribeLeftOut(out io.Writer) {
	for _, one := range p.projects {
		for _, lack := range one.Lacks {
			fmt.Fprintf(out, "Project %s lacks %s.\n", one.Name, printable.Line(lack))
		}
		if omitted := one.Omitted(); omitted != "" {
			fmt.Fprintf(out, "Project %s comes back without these, which no backup has: %s.\n", one.Name, omitted)
		}
	}
	for _, what := range p.leftOut {
		fmt.Fprintf(out, "Not written: %s.\n", what)
	}
}

// WriteFiles writes the projects' directories. It needs no peer, and comes before one starts any container.
func (p *Plan) WriteFiles() (failed error) {
	for _, one := range p.projects {
		if len(one.Files) > 0 {
			failed = errors.Join(failed, one.dir.Write(one.Files))
		}
	}
	return failed
}
