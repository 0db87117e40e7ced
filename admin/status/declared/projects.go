package declared

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/workloads"
)

// listUnfinishedProjects asks each namespace by name, since a list would decrypt all Secrets of the cluster.
func (r *Reader) listUnfinishedProjects(ctx context.Context, o *status.Objects) error {
	namespaces, err := r.api.Informers().Core().V1().Namespaces().Lister().List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list namespaces: %w", err)
	}
	var all []types.NamespacedName
	names := map[string]string{}
	for _, ns := range namespaces {
		name, unfinished, err := r.project(ctx, ns.Name)
		switch names[ns.Name] = name; {
		case err != nil && !apierrors.IsNotFound(err):
			return fmt.Errorf("read the Compose project of namespace %s: %w", ns.Name, err)
		case unfinished:
			all = append(all, types.NamespacedName{Namespace: ns.Name, Name: name})
		}
	}
	o.UnfinishedProjects, o.ProjectNames = all, names
	return nil
}

// project returns the name of a namespace's project, and whether its last `up` has not ended well. A Source
// has problems of its own, and leaves the files of an earlier `up` as they were.
func (r *Reader) project(ctx context.Context, namespace string) (name string, unfinished bool, _ error) {
	local := metav1.GetOptions{ResourceVersion: "0"}
	record, err := r.client.CoreV1().ConfigMaps(namespace).Get(ctx, compose.RecordName, local)
	if err != nil {
		return "", false, err
	}
	if name = compose.RecordedName(namespace, record.Data); record.Labels[workloads.SourceLabel] != "" {
		return name, false, nil
	}
	files, err := r.client.CoreV1().Secrets(namespace).Get(ctx, compose.FilesName, local)
	if err != nil {
		return name, false, err
	}
	_, unfinished = files.Data[compose.UnfinishedKey]
	return name, unfinished, nil
}
