package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
	"github.com/rundigitalplatform/rookery/internal/host/inotify"
)

// decideFolders settles which bind mounts are live folders, once. It needs the site's claims and homes.
func (u *upgrade) decideFolders(ctx context.Context) error {
	site, asked := &u.survey.Site, modeOf(u.options.Folders)
	here := u.isRootOnPeer()
	site.KeepWrites = u.client.Unattended == nil
	for _, claim := range site.Claims {
		if peer := folder.StatusOf(claim).Peer; peer != "" && site.Folders.Mode == "" { // an earlier version has rewritten the record
			if site.Folders.Mode = compose.LiveFolders; asked == "" && (!here || peer != site.Local) {
				return fmt.Errorf("the project's record has lost its live folders: run `up` as root on %s", peer)
			} else if err := u.checkRegistered(ctx, claim.Name); asked == "" && err != nil {
				return err
			}
		}
	}
	mode := cmp.Or(asked, site.Folders.Mode)
	if mode == "" && here && u.isNew() && u.mayMountPaths() {
		mode = u.client.Folders
	}
	elsewhere := len(site.Folders.Sources) > 0 && (!here || site.Folders.Peer != site.Local)
	switch {
	case asked == compose.LiveFolders && !here:
		return fmt.Errorf("--folders=%s needs root on the peer that has the project's directory", u.options.Folders)
	case asked == compose.CopiedFolders && len(site.Folders.Sources) > 0:
		return errors.New("--folders=copy is for a new project, and this one has live folders. " +
			"To leave one on its machine, give its mount `x-rookery: {local: true}`, and run `down` and `up`")
	case elsewhere && u.unedited:
		return nil
	}
	var err error
	if site.Folders.Mode = mode; mode != compose.LiveFolders {
		return nil
	} else if here {
		here, err = u.relocate(ctx, elsewhere)
	} else if u.client.Unattended == nil && u.options.Folders != compose.RemoteFolders {
		err = u.refuseUnsent(ctx)
	}
	// An edit in the console has no directory whose folders the user could mean.
	if err == nil && !here && len(site.Folders.Sources) > 0 && u.edited == nil {
		u.warn("volumes", "the services use the project's folders and mounted files on %s, not those beside these Compose "+
			"files. To have them on another peer, run `up --folders=live` there as root", site.Folders.Peer)
	}
	if err != nil || !here {
		return err
	}
	sources, err := u.chooseFolders(ctx, binds.Sources(u.model, translate.OfMachine))
	if err != nil {
		return fmt.Errorf("look at the project's folders: %w", err)
	}
	site.Folders.Peer, site.Folders.Sources, site.Folders.Here = site.Local, sources, true
	site.Folders.Directory = u.model.WorkingDir
	return nil
}

func (u *upgrade) isRootOnPeer() bool {
	return u.client.DataDir != "" && slices.Contains(u.survey.Answering(), u.survey.Site.Local)
}

// modeOf is the [compose.Folders.Mode] that [UpOptions.Folders] asks for.
func modeOf(option string) string {
	switch option {
	case compose.ImportedFolders:
		return compose.LiveFolders
	case compose.RemoteFolders:
		return ""
	}
	return option
}

// mayMountPaths tells whether the namespace's pods may have a hostPath, and so reach all files of a machine.
func (u *upgrade) mayMountPaths() bool {
	return cmp.Or(u.survey.Site.PodSecurity, "privileged") == "privileged"
}

// isNew tells a project that has never run.
func (u *upgrade) isNew() bool {
	for _, claim := range u.survey.Site.Claims {
		if u.has(claim) && claim.Spec.VolumeName != "" {
			return false
		}
	}
	return len(u.before.workloads) == 0 && u.before.objects[key{kindConfigMap, projectdir.SiteName}] == nil
}

func (u *upgrade) chooseFolders(ctx context.Context, sources []binds.Source) (map[string]compose.Folder, error) {
	if len(sources) == 0 {
		return nil, nil
	}
	site := u.survey.Site
	entries, err := u.client.machine().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("this machine's daemon has to run, in this version: %w", err)
	}
	if err := u.checkRenamed(ctx, entries); err != nil {
		return nil, err
	}
	pods, err := u.api.CoreV1().Pods("").List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + site.Local})
	if err != nil {
		return nil, err
	}
	lendable, err := u.lendable(ctx)
	if err != nil {
		return nil, err
	}
	disk, err := u.disk(ctx)
	if err != nil {
		return nil, err
	}
	return binds.Decision{
		Namespace: u.Namespace, Directory: u.model.WorkingDir, Site: site, Entries: entries, Pods: pods.Items,
		Lendable:   lendable,
		IsOriginal: translate.IsOfPath, Agreed: u.options.Folders == compose.LiveFolders, Agrees: u.options.Agrees,
		Restarts: u.options.Restarts, Warn: func(message string) { u.warn("volumes", "%s", message) },
		Splits: func(links binds.HardLinks) bool { return u.options.Splits != nil && u.options.Splits(links.String()) },
		Disk:   disk,
	}.Decide(sources)
}

func (u *upgrade) disk(ctx context.Context) (*binds.Machine, error) {
	dirs, err := binds.Exposed(u.model, u.client.DataDir)
	return &binds.Machine{
		DataDir: u.client.DataDir, Directory: u.model.WorkingDir, Exposed: dirs,
		Room: func(path string) (folder.Pool, error) { return u.roomFor(ctx, path) },
		TooLarge: func(path, why string) {
			u.warn("volumes", "%s stays an ordinary directory of this machine, without copies, restore points or backups: %s. "+
				"To accept that, give its mount `x-rookery: {local: true}`", path, why)
		},
	}, err
}

// checkRenamed refuses a new project in a directory that was renamed while its project was up. Both would write to one
// set of files.
func (u *upgrade) checkRenamed(ctx context.Context, entries []folder.Entry) error {
	for _, e := range entries {
		if u.record != nil || e.State != folder.Attached || !folder.Contains(u.model.WorkingDir, e.Path) {
			continue
		}
		other, err := u.api.CoreV1().ConfigMaps(e.Namespace).Get(ctx, recordName, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			continue
		} else if err != nil {
			return err
		}
		if _, err := os.Stat(other.Data[recordDirectory]); errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("project %s is up with %s, and its directory was renamed: go on with `rookery compose -p %[1]s up -d`. "+
				"After that and `-p %[1]s down`, it can have another name", compose.RecordedName(e.Namespace, other.Data), e.Path)
		}
	}
	return nil
}

func (c Client) machine() folder.Machine { return folder.Machine(c.DataDir) }

// refuseOtherWriters is about the directories that are to be attached. A program that writes there would go on with the
// covered files, and the volume would get them torn. One that watches them would see no more changes.
func (u *upgrade) refuseOtherWriters() error {
	for _, f := range filter(u.plan.Fills, func(f compose.Fill) bool { return f.Live && !f.File }) {
		if claim := u.survey.Site.Claims[f.Claim]; claim != nil {
			if s := folder.StatusOf(claim); s.State == folder.Attached && s.Peer == u.client.LocalPeer {
				continue
			}
		}
		if names, err := binds.Writers(f.Source); err != nil {
			return fmt.Errorf("look who writes to %s: %w", f.Source, err)
		} else if len(names) > 0 {
			u.plan.Findings = append(u.plan.Findings, refusal(f.Path, "%s is written to by %s: stop that first "+
				"(`docker compose stop`), or give the mount `x-rookery: {local: true}`", f.Source, strings.Join(names, ", ")))
		} else if err := u.refuseWatchers(f); err != nil {
			return fmt.Errorf("look who watches %s: %w", f.Source, err)
		}
	}
	return nil
}

func (u *upgrade) refuseWatchers(f compose.Fill) error {
	files, err := inotify.Directories(f.Source)
	if err != nil {
		return err
	}
	watchers := inotify.Watchers(files)
	if len(watchers) == 0 {
		return nil
	}
	cost := fmt.Sprintf("%s is watched by %s, which would see no more changes in it", f.Source, inotify.Names(watchers))
	if u.options.Unwatches != nil && u.options.Unwatches(cost) {
		u.warn(f.Path, "restart %s after this command, so that it sees changes in %s", inotify.Names(watchers), f.Source)
	} else {
		u.plan.Findings = append(u.plan.Findings, refusal(f.Path, "%s: stop that until `up` has ended, or add --yes "+
			"and restart it afterwards", cost))
	}
	return nil
}

// registerFolders creates what is missing, as Docker does, and tells this machine's daemon of the live folders. It comes
// before their claims are filled.
func (u *upgrade) registerFolders(ctx context.Context) error {
	for source, f := range u.survey.Site.Folders.Sources {
		if u.survey.Site.Folders.Here && f.Stays != "" && !f.File && !path.IsAbs(source) {
			if err := os.MkdirAll(f.Path, 0o755); err != nil {
				return err
			}
		}
	}
	if err := u.addPools(ctx); err != nil {
		return err
	}
	return each(u.folderEntries(), func(_ int, e folder.Entry) error {
		if err := u.client.machine().Register(ctx, e); err != nil {
			return fmt.Errorf("make %s a live folder: %w", e.Path, err)
		}
		if was := u.moving[e.Claim].live; was.Path != "" && was.State != folder.Orphaned {
			u.note("volumes", "%s takes the place of %s:%s, which is renamed to *.rookery-outdated-*, "+
				"or to *.rookery-kept-* if it was changed since", e.Path, was.Peer, was.Path)
		}
		return nil
	})
}

// followLinks is for a restart, at which Docker resolves the symbolic links to a source anew. A single file of its own
// follows them; of any other source it warns.
func (p *Project) followLinks(ctx context.Context, model *types.Project, folders compose.Folders,
	claims map[string]*v1.PersistentVolumeClaim) (err error) {
	if p.client.DataDir == "" || p.client.DryRun || folders.Peer != p.client.LocalPeer || p.foldersDirectory(folders) != model.WorkingDir {
		return nil
	}
	dirs, err := binds.Exposed(model, p.client.DataDir)
	if err != nil {
		return err
	}
	for _, s := range binds.Sources(model, translate.OfMachine) {
		f := folders.Sources[s.Key]
		now, _, refused := dirs.Resolve(s.Path)
		_, unresolved := os.Stat(now)
		claim := first(slices.Collect(maps.Values(claims)), func(c *v1.PersistentVolumeClaim) bool {
			return f.File && f.Top == s.Key && c.Annotations[alias.SourceAnnotation] == s.Key && folder.StatusOf(c).Peer == folders.Peer
		})
		switch {
		case refused != nil:
			p.warn("volumes", "%v", refused)
		case unresolved != nil || f.Path == "" || f.Stays != "" && path.IsAbs(s.Key):
		case claim == nil && now != path.Join(f.Path, f.Sub):
			p.warn("volumes", "%s leads to %s now, and the services still have %s: run `down` and `up`", s.Path, now, path.Join(f.Path, f.Sub))
		case claim != nil && now != folder.StatusOf(claim).Path:
			err = errors.Join(err, p.client.machine().Register(ctx, folder.Entry{Namespace: p.Namespace, Claim: claim.Name, Path: now, File: true}))
		}
	}
	return err
}

// flushTime is how long a verb waits for single files.
const flushTime = 5 * time.Second

// FlushFiles has the single files that the project mounts from this machine copied now, in either direction, instead of
// within a second or so. It warns if they are not.
func (p *Project) FlushFiles(ctx context.Context) {
	if _, err := os.Stat(p.client.machine().Socket()); err != nil || p.client.DryRun {
		return
	}
	limited, cancel := context.WithTimeout(ctx, flushTime)
	defer cancel()
	if err := p.client.machine().Flush(limited, p.Namespace); err != nil && ctx.Err() == nil {
		p.warn("volumes", "a mounted file may differ from what its service has: %v", err)
	}
}
