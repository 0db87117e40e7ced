package deploy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
)

// filesType tells the Secret [compose.FilesName] from a user's of that name. It has no label of the project, so that no
// version of `up` or `down` prunes it.
const filesType v1.SecretType = "compose.rookery.io/files"

const editedByAnnotation = projectdir.EditedByAnnotation

// ErrEditedMeanwhile is the error for an edit of files that are no longer the stored ones. Nothing was changed.
var ErrEditedMeanwhile = errors.New("somebody has changed the project's files since they were read: " +
	"read them again, and repeat the edit")

var errEditedDuringUp = errors.New("the project was edited in the console just now, and no service was changed: " +
	"run `up` again")

var errForeignFiles = fmt.Errorf("the namespace has a Secret %s that is not the project's: rename it", compose.FilesName)

// storedFiles is the Secret with the files; nil if there is none. It fails if they are not those that were edited.
func (p *Project) storedFiles(ctx context.Context) (*v1.Secret, error) {
	secret, err := p.api.CoreV1().Secrets(p.Namespace).Get(ctx, compose.FilesName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read the project's files: %w", err)
	case secret.Type != filesType:
		return nil, errForeignFiles
	case p.edited != nil && *p.edited != string(secret.Data[compose.VersionKey]):
		return nil, ErrEditedMeanwhile
	}
	return secret, nil
}

// storeFiles keeps UpOptions.Files. A project that has its directory is brought up also if they cannot be kept.
func (u *upgrade) storeFiles(ctx context.Context) error {
	if u.options.Files == nil || u.client.DryRun {
		return nil
	}
	files := *u.options.Files
	if u.edited == nil { // an edit of such a copy would do nothing
		files.Files = slices.DeleteFunc(slices.Clone(files.Files), u.isOnlyLive)
	}
	err := u.writeFiles(ctx, files)
	if err == nil && u.edited == nil && u.client.DataDir != "" && len(files.Files) > 0 {
		if err := projectdir.Register(u.client.DataDir, u.Namespace, u.model.WorkingDir, u.options.Console.OtherEnvFile); err != nil {
			u.warn("", "edits in the console will not reach this directory: %v", err)
		}
	}
	if err != nil && u.edited == nil && !errors.Is(err, errEditedDuringUp) {
		u.warn("", "the console cannot show this project's files: %v", err)
		return nil
	} else if apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) {
		return ErrEditedMeanwhile
	}
	return err
}

// isOnlyLive tells a file that services get from a live folder, and that the project is not made from.
func (u *upgrade) isOnlyLive(file compose.File) bool {
	_, live := u.survey.Site.Folders.Sources[file.Name]
	read := []any{u.model.ComposeFiles, u.model.Secrets, u.model.Configs}
	for _, service := range u.model.Services {
		read = append(read, service.EnvFiles)
	}
	return live && file.Name != ".env" && !strings.Contains(jsonOf(read), jsonOf(filepath.Join(u.model.WorkingDir, file.Name)))
}

// writeFiles writes nothing if neither the files nor the project change.
func (u *upgrade) writeFiles(ctx context.Context, files compose.Files) error {
	secret, err := u.storedFiles(ctx)
	if err != nil || secret == nil && len(files.Files) == 0 {
		return err
	}
	if u.edited == nil && secret != nil {
		if _, _, edited := u.consoleEdit(secret); edited && string(secret.Data[compose.VersionKey]) != u.settledFiles {
			return errEditedDuringUp
		}
	}
	if len(files.Files) == 0 {
		return u.delete(ctx, kindSecret, secret, nil)
	}
	data := map[string][]byte{compose.FilesKey: files.JSON(), compose.VersionKey: []byte(files.Version())}
	if baseline := u.nextBaseline(secret, files); u.edited != nil && baseline != nil {
		data[compose.BaselineKey] = baseline
	}
	if unstored := u.unstored(secret, files); unstored != nil {
		data[projectdir.UnstoredKey] = unstored
	}
	changes := len(u.leaving) > 0 || slices.ContainsFunc(u.changes, func(c *change) bool { return c.action != keep })
	if changes {
		data[compose.UnfinishedKey] = []byte{}
	}
	switch secrets := u.api.CoreV1().Secrets(u.Namespace); {
	case secret == nil:
		secret = &v1.Secret{ObjectMeta: metav1.ObjectMeta{Name: compose.FilesName}, Type: filesType, Data: data}
		secret, err = secrets.Create(ctx, secret, metav1.CreateOptions{FieldManager: applier})
	case changes || !maps.EqualFunc(secret.Data, data, bytes.Equal) || secret.Annotations[editedByAnnotation] != "":
		secret.Data = data
		delete(secret.Annotations, editedByAnnotation)
		secret, err = secrets.Update(ctx, secret, metav1.UpdateOptions{FieldManager: applier})
	}
	if err != nil {
		return fmt.Errorf("store the project's files: %w", err)
	}
	if changes {
		u.opened = secret
	}
	return nil
}

// unstored is the value of [projectdir.UnstoredKey], by which a restore names what it lacks; nil: that is not known.
// An edit sees no directory, and keeps what the last `up` has noted.
func (u *upgrade) unstored(stored *v1.Secret, files compose.Files) []byte {
	if u.edited != nil && stored != nil {
		return stored.Data[projectdir.UnstoredKey]
	} else if u.edited != nil {
		return nil
	}
	dir := u.model.WorkingDir
	found, err := projectdir.FindUnstored(os.DirFS(dir), dir, files, u.survey.Site.Folders)
	if err != nil {
		u.warn("", "a restore will not name the files of this directory that backups lack: %v", err)
		return nil
	}
	return found.JSON()
}

// closeFiles notes with the files that all objects are written, or why they are not.
func (u *upgrade) closeFiles(ctx context.Context, failure error) {
	if u.opened == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTime)
	defer cancel()
	if delete(u.opened.Data, compose.UnfinishedKey); failure != nil {
		u.opened.Data[compose.UnfinishedKey] = fmt.Appendf(nil, "%.2000s", failure)
	}
	_, err := u.api.CoreV1().Secrets(u.Namespace).Update(ctx, u.opened, metav1.UpdateOptions{FieldManager: applier})
	if err != nil && failure == nil && !apierrors.IsConflict(err) { // else a later `up` has the word
		u.warn("", "`status` and the console show this `up` as unfinished until the next one: %v", err)
	}
}

// abandonUp ends what the files say of an unfinished `up`, when the project has been taken down.
func (p *Project) abandonUp(ctx context.Context, live inventory) error {
	secret := live[key{kindSecret, compose.FilesName}]
	if secret == nil || secret.Object["type"] != string(filesType) || p.client.DryRun {
		return nil
	}
	if _, open, _ := unstructured.NestedFieldNoCopy(secret.Object, "data", compose.UnfinishedKey); !open {
		return nil
	}
	patch := fmt.Appendf(nil, `{"data":{%q:null}}`, compose.UnfinishedKey)
	options := metav1.PatchOptions{FieldManager: applier}
	_, err := p.api.CoreV1().Secrets(p.Namespace).Patch(ctx, compose.FilesName, types.MergePatchType, patch, options)
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("note that the unfinished `up` is given up: %w", err)
	}
	return nil
}
