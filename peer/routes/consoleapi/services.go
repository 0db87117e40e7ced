package consoleapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/internal/pointers"
	"github.com/rundigitalplatform/rookery/peer/routes/caller"
)

// RegisterServices adds the route that lists the services of a Compose project, with their states and containers.
func RegisterServices(mux *http.ServeMux, as *caller.Caller) {
	mux.Handle("GET /rookery/v1/namespaces/{namespace}/compose/services", reply.Answer(func(r *http.Request) (any, error) {
		api, err := kubernetes.NewForConfig(as.Config(r))
		if err != nil {
			return nil, fmt.Errorf("create client: %w", err)
		}
		return listServices(r.Context(), api, r.PathValue("namespace"), time.Now())
	}))
}

type service struct {
	Name       string                 `json:"name"`
	Kind       string                 `json:"kind"`
	Workload   string                 `json:"workload"`
	State      container.ServiceState `json:"state"`
	Reason     string                 `json:"reason,omitempty"`
	Verbs      []podoptions.Verb      `json:"verbs,omitempty"`
	Containers []serviceContainer     `json:"containers,omitempty"`
}

type serviceContainer struct {
	Name      string `json:"name"`
	Image     string `json:"image"`
	State     string `json:"state"`
	Status    string `json:"status"`
	Runs      bool   `json:"runs,omitempty"`
	Peer      string `json:"peer,omitempty"`
	Pod       string `json:"pod,omitempty"`
	Container string `json:"container"`
}

func listServices(ctx context.Context, api kubernetes.Interface, namespace string, now time.Time) ([]service, error) {
	p, err := readProject(ctx, api, namespace)
	if err != nil {
		return nil, err
	}
	all := []service{}
	for _, object := range p.workloads {
		w, damaged := container.WorkloadOf(p.name, object)
		w.Adopt(p.pods, p.sets)
		for _, s := range w.ByService() {
			listed := service{Name: s.Name, Kind: w.Kind, Workload: w.Name, Verbs: s.Verbs()}
			if listed.State, listed.Reason = s.State(); damaged != nil {
				listed.Reason = damaged.Error()
			}
			for _, c := range s.Containers {
				listed.Containers = append(listed.Containers, serviceContainer{
					Name: c.Name, Image: c.Image(), State: c.State, Status: c.StatusText(now), Runs: c.Runs(),
					Peer: c.Peer, Pod: c.PodName(), Container: c.Spec.Name,
				})
			}
			all = append(all, listed)
		}
	}
	slices.SortFunc(all, func(a, b service) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// project holds the objects from which the containers of a Compose project are derived.
type project struct {
	name      string
	workloads []metav1.Object
	sets      []*appsv1.ReplicaSet
	pods      []*corev1.Pod
}

// readProject reads this peer's copy of the objects, so it needs no quorum.
func readProject(ctx context.Context, api kubernetes.Interface, namespace string) (p project, _ error) {
	own := metav1.ListOptions{ResourceVersion: "0", LabelSelector: compose.ProjectLabel + "=" + namespace}
	var (
		record      *corev1.ConfigMap
		deployments *appsv1.DeploymentList
		daemonSets  *appsv1.DaemonSetList
		jobs        *batchv1.JobList
		sets        *appsv1.ReplicaSetList
		pods        *corev1.PodList
	)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() (err error) {
		record, err = api.CoreV1().ConfigMaps(namespace).Get(ctx, compose.RecordName, metav1.GetOptions{ResourceVersion: "0"})
		if apierrors.IsNotFound(err) {
			record, err = &corev1.ConfigMap{}, nil
		}
		return err
	})
	group.Go(func() (err error) { deployments, err = api.AppsV1().Deployments(namespace).List(ctx, own); return err })
	group.Go(func() (err error) { daemonSets, err = api.AppsV1().DaemonSets(namespace).List(ctx, own); return err })
	group.Go(func() (err error) { jobs, err = api.BatchV1().Jobs(namespace).List(ctx, own); return err })
	group.Go(func() (err error) { sets, err = api.AppsV1().ReplicaSets(namespace).List(ctx, own); return err })
	group.Go(func() (err error) { pods, err = api.CoreV1().Pods(namespace).List(ctx, own); return err })
	if err := group.Wait(); err != nil {
		return p, err
	}
	return project{
		name: compose.RecordedName(namespace, record.Data), sets: pointers.To(sets.Items), pods: pointers.To(pods.Items),
		workloads: slices.Concat(objects(deployments.Items), objects(daemonSets.Items), objects(jobs.Items)),
	}, nil
}

func objects[T any, P interface {
	*T
	metav1.Object
}](items []T) (all []metav1.Object) {
	for i := range items {
		all = append(all, P(&items[i]))
	}
	return all
}
