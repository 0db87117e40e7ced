package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/images"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
)

// Edit is a project whose files have no directory of their own, as those from the console. The client has to be
// [Unattended]. The project gets exactly the services that the files enable.
type Edit struct {
	Model *types.Project
	Files compose.Files
	// Base is the version of the stored files that these replace; empty if the project had none.
	Base string
}

// NotStartedError says that a project was applied, and why some container has not started.
type NotStartedError struct{ error }

func (e *NotStartedError) Unwrap() error { return e.error }

// Effects are what an edit would do.
type Effects struct {
	// Differences are the objects that would be written or deleted.
	Differences []Difference
	// Starts are the services that are stopped or have ended, and would run. Recreates are the services whose containers
	// would be replaced, and so lose the files outside their volumes.
	Starts, Recreates []string
}

// Preview returns what [Project.Apply] would do. The client has to have DryRun set.
func (p *Project) Preview(ctx context.Context, e Edit) (effects Effects, _ error) {
	u, err := p.rehearseEdit(ctx, e, true)
	if err == nil {
		err = u.settle()
	}
	if err != nil {
		return effects, err
	}
	u.tellNotes()
	effects.Differences = u.differences(ctx)
	for _, o := range filter(u.unplanned(), func(o *object) bool { return !isContent(o) }) { // content stays for an undo
		effects.Differences = append(effects.Differences, Difference{Before: o})
	}
	for _, c := range filter(u.changes, func(c *change) bool { return c.running != nil }) {
		if c.newPods && !c.runsAgain {
			effects.Recreates = append(effects.Recreates, c.running.serviceNames()...)
		}
		if c.newPods || c.running.Kind != kindJob {
			effects.Starts = append(effects.Starts, c.running.resting(u.services)...)
		}
	}
	return effects, nil
}

// Apply is [Project.Up] with --remove-orphans that stores the files. It fails with [ErrEditedMeanwhile], a
// [*RefusedError] or a [*NotStartedError], among others.
func (p *Project) Apply(ctx context.Context, e Edit, wait Wait) error {
	u, err := p.rehearseEdit(ctx, e, true)
	if err != nil {
		return err
	}
	return u.applyEdit(ctx, e, wait)
}

// Stored returns the files of the last `up`, as an Edit without a Model. They are for an administrator to apply unseen,
// so it fails if anybody else has changed them.
func (p *Project) Stored(ctx context.Context) (e Edit, _ error) {
	secret, err := p.storedFiles(ctx)
	if err != nil {
		return e, err
	} else if secret == nil {
		return e, errors.New("the cluster does not have this project's files: paste them into the tab Compose file, " +
			"or use `rookery compose` in the project's directory")
	} else if editor := secret.Annotations[editedByAnnotation]; editor != "" {
		return e, fmt.Errorf("the project's files were changed by %q, who is no administrator, and would be applied with "+
			"your rights: review and apply them in the tab Compose file first", editor)
	}
	e.Base = string(secret.Data[compose.VersionKey])
	if err := json.Unmarshal(secret.Data[compose.FilesKey], &e.Files); err != nil {
		return e, fmt.Errorf("read the Secret %s: %w; apply the project's files again", compose.FilesName, err)
	}
	return e, nil
}

// Update is `pull`, which reports to progress, and then [Project.Apply] that removes no orphan. It returns what differed.
func (p *Project) Update(ctx context.Context, e Edit, progress io.Writer, wait Wait) ([]Difference, error) {
	found, err := p.client.Survey(ctx, e.Model, progress)
	if err != nil {
		return nil, err
	}
	if err := found.Pull(ctx, nil, images.PullOptions{}); err != nil {
		return nil, err
	}
	p.unedited = true
	u, err := p.rehearseEdit(ctx, e, false)
	if err != nil {
		return nil, err
	}
	differences := u.differences(ctx)
	return differences, u.applyEdit(ctx, e, wait)
}

func (u *upgrade) applyEdit(ctx context.Context, e Edit, wait Wait) error {
	u.options.Files, u.options.Wait = &e.Files, wait
	if err := u.commit(ctx); err != nil {
		return err
	}
	if err := u.finish(ctx); err != nil {
		return &NotStartedError{err}
	}
	return nil
}

func (p *Project) rehearseEdit(ctx context.Context, e Edit, removeOrphans bool) (*upgrade, error) {
	p.edited = &e.Base
	stored, err := p.storedFiles(ctx)
	if err != nil {
		return nil, err
	}
	if len(e.Model.Services) == 0 {
		return nil, p.judge([]compose.Finding{refusal("services",
			"the files have none, or each needs a profile: name the profiles in .env, as COMPOSE_PROFILES=a,b")})
	}
	u, err := p.rehearseAll(ctx, e.Model, removeOrphans)
	if err != nil {
		return nil, err
	}
	asAdministrator := len(u.survey.Answering()) > 0
	if stored != nil && stored.Annotations[editedByAnnotation] != "" && asAdministrator && p.client.DryRun {
		p.warn("", "%q, who is no administrator, has changed these files, and they are applied with your rights: "+
			"check all changes to the objects, not only yours", stored.Annotations[editedByAnnotation])
	}
	return u, p.judge(append(u.missingFiles(), u.unbuilt()...))
}

// missingFiles are about mounts such as ./nginx.conf that the files lack. Docker makes an empty directory of such a
// one, which is right for ./data, and never meant if no service writes to it.
func (u *upgrade) missingFiles() (found []compose.Finding) {
	for _, s := range u.plan.Services {
		for _, mount := range u.model.Services[s.Name].Volumes {
			source, relative := mount.Extensions[compose.RelativeSource].(string)
			_, err := fs.Stat(u.survey.Site.Files, strings.TrimPrefix(mount.Source, "/"))
			if relative && errors.Is(err, fs.ErrNotExist) && !u.hasData(source) && !u.isWritten(mount.Source) {
				found = append(found, refusal(servicePath(s.Name)+".volumes",
					"%s is not among the files: add it, or remove the mount", source))
			}
		}
	}
	return found
}

// unbuilt are about the services whose images could only be built.
func (u *upgrade) unbuilt() (found []compose.Finding) {
	for _, name := range u.survey.Missing(nil) {
		if service := u.model.Services[name]; service.Build != nil && service.Image == "" {
			found = append(found, refusal(servicePath(name)+".build", "no image is built from here: push it to a registry and "+
				"name it by the key image, or run `rookery compose build` in the project's directory"))
		}
	}
	return found
}

// hasData tells whether a claim has the data of a relative path, or of a directory that it is in.
func (u *upgrade) hasData(source string) bool {
	if _, live := u.survey.Site.Folders.Sources[source]; live {
		return true
	}
	for _, claim := range u.survey.Site.Claims {
		kind, of := claim.Labels[alias.KindLabel], claim.Annotations[alias.SourceAnnotation]
		if (kind == alias.Directory || kind == alias.File) && isWithin(source, of) {
			return true
		}
	}
	return false
}

// isWritten tells whether some service can write to a path.
func (u *upgrade) isWritten(path string) bool {
	for _, service := range u.model.Services {
		if slices.ContainsFunc(service.Volumes, func(mount types.ServiceVolumeConfig) bool {
			return mount.Type == types.VolumeTypeBind && !mount.ReadOnly && isWithin(path, mount.Source)
		}) {
			return true
		}
	}
	return false
}

func isWithin(path, dir string) bool {
	rest, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rest)
}

// Delete is [Project.Down] that also deletes all claims of the project, its records and its stored files. The namespace
// stays. The project's record goes last, so that an interrupted Delete can be repeated.
func (p *Project) Delete(ctx context.Context) error {
	if err := p.Down(ctx, DownOptions{}); err != nil {
		return err
	}
	live, err := p.list(ctx, allKinds()...)
	if err != nil {
		return err
	}
	if err := p.deleteClaims(ctx, live, nil, func(*v1.PersistentVolumeClaim) bool { return true }); err != nil {
		return err
	}
	for _, k := range []key{{kindSecret, compose.FilesName}, {kindConfigMap, projectdir.SiteName}, {kindConfigMap, recordName}} {
		if o := live[k]; o != nil && (k.kind != kindSecret || o.Object["type"] == string(filesType)) {
			if err := p.delete(ctx, k.kind, o, nil); err != nil {
				return err
			}
		}
	}
	return nil
}
