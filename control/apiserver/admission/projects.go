package admission

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/admission"
	"k8s.io/kubernetes/pkg/apis/core"
)

// projectRecordsName guards what Compose and Helm keep in a namespace, and later act on with an administrator's rights.
// The tests of apps/compose/deploy and apps/delivery/apply hold both sides to the same names.
const projectRecordsName = "ProjectRecords"

const (
	siteRecord, siteKey       = "compose-site", "site.json"
	filesRecord, filesKey     = "compose-files", "files.json"
	releasePrefix, releaseKey = "sh.helm.release.", "release"
	editedByKey               = "rookery.io/edited-by"
)

type projectRecords struct {
	*admission.Handler
	cfg Config
}

// Admit implements admission.MutationInterface. It marks the files and releases that anybody but an administrator has
// changed, and only an administrator removes that mark.
func (p projectRecords) Admit(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	secret, _ := a.GetObject().(*core.Secret)
	if !isApplied(secret) || p.cfg.isAdministrator(ctx, a) {
		return nil
	}
	editor := a.GetUserInfo().GetName()
	old, _ := a.GetOldObject().(*core.Secret)
	same := func(key string) bool { return bytes.Equal(old.Data[key], secret.Data[key]) }
	if isApplied(old) && same(filesKey) && same(releaseKey) {
		editor = old.Annotations[editedByKey]
	}
	if delete(secret.Annotations, editedByKey); editor != "" {
		metav1.SetMetaDataAnnotation(&secret.ObjectMeta, editedByKey, editor)
	}
	return nil
}

// isApplied tells a Secret from which objects are made. Helm finds its own by name or by label, whatever their type. A name
// may yet be generated, with a random end that can be a number.
func isApplied(s *core.Secret) bool {
	return s != nil && (s.Name == filesRecord || s.Labels["owner"] == "helm" ||
		strings.HasPrefix(cmp.Or(s.Name, s.GenerateName), releasePrefix))
}

// Validate implements admission.ValidationInterface. Others than administrators may keep a project's live folders as
// they are, or drop them, as by deleting the record.
func (p projectRecords) Validate(ctx context.Context, a admission.Attributes, _ admission.ObjectInterfaces) error {
	record, is := a.GetObject().(*core.ConfigMap)
	if !is || record.Name != siteRecord || p.cfg.isAdministrator(ctx, a) {
		return nil
	}
	now, err := foldersOf(record)
	old, _ := a.GetOldObject().(*core.ConfigMap)
	was, _ := foldersOf(old) // what cannot be read allows nothing
	none := len(now.Sources) == 0 && (now.Mode == "" || now.Mode == "copy" && was.Mode != "live")
	if err == nil && (none || reflect.DeepEqual(now, was)) {
		return nil
	}
	return admission.NewForbidden(a, errors.Join(err, errors.New("only an administrator may change a project's live "+
		"folders: run `rookery compose up` as root on the peer that has them")))
}

// recordedFolders is what of compose.Folders leads to a machine's files.
type recordedFolders struct {
	Mode, Peer, Directory string
	Sources               map[string]any
}

func foldersOf(record *core.ConfigMap) (_ recordedFolders, err error) {
	var site struct{ Folders recordedFolders }
	if record != nil && record.Data[siteKey] != "" {
		err = json.Unmarshal([]byte(record.Data[siteKey]), &site)
	}
	return site.Folders, err
}
