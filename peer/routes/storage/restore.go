package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/restmapper"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/network/ingress"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
	"github.com/rundigitalplatform/rookery/volume/operation/transfer"
)

// backupRequest has the flags with which `rookery backup restore` restores into a running cluster.
type backupRequest struct {
	Namespace      string `json:"namespace"`
	Claim          string `json:"claim"`
	As             string `json:"as"`
	EmptyVolumes   bool   `json:"emptyVolumes"`
	WithoutSecrets bool   `json:"withoutSecrets"`
	DryRun         bool   `json:"dryRun"`
}

func (b backupRequest) validate() error {
	switch {
	case len(validation.IsDNS1123Label(b.Namespace)) > 0:
		return reply.BadRequest("%q is not a namespace: name the one that is to be restored", b.Namespace)
	case b.As != "" && b.Claim == "":
		return reply.BadRequest("only a claim can be restored under another name: name it")
	case b.As != "" && len(validation.IsDNS1123Subdomain(b.As)) > 0:
		return reply.BadRequest("%q is not a valid claim name: use lower case letters, digits and dashes", b.As)
	}
	return nil
}

// backupPlan is the answer to a dry run. It has either a plan or a refusal: the kept data matters in both cases.
type backupPlan struct {
	*restore.Plan
	Refusal string `json:"refusal,omitempty"`
	// NewerKept is what a person may want instead of the backup's files.
	NewerKept inventory.KeptData `json:"newerKept"`
}

// restoration is the restore of a namespace or a claim.
type restoration struct {
	*Server
	cluster restore.Cluster
	file    restore.File
	request restore.Request
}

func (s *Server) restoreBackup(r *http.Request) (any, error) {
	var body backupRequest
	if err := reply.Read(r, &body); err != nil {
		return nil, err
	}
	if err := body.validate(); err != nil {
		return nil, err
	}
	if _, err := s.stored(r); err != nil {
		return nil, err
	}
	spec := objectsSpec{r.PathValue("name"), body}
	if body.DryRun {
		work, err := s.restoration(s.cfg.Caller.Config(r), spec.File, body)
		if err != nil {
			return nil, err
		}
		return work.preview(r.Context())
	}
	op := operation.New(operation.RestoreObjects, "Restore namespace "+body.Namespace+" from a backup", spec)
	if op.Pinned, op.Locks = true, []string{"namespace " + body.Namespace}; body.Claim != "" {
		claim := body.Namespace + "/" + cmp.Or(body.As, body.Claim)
		op.Title, op.Claims = "Restore "+s.cfg.Aliases().Name(claim)+" from a backup", []string{claim}
	}
	return s.submit(r, func() (operation.Operation, any, error) { return op, nil, nil })
}

// objectsSpec is that of an [operation.RestoreObjects].
type objectsSpec struct {
	File    string        `json:"file"`
	Request backupRequest `json:"request"`
}

func (s *Server) runRestoreObjects(ctx context.Context, run *runner.Run, spec objectsSpec) error {
	work, err := s.restoration(s.configOf(run), spec.File, spec.Request)
	if err != nil {
		return err
	}
	return work.run(ctx, run)
}

func (s *Server) restoration(config *rest.Config, file string, body backupRequest) (*restoration, error) {
	to, err := s.configured()
	if err != nil {
		return nil, err
	}
	client, err1 := kubernetes.NewForConfig(config)
	objects, err2 := dynamic.NewForConfig(config)
	if err := cmp.Or(err1, err2); err != nil {
		return nil, fmt.Errorf("make a client: %w", err)
	}
	cluster := restore.Cluster{
		Client: client, Dynamic: objects, Pools: s.cfg.Volumes.Pools,
		Kinds: restmapper.NewDeferredDiscoveryRESTMapper(memory.NewMemCacheClient(client.Discovery())),
		TakenHosts: func(ctx context.Context, ing *networkingv1.Ingress) ([]string, error) {
			return ingress.TakenHosts(ctx, client, ing)
		},
	}
	return &restoration{s, cluster, fileIn(to, file), restore.Request{Namespace: body.Namespace, Claim: body.Claim, As: body.As,
		EmptyVolumes: body.EmptyVolumes, WithoutSecrets: body.WithoutSecrets}}, nil
}

// read verifies the whole backup.
func (w *restoration) read(ctx context.Context) (*restore.Contents, error) {
	return w.file.Read(ctx, restore.Options{Namespace: w.request.Namespace, SecretsKeys: w.cfg.SecretsKeys()})
}

func (w *restoration) preview(ctx context.Context) (answer backupPlan, err error) {
	contents, err := w.read(ctx)
	if err != nil {
		return answer, refused(err)
	}
	if answer.Plan, err = w.cluster.Plan(ctx, contents, w.request); err != nil {
		answer.Refusal = err.Error()
	}
	kept, err := w.cfg.Volumes.Kept(ctx)
	if err != nil {
		kept.Unasked = map[string]string{w.cfg.Self: err.Error()}
	}
	answer.NewerKept = restore.NewerKept(kept, contents.Made, w.request, answer.Plan)
	return answer, nil
}

// run plans anew, which is safe: no plan overwrites anything.
func (w *restoration) run(ctx context.Context, run *runner.Run) error {
	w.file.Progress = run.Watch
	contents, err := w.read(ctx)
	if err != nil {
		return errors.Join(err, errors.New("nothing was changed"))
	}
	plan, err := w.cluster.Plan(ctx, contents, w.request)
	if err != nil {
		return errors.Join(err, errors.New("nothing was changed"))
	}
	if plan.Changes() == 0 && len(run.Operation.Lines) == 0 { // else an earlier run has done it
		return errors.Join(errors.New("nothing was restored: nothing is missing, and what exists is never overwritten"),
			leftOut(plan, w.request.Namespace, contents.Aliases))
	}
	notes, err := w.cluster.Apply(ctx, plan, func(targets map[string]restore.Target) error {
		return w.filler(run).Targets(ctx, targets)
	})
	run.Note(notes...)
	if err != nil {
		return errors.Join(err, errors.New("the restore is not complete: run it again to restore what is missing"))
	}
	if left := leftOut(plan, w.request.Namespace, contents.Aliases); left != nil {
		return errors.Join(errors.New("the restore has left something out"), left)
	}
	if r := w.request; r.Claim != "" {
		fmt.Fprintf(run, "Claim %s is restored.\n", contents.Aliases.Name(r.Namespace+"/"+cmp.Or(r.As, r.Claim)))
	} else {
		fmt.Fprintf(run, "Namespace %s is restored. Its pods start by themselves.\n", r.Namespace)
	}
	return nil
}

// leftOut says what a plan does not bring back although it was asked for; nil: nothing.
func leftOut(plan *restore.Plan, namespace string, aliases alias.Set) error {
	var errs []error
	for _, claim := range aliases.AllIn(namespace, plan.Occupied) {
		errs = append(errs, fmt.Errorf("the files of claim %s stay in the backup, because another claim has the name: "+
			"restore that claim under another name", claim))
	}
	if len(plan.Unserved) > 0 {
		errs = append(errs, fmt.Errorf("the cluster does not have the kinds %s: install their definitions, "+
			"then restore again", strings.Join(plan.Unserved, ", ")))
	}
	return errors.Join(errs...)
}

func (w *restoration) filler(out io.Writer) restore.Filler {
	files := transfer.Transfer{API: w.cluster.Client, Peers: w.peers()}
	return restore.Filler{From: w.file, Out: out,
		Fill: func(ctx context.Context, volume string, archive io.Reader) error {
			return files.Fill(ctx, volume, "", archive)
		},
		Restic: func(ctx context.Context, volume string, _ backup.Repository, v backup.Volume) error {
			return files.FillBy(ctx, volume, "", func() error {
				return w.cfg.Volumes.Restic.RestoreFromRestic(ctx, adminapi.ResticRestore{Volume: volume, From: v})
			})
		},
	}
}
