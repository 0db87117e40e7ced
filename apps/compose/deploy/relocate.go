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
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
)

// twin is the path at which the Compose files expect a claim's folder, which may be somewhere else.
type twin struct {
	folder.Entry
	source  string        // as the files have it
	live    folder.Status // its Peer is the last one, if the claim has none now
	written bool          // by a service
	linked  bool          // the source leads through a symlink
	since   time.Time     // the claim exists
}

// twinsOf returns one for each claim of a path that the files mount.
func twinsOf(model *types.Project, folders compose.Folders, claims map[string]*v1.PersistentVolumeClaim) (all []twin) {
	home, _ := filepath.EvalSymlinks(model.WorkingDir) // without it, no source in it resolves
	written := map[string]bool{}
	for _, s := range binds.Sources(model, translate.OfMachine) {
		top := cmp.Or(folders.Sources[s.Key].Top, s.Key)
		written[top] = written[top] || s.Written
	}
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		claim := claims[name]
		t := twin{source: claim.Annotations[alias.SourceAnnotation], live: folder.StatusOf(claim), since: claim.CreationTimestamp.Time}
		if _, mounted := written[t.source]; !mounted || !translate.IsOfPath(claim) {
			continue
		}
		t.Entry = folder.Entry{Namespace: claim.Namespace, Claim: name, Path: t.source, File: claim.Labels[alias.KindLabel] == alias.File}
		if !path.IsAbs(t.source) {
			t.Path = path.Join(model.WorkingDir, t.source)
		}
		if resolved, err := filepath.EvalSymlinks(t.Path); err == nil { // else it is missing, or fails when it is read
			t.Path, t.linked = resolved, resolved != t.Path && resolved != path.Join(home, t.source)
		}
		t.live.Peer, t.written = cmp.Or(t.live.Peer, folders.Peer), written[t.source]
		all = append(all, t)
	}
	return all
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// hasFolder is false for a claim that was only filled from its path.
func (t twin) hasFolder() bool { return t.live.Path != "" }

// isCover tells a directory that says itself that it has no data.
func (t twin) isCover() bool {
	_, err := os.Lstat(path.Join(t.Path, folder.Notice))
	return err == nil
}

func (t twin) String() string {
	if !t.hasFolder() {
		return fmt.Sprintf("%s was copied into the claim %s, which does not follow it", t.Path, t.Claim)
	}
	return fmt.Sprintf("%s is not the project's live data, which is in %s:%s", t.Path, t.live.Peer, t.live.Path)
}

// strangers are the twins, for root on a peer, that are not their claim's folder. A folder stays itself when its
// directory is renamed, or a link to it is changed.
func (u *upgrade) strangers(ctx context.Context) ([]twin, error) {
	site := u.survey.Site
	all := filter(twinsOf(u.model, site.Folders, site.Claims), twin.hasFolder)
	if len(all) == 0 {
		return nil, nil
	}
	entries, err := u.client.machine().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("this machine's daemon has to run, in this version: %w", err)
	}
	return filter(all, func(t twin) bool {
		i := slices.IndexFunc(entries, func(e folder.Entry) bool { return e.Namespace == t.Namespace && e.Claim == t.Claim })
		if i < 0 || t.live.Peer != site.Local {
			return t.live.Peer != site.Local || u.options.Folders == compose.ImportedFolders
		}
		e := entries[i]
		copied := u.foldersDirectory(site.Folders) != u.model.WorkingDir || e.Written || !e.File && !t.linked
		return copied && e.Path != t.Path && t.written && (exists(e.Path) || e.File && e.State == folder.Attached)
	}), nil
}

func (p *Project) foldersDirectory(folders compose.Folders) string {
	return cmp.Or(folders.Directory, p.record[recordDirectory])
}

// relocate decides, for root on a peer, whether the paths beside the files are to be the live folders. They become so
// unasked only if they have the same data. elsewhere: another peer has had the project's folders.
func (u *upgrade) relocate(ctx context.Context, elsewhere bool) (here bool, _ error) {
	strangers, err := u.strangers(ctx)
	present := filter(strangers, func(t twin) bool { return exists(t.Path) })
	staying := u.stayingElsewhere()
	switch asked := u.options.Folders; {
	case err != nil:
		return false, err
	case asked == compose.ImportedFolders && len(present) == 0:
		u.warn("volumes", "--folders=import has no effect: no path here has other data than its live folder")
	case !elsewhere && len(strangers) == 0, asked == compose.LiveFolders:
	case asked == compose.ImportedFolders:
		for _, t := range present {
			if user := u.userOf(t.Claim, nil, filter(u.before.workloads, (*workload).isActive)); user != "" {
				return false, fmt.Errorf("--folders=import would replace the data of %s while it runs: run `rookery compose down` first", user)
			}
		}
	case asked == compose.RemoteFolders, slices.ContainsFunc(strangers, twin.isCover):
		return false, nil
	case len(present)+len(staying) == 0 && (len(strangers) == 0 || u.isRemoteControl(ctx, strangers[0].live.Peer)):
		return false, nil
	default:
		if found := append(u.compare(ctx, strangers), staying...); len(found) > 0 {
			return false, errors.New(strings.Join(found, ".\n") + ".\n" + folderChoices)
		}
	}
	u.moving = map[string]twin{}
	for _, t := range strangers {
		if t.Wins = folder.TheVolume; u.options.Folders == compose.ImportedFolders && exists(t.Path) {
			t.Wins = folder.TheFolder
		}
		u.moving[t.Claim] = t
		if others := claimref.Borrowers(u.survey.Site.Claims[t.Claim]); len(others) > 0 {
			u.warn("volumes", "other projects share %s:%s, and keep its data when it moves. Move them here too, or they "+
				"begin empty once this project is deleted: %s", t.live.Peer, t.live.Path, strings.Join(others, ", "))
		}
	}
	return true, nil
}

const folderChoices = `Nothing was changed. Run this again with one of these:
  --folders=live     moves the project here with its data, and keeps the files that are here beside it
  --folders=import   moves it here with the files that are here, and keeps its data beside them (after "down")
  --folders=remote   leaves its folders where they are, and ignores these
  -p NAME            if this is another project with the same name`

// compare has a sentence for each twin that is not known to have its volume's data.
func (u *upgrade) compare(ctx context.Context, twins []twin) (found []string) {
	for _, t := range twins {
		if !exists(t.Path) {
			found = append(found, fmt.Sprintf("%s is missing, and the project's live data is in %s:%s", t.Path, t.live.Peer, t.live.Path))
			continue
		}
		u.progress("Folder", t.Path, "Comparing")
		if at, err := u.client.machine().Compare(ctx, t.Entry); err != nil {
			found = append(found, fmt.Sprintf("%s, and they cannot be compared: %v", t, err))
		} else if at != "" {
			found = append(found, fmt.Sprintf("%s: they differ in %s", t, at))
		}
	}
	return found
}

// stayingElsewhere has a sentence for each relative source here that the services have from another peer's disk.
func (u *upgrade) stayingElsewhere() (found []string) {
	site := u.survey.Site
	for _, s := range binds.Sources(u.model, translate.OfMachine) {
		if f := site.Folders.Sources[s.Key]; f.Stays != "" && site.Folders.Peer != site.Local && !path.IsAbs(s.Key) && exists(s.Path) {
			found = append(found, fmt.Sprintf("%s is not what the services use, which is %s:%s. That is not replicated, so a "+
				"project that moves here gets the files here", s.Path, site.Folders.Peer, f.Path))
		}
	}
	return found
}

// isRemoteControl tells a command that has only the project's own Compose files, and cannot mean to begin anew: the project
// is up, or its folders' peer is away.
func (u *upgrade) isRemoteControl(ctx context.Context, peer string) bool {
	return (len(u.before.workloads) > 0 || !slices.Contains(u.survey.Answering(), peer)) && !u.hasOtherFiles(ctx)
}

// folderEntries are what this machine's daemon is told. The folders of services that do not start now move too, or
// tidying the former machine would empty their volumes.
func (u *upgrade) folderEntries() []folder.Entry {
	all := map[string]folder.Entry{}
	for _, t := range u.moving {
		if f := u.survey.Site.Folders.Sources[t.source]; f.Top == t.source {
			t.Path = f.Path
			all[t.Claim] = t.Entry
		}
	}
	for _, f := range filter(u.plan.Fills, func(f compose.Fill) bool { return f.Live }) {
		all[f.Claim] = folder.Entry{
			Namespace: u.Namespace, Claim: f.Claim, Path: f.Source, File: f.File, Writable: f.File && !f.ReadOnly, Wins: u.moving[f.Claim].Wins,
		}
	}
	return slices.Collect(maps.Values(all))
}
