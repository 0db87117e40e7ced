package projectdir

import (
	"context"
	"encoding/json"
	"fmt"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// Read returns the project of a namespace in a running cluster.
func Read(ctx context.Context, api kubernetes.Interface, namespace string) (Project, error) {
	all, every := Objects{}, metav1.ListOptions{}
	var failed error
	add := func(list runtime.Object, err error) {
		if err == nil {
			err = meta.EachListItem(list, func(obj runtime.Object) error { all.Add(obj); return nil })
		}
		if failed == nil {
			failed = err
		}
	}
	add(api.CoreV1().ConfigMaps(namespace).List(ctx, every))
	add(api.CoreV1().Secrets(namespace).List(ctx, every))
	add(api.CoreV1().PersistentVolumeClaims(namespace).List(ctx, every))
	add(api.AppsV1().Deployments(namespace).List(ctx, every))
	add(api.AppsV1().StatefulSets(namespace).List(ctx, every))
	add(api.AppsV1().DaemonSets(namespace).List(ctx, every))
	add(api.BatchV1().Jobs(namespace).List(ctx, every))
	add(api.BatchV1().CronJobs(namespace).List(ctx, every))
	if failed != nil {
		return Project{}, fmt.Errorf("read project %s: %w", namespace, failed)
	}
	projects := all.Projects()
	if len(projects) == 0 {
		return Project{}, fmt.Errorf("there is no project %s: `rookery compose ls -a` lists them", namespace)
	}
	return projects[0], nil
}

// Rehome has a project's records say that its directory is on another peer now, so that `up` there takes it for its own.
func (p Project) Rehome(ctx context.Context, api kubernetes.Interface, peer string) error {
	edit := func(name string, change func(*v1.ConfigMap) error) error {
		return retry.RetryOnConflict(retry.DefaultRetry, func() error {
			record, err := api.CoreV1().ConfigMaps(p.Namespace).Get(ctx, name, metav1.GetOptions{})
			if apierrors.IsNotFound(err) || err == nil && record.Data == nil {
				return nil
			} else if err == nil {
				err = change(record)
			}
			if err == nil {
				_, err = api.CoreV1().ConfigMaps(p.Namespace).Update(ctx, record, metav1.UpdateOptions{})
			}
			return err
		})
	}
	err := edit(SiteName, func(record *v1.ConfigMap) error {
		folders := SiteOf(record).Folders
		if folders.Peer != p.Peer {
			return nil
		}
		var site map[string]json.RawMessage
		err := json.Unmarshal([]byte(record.Data[SiteKey]), &site)
		if folders.Peer = peer; err != nil {
			return err
		} else if site["folders"], err = json.Marshal(folders); err != nil {
			return err
		}
		text, err := json.Marshal(site)
		record.Data[SiteKey] = string(text)
		return err
	})
	if err == nil {
		err = edit(compose.RecordName, func(record *v1.ConfigMap) error { record.Data[PeerKey] = peer; return nil })
	}
	if err != nil {
		return fmt.Errorf("note that project %s has its directory on %s: %w", p.Name, peer, err)
	}
	return nil
}
