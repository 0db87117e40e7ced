package loss

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/volume"
)

// Namespace has the workloads.
const Namespace = "loss"

// The workloads, of one pod each: a Deployment, a StatefulSet, and a StatefulSet with a replicated volume.
const (
	Deployment  = "deployment"
	StatefulSet = "statefulset"
	Volume      = "volume"
)

// Workloads are all of them.
func Workloads() []string { return []string{Deployment, StatefulSet, Volume} }

// workload takes its kind, name, image, more of its container and more of its spec. A pod that is told to end
// writes its UID to /data/ended.
const workload = `
---
apiVersion: apps/v1
kind: %[1]s
metadata: {name: %[2]s, namespace: loss}
spec:
  selector: {matchLabels: {app: %[2]s}}
  template:
    metadata: {labels: {app: %[2]s}}
    spec:
      containers:
      - name: c
        image: %[3]s
        command: [sh, -c, "mkdir -p /data; trap 'echo $POD >/data/ended; exit 0' TERM; while :; do sleep 100000 & wait; done"]
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}]
        %[4]s
  %[5]s`

const (
	mount = "volumeMounts: [{name: data, mountPath: /data}]"
	claim = "volumeClaimTemplates: [{metadata: {name: data}, spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], " +
		"resources: {requests: {storage: 20Mi}}}}]"
)

// patience is for machines that are slow or busy.
const patience = 3 * time.Minute

// Site is a lab of three peers with the workloads.
type Site struct {
	lab *lab.Lab
	api map[string]kubernetes.Interface // by host
}

// Deploy starts the workloads with an image that has a shell, and waits until they are Ready.
func Deploy(ctx context.Context, l *lab.Lab, image string) (s *Site, err error) {
	s = &Site{lab: l, api: map[string]kubernetes.Interface{}}
	for _, h := range l.Peers() {
		if s.api[h.Name], err = l.APIOn(h.Name); err != nil {
			return nil, err
		}
	}
	manifest := "{apiVersion: v1, kind: Namespace, metadata: {name: loss}}" + fmt.Sprintf(workload, "Deployment", Deployment, image, "", "") +
		fmt.Sprintf(workload, "StatefulSet", StatefulSet, image, "", "") + fmt.Sprintf(workload, "StatefulSet", Volume, image, mount, claim)
	path := filepath.Join(l.Dir, "loss.yaml")
	if err := os.WriteFile(path, []byte("# a stream of YAML\n"+manifest), 0o600); err != nil {
		return nil, err
	}
	if _, err := l.Run(ctx, "h1", "rookery", "apply", "-f", path); err != nil {
		return nil, err
	}
	return s, until(ctx, func() error { _, err := s.steady(ctx, "h1"); return err })
}

// Remove deletes the workloads and their volume.
func (s *Site) Remove(ctx context.Context) error {
	_, err := s.lab.Run(ctx, "h1", "rookery", "delete", "namespace", Namespace)
	return err
}

// Pods lists the workloads' pods as a host sees them.
func (s *Site) Pods(ctx context.Context, host string) ([]v1.Pod, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // a request of before an election may wait for long
	defer cancel()
	list, err := s.api[host].CoreV1().Pods(Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	return list.Items, nil
}

// Serves tells whether a pod is Ready, and is not being deleted.
func Serves(pod v1.Pod) bool {
	ready := func(c v1.PodCondition) bool { return c.Type == v1.PodReady && c.Status == v1.ConditionTrue }
	return pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.Conditions, ready)
}

// steady returns the pod of each workload, if all Nodes are Ready, each pod serves, and there is no other.
func (s *Site) steady(ctx context.Context, host string) (map[string]v1.Pod, error) {
	nodes, err := s.api[host].CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for _, node := range nodes.Items {
		if slices.ContainsFunc(node.Spec.Taints, func(t v1.Taint) bool { return t.Key != v1.TaintNodeUnschedulable }) {
			return nil, fmt.Errorf("%s has the taints %v", node.Name, node.Spec.Taints)
		}
	}
	pods, err := s.Pods(ctx, host)
	all := map[string]v1.Pod{}
	for _, pod := range pods {
		if all[pod.Labels["app"]] = pod; !Serves(pod) {
			return nil, fmt.Errorf("pod %s on %q does not serve: %+v", pod.Name, pod.Spec.NodeName, pod.Status)
		}
	}
	if err == nil && (len(pods) != len(Workloads()) || len(all) != len(pods)) {
		err = fmt.Errorf("there are %d pods of %d workloads", len(pods), len(all))
	}
	return all, err
}

// Gather brings all pods to the leader or to a follower, and waits until the volume has a copy in sync. It returns that
// host, another one, and the pods by workload.
func (s *Site) Gather(ctx context.Context, leader bool) (victim, other string, pods map[string]v1.Pod, err error) {
	var status struct{ Leader string }
	if err := until(ctx, func() error {
		if pods, err = s.steady(ctx, "h1"); err != nil {
			return err
		}
		if err := s.lab.JSON(ctx, &status, "h1", "rookery", "status", "--json"); err != nil || status.Leader != "" {
			return err
		}
		return errors.New("there is no leader")
	}); err != nil {
		return "", "", nil, err
	}
	for _, h := range s.lab.Peers() {
		if (h.Name == status.Leader) == leader && (victim == "" || h.Name == pods[Volume].Spec.NodeName) {
			victim = h.Name
		}
	}
	others := slices.DeleteFunc(slices.Clone(s.lab.Peers()), func(h lab.Host) bool { return h.Name == victim })
	if err := s.cordon(ctx, others, true); err != nil {
		return "", "", nil, err
	}
	err = until(ctx, func() error { pods, err = s.move(ctx, victim); return err })
	if err := errors.Join(err, s.cordon(ctx, others, false)); err != nil {
		return "", "", nil, err
	}
	return victim, others[0].Name, pods, until(ctx, func() error { return s.copied(ctx, victim) })
}

// move deletes the pods that are not on a host, and returns all if there is none.
func (s *Site) move(ctx context.Context, to string) (map[string]v1.Pod, error) {
	pods, err := s.steady(ctx, to)
	for _, pod := range pods {
		if pod.Spec.NodeName != to {
			err = errors.Join(err, fmt.Errorf("%s is on %s", pod.Name, pod.Spec.NodeName),
				s.api[to].CoreV1().Pods(Namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{}))
		}
	}
	return pods, err
}

func (s *Site) cordon(ctx context.Context, hosts []lab.Host, is bool) (err error) {
	patch := fmt.Appendf(nil, `{"spec": {"unschedulable": %t}}`, is)
	for _, h := range hosts {
		_, failed := s.api["h1"].CoreV1().Nodes().Patch(ctx, h.Name, types.MergePatchType, patch, metav1.PatchOptions{})
		err = errors.Join(err, failed)
	}
	return err
}

// copied is nil if the volume would go on without its primary.
func (s *Site) copied(ctx context.Context, host string) error {
	pv, err := s.volume(ctx, host)
	if err != nil {
		return err
	}
	if r := volume.RecordOf(pv, nil); len(r.InSync) == 0 || r.Pinned {
		return errors.New("the volume has no copy in sync")
	}
	var all []struct { // earlier versions record nothing of it
		Claim  string
		Copies []struct{ At *time.Time }
	}
	if err := s.lab.JSON(ctx, &all, host, "rookery", "volumes", "--json"); err != nil {
		return err
	}
	for _, v := range all {
		if strings.HasPrefix(v.Claim, Namespace+"/") && len(v.Copies) > 0 && v.Copies[0].At != nil {
			return nil
		}
	}
	return errors.New("the volume is not copied yet")
}

func (s *Site) volume(ctx context.Context, host string) (*v1.PersistentVolume, error) {
	core := s.api[host].CoreV1()
	claim, err := core.PersistentVolumeClaims(Namespace).Get(ctx, "data-"+Volume+"-0", metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return core.PersistentVolumes().Get(ctx, claim.Spec.VolumeName, metav1.GetOptions{})
}

// until tries something until it works, and else returns why it has not.
func until(ctx context.Context, try func() error) error {
	return poll.Retry(ctx, patience, 150*time.Millisecond, try)
}
