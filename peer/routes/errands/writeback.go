package errands

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/apps/delivery/errand"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/peer/routes/access"
)

const (
	// directoryRoute is where a peer asks another to make an edit in a project's directory.
	directoryRoute = "POST /rookery/v1/compose/directory"
	// writeTime is how long that peer has: the directory may be on a disk that hangs.
	writeTime = 20 * time.Second
)

// directoryEdit is the body for directoryRoute.
type directoryEdit struct {
	Namespace, Directory string
	projectdir.Edit
	DryRun bool
}

// editDirectory answers directoryRoute.
func (rt *Routes) editDirectory(r *http.Request) (any, error) {
	var e directoryEdit
	if err := reply.Read(r, &e); err != nil {
		return nil, err
	}
	registered, err := projectdir.Registered(rt.cfg.DataDir, e.Namespace, e.Directory)
	if err == nil {
		err = registered.Apply(e.Edit, e.DryRun)
	}
	if err != nil {
		return nil, reply.Errorf(http.StatusConflict, "%w", err)
	}
	return struct{}{}, nil
}

// writeBack takes an edit in the console to the project's directory. The daemon does that, not the jailed program, and
// only with what an administrator's request has changed in files that nobody else has touched.
type writeBack struct {
	directoryEdit
	secrets corev1client.SecretInterface
	peer    string
	// obstacle is why the directory's peer is not even asked.
	obstacle error
}

// runEdit is run for a preview or an `up`. It adds a finding that says whether the directory gets the edit.
func (rt *Routes) runEdit(r *http.Request, e errand.Errand) (errand.Outcome, error) {
	w, err := rt.planWriteBack(r, e)
	if err != nil {
		return errand.Outcome{}, err
	}
	outcome, err := rt.run(r, e)
	refused := slices.ContainsFunc(outcome.Findings, func(f errand.Finding) bool { return f.Severity == "refusal" })
	if w == nil || refused || err != nil && w.DryRun { // an `up` that fails may have stored its files
		return outcome, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), writeTime)
	defer cancel()
	outcome.Findings = append(outcome.Findings, w.finding(w.carryOut(ctx, peerhttp.Named(w.peer, rt.cfg.Do))))
	return outcome, err
}

// planWriteBack returns nil if the project has no directory, or the errand changes none of its files.
func (rt *Routes) planWriteBack(r *http.Request, e errand.Errand) (*writeBack, error) {
	if e.Project.Base == "" {
		return nil, nil
	}
	api, err := corev1client.NewForConfig(rt.cfg.As.Config(r))
	if err != nil {
		return nil, fmt.Errorf("make client: %w", err)
	}
	w := &writeBack{secrets: api.Secrets(e.Namespace)}
	w.Namespace, w.After, w.DryRun = e.Namespace, e.Project.Files, e.Verb == errand.Preview
	var secret *corev1.Secret
	record, err := api.ConfigMaps(e.Namespace).Get(r.Context(), compose.RecordName, metav1.GetOptions{})
	if err == nil {
		secret, err = w.secrets.Get(r.Context(), compose.FilesName, metav1.GetOptions{})
	}
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the project's files: %w", err)
	}
	w.peer, w.Directory = record.Data[projectdir.PeerKey], record.Data[projectdir.DirectoryKey]
	if w.Directory == "" || w.Directory == compose.ConsoleOrigin || w.After.Version() == e.Project.Base {
		return nil, nil
	}
	_, behind := secret.Data[compose.BaselineKey]
	switch editor := secret.Annotations[projectdir.EditedByAnnotation]; {
	case !access.IsAdmin(r):
		w.obstacle = errors.New("only an administrator's edit is written to a machine")
	case editor != "":
		w.obstacle = fmt.Errorf("%q, who is no administrator, has changed the files too", editor)
	case behind:
		w.obstacle = errors.New("it lacks an earlier edit")
	case w.peer == "":
		w.obstacle = errors.New("it is on no peer")
	default:
		w.obstacle = json.Unmarshal(secret.Data[compose.FilesKey], &w.Before)
	}
	return w, nil
}

// carryOut has the peer write the edit if the cluster has stored it, and then notes that the directory lacks nothing.
func (w *writeBack) carryOut(ctx context.Context, peer peerhttp.Client) error {
	if w.obstacle != nil {
		return w.obstacle
	}
	if !w.DryRun {
		if secret, err := w.secrets.Get(ctx, compose.FilesName, metav1.GetOptions{}); err != nil {
			return fmt.Errorf("read the project's files: %w", err)
		} else if string(secret.Data[compose.VersionKey]) != w.After.Version() {
			return errors.New("the project's files were changed again")
		}
	}
	method, path, _ := strings.Cut(directoryRoute, " ")
	switch err := peer.Call(ctx, method, path, w.directoryEdit, nil); {
	case err != nil && peerhttp.Status(err) == 0:
		return fmt.Errorf("%s does not answer (%w)", w.peer, err)
	case err != nil || w.DryRun:
		return err
	}
	patch, _ := json.Marshal([]map[string]any{ // strings cannot fail
		{"op": "test", "path": "/data/" + compose.VersionKey, "value": []byte(w.After.Version())},
		{"op": "remove", "path": "/data/" + compose.BaselineKey},
	})
	if _, err := w.secrets.Patch(ctx, compose.FilesName, types.JSONPatchType, patch, metav1.PatchOptions{}); err != nil {
		return unnotedError{err}
	}
	return nil
}

// unnotedError says that the directory has the edit, and the cluster does not know that.
type unnotedError struct{ error }

func (w *writeBack) finding(failure error) errand.Finding {
	place := w.Directory
	if w.peer != "" {
		place += " on " + w.peer
	}
	if failure == nil {
		return errand.Finding{Severity: "note", Message: "the edit is also written to the project's directory, " + place}
	} else if errors.As(failure, &unnotedError{}) {
		return errand.Finding{Severity: "warning", Message: fmt.Sprintf("the edit is also written to %s, but that could not "+
			"be noted (%v): run `rookery compose up -d` there before the next edit", place, failure)}
	}
	return errand.Finding{Severity: "warning", Message: fmt.Sprintf("the edit is not written to the project's directory, "+
		"%s: %v. Make it there too; until then `rookery compose up` shows the difference, and asks", place, failure)}
}
