package storage

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	snapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/checkpoint/restorepoint"
	"github.com/rundigitalplatform/rookery/internal/suggest"
	"github.com/rundigitalplatform/rookery/peer/routes/access"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

func claimRight(verb, namespace string) authorizationv1.ResourceAttributes {
	return authorizationv1.ResourceAttributes{Namespace: namespace, Verb: verb, Resource: "persistentvolumeclaims"}
}

// ownConfig has the daemon's rights, for what a user of one namespace may ask for and cannot do. Failing that, it is theirs.
func (s *Server) ownConfig(r *http.Request) *rest.Config {
	return cmp.Or(s.cfg.API, s.cfg.Caller.Config(r))
}

func (s *Server) listPoints(r *http.Request) (any, error) {
	if err := s.cfg.Caller.Allowed(r, claimRight("list", r.PathValue("namespace"))); err != nil {
		return nil, err
	}
	list, _, err := s.points(r, true)
	if err != nil {
		return nil, err
	}
	wanted, err := s.claimsOf(r, r.URL.Query().Get("of"), list.Items)
	list.Items = restorepoint.Having(list.Items, wanted)
	return list, err
}

// points lists those that the sender may see in the request's namespace, or in all if it names none.
func (s *Server) points(r *http.Request, backups bool) (list restorepoint.List, saved restorepoint.Saved, err error) {
	ctx, namespace, privileged := r.Context(), r.PathValue("namespace"), access.IsAdmin(r)
	if saved, err = readSnapshots(ctx, s.ownConfig(r), namespace); err != nil {
		return list, saved, err
	}
	var kept inventory.KeptData
	if privileged {
		kept, err = s.cfg.Volumes.Kept(ctx)
	} else {
		kept, err = s.keptOf(r)
	}
	if err != nil {
		return list, saved, fmt.Errorf("list kept data: %w", err)
	}
	if privileged && backups {
		saved.Backups, list.Warnings = s.backupFiles(ctx)
	}
	saved.Kept = slices.DeleteFunc(kept.Items, func(k inventory.Kept) bool { return claims.Staging(k.Claim) })
	saved.Lacking, list.Warnings = kept.Lacking, append(list.Warnings, unasked(kept)...)
	list.Items = slices.DeleteFunc(saved.Points(), func(p restorepoint.Point) bool {
		return namespace != "" && p.Namespace != namespace
	})
	aliases := s.cfg.Aliases(saved.Kept...)
	for i, p := range list.Items {
		list.Items[i].Aliases = map[string]string{}
		for _, claim := range p.Claims {
			if name := aliases[p.Namespace+"/"+claim]; name != "" {
				data := p.Data[claim]
				data.Alias = name
				list.Items[i].Aliases[claim], p.Data[claim] = name, data
			}
		}
	}
	return list, saved, nil
}

// readSnapshots reads the VolumeSnapshots and Checkpoints. A young cluster may not serve these kinds yet.
func readSnapshots(ctx context.Context, config *rest.Config, namespace string) (saved restorepoint.Saved, err error) {
	config = rest.CopyConfig(config)
	config.ContentConfig = rest.ContentConfig{} // they have no protobuf
	api, err1 := snapshots.NewForConfig(config)
	checkpoints, err2 := checkpoint.NewClient(config)
	if err := cmp.Or(err1, err2); err != nil {
		return saved, err
	}
	list, err := api.SnapshotV1().VolumeSnapshots(namespace).List(ctx, metav1.ListOptions{})
	if err == nil && len(list.Items) > 0 {
		var contents *snapshotv1.VolumeSnapshotContentList
		if contents, err = api.SnapshotV1().VolumeSnapshotContents().List(ctx, metav1.ListOptions{}); err == nil {
			saved.Snapshots, saved.Contents = list.Items, contents.Items
			saved.Checkpoints, err = checkpoints.List(ctx, namespace)
		}
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return saved, fmt.Errorf("list snapshots: %w", err)
	}
	return saved, nil
}

// claimsOf resolves [restorepoint.Request.Of]; nil: the whole namespace. What was deleted is known by its points.
func (s *Server) claimsOf(r *http.Request, of string, points []restorepoint.Point) ([]string, error) {
	ctx, namespace := r.Context(), r.PathValue("namespace")
	word, name, isWorkload := strings.Cut(of, "/")
	kind := restorepoint.WorkloadKind(word)
	client, err := s.client(r)
	switch {
	case err != nil || namespace+of == "":
		return nil, err
	case namespace == "" || isWorkload && (kind == "" || name == ""):
		return nil, reply.BadRequest("%q is not a claim or workload of a namespace: write NAME, or deployment/NAME", of)
	}
	known, err := knownClaims(ctx, client, namespace, points)
	switch {
	case err != nil || of == "":
		return nil, err
	case isWorkload:
		all, err := checkpoint.UsedAmong(ctx, client, namespace, []checkpoint.Workload{{Kind: kind, Name: name}}, known)
		if err == nil && len(all) == 0 {
			err = notFound(fmt.Sprintf("namespace %s has no %s %q with claims", namespace, kind, name), "")
		}
		return all, err
	case !slices.Contains(known, of):
		return nil, notFound(fmt.Sprintf("namespace %s has no claim %q, and no data of one", namespace, of), suggest.Nearest(of, known))
	}
	return []string{of}, nil
}

// knownClaims are those that a namespace has, or has points of. It is an error if neither it nor any point exists.
func knownClaims(ctx context.Context, api kubernetes.Interface, namespace string, points []restorepoint.Point) (
	known []string, _ error) {
	list, err := api.CoreV1().PersistentVolumeClaims(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list claims: %w", err)
	}
	for _, claim := range list.Items {
		known = append(known, claim.Name)
	}
	for _, p := range points {
		known = append(known, p.Claims...)
	}
	if len(known) == 0 {
		_, err = api.CoreV1().Namespaces().Get(ctx, namespace, metav1.GetOptions{})
	}
	if apierrors.IsNotFound(err) {
		err = notFound(fmt.Sprintf("there is no namespace or project %q, and no data of one", namespace), "")
	}
	return slices.Compact(slices.Sorted(slices.Values(known))), err
}

func notFound(what, near string) error {
	if near != "" {
		return reply.Errorf(http.StatusNotFound, "%s; did you mean %s?", what, near)
	}
	return reply.Errorf(http.StatusNotFound, "%s: `rookery volumes points` alone lists all. Name a claim as NAMESPACE/NAME, "+
		"a workload as deployment/NAME with -n NAMESPACE, and a project as project/NAME", what)
}
