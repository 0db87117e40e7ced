package delivery

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// counter is a pod that keeps writing one more than another has written. So at any moment the two differ by one at
// most. It notes what it finds when it starts.
const counter = `
{apiVersion: v1, kind: Namespace, metadata: {name: %[1]s}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: alice, namespace: %[1]s}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}]
---
{apiVersion: v1, kind: Service, metadata: {name: count, namespace: %[1]s}, spec: {selector: {app: count}, ports: [{port: 80}]}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: count, namespace: %[1]s}
spec:
  selector: {matchLabels: {app: count}}
  template:
    metadata: {labels: {app: count}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%[3]s]}]}]
      containers:
      - name: main
        image: localhost/busybox:1
        imagePullPolicy: Never
        workingDir: /data
        command:
        - sh
        - -c
        - |
          [ -s n ] || echo 0 >n
          cp n /found; httpd -h /data
          while usleep 5000; do
            n=$(timeout 1 wget -qO- http://count.%[2]s/n) && [ "$n" ] && expr $n + 1 >next && mv next n
          done
        volumeMounts: [{name: data, mountPath: /data}, {name: log, mountPath: /log}]
  volumeClaimTemplates:
  - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 50Mi}}}}
  - {metadata: {name: log}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 50Mi}}}}
`

// counters are two of them in two namespaces, on different peers. The second one is on h3.
type counters struct {
	t          *testing.T
	namespaces []string
	client     *checkpoint.Client // with the role edit
	refs       []checkpoint.Ref
}

// checkpointedCounters starts them, takes a Checkpoint while they count, and then ruins their data.
func checkpointedCounters(t *testing.T, name string) *counters {
	c := &counters{t: t, namespaces: []string{name + "-a", name + "-b"}}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), labtest.Patience)
		defer cancel()
		if t.Failed() {
			t.Log(cluster.Run(ctx, "h3", "rookery", "get", "-A", "checkpoints,volumesnapshots,pods,events", "-o", "wide"))
		}
		argv := append([]string{"rookery", "delete", "--wait=false", "namespace"}, c.namespaces...)
		if _, err := cluster.Run(ctx, "h3", argv...); err != nil {
			t.Error(err)
		}
	})
	cluster.Apply(t, "h3", fmt.Sprintf(counter, c.namespaces[0], c.namespaces[1], "h1, h2")+"---"+
		fmt.Sprintf(counter, c.namespaces[1], c.namespaces[0], "h3"))
	config, err := cluster.ConfigOn("h3")
	c.must(err)
	config.Impersonate.UserName = "alice"
	c.client, err = checkpoint.NewClient(config)
	c.must(err)
	var workloads []checkpoint.Workload
	for _, namespace := range c.namespaces {
		c.sh(namespace, "[ $(cat n) -gt 5 ]")
		workloads = append(workloads, checkpoint.Workload{Namespace: namespace, Kind: "StatefulSet", Name: "count"})
	}

	c.refs, err = c.client.Arm(t.Context(), func(*checkpoint.Checkpoint) {}, "v2", "a test", workloads)
	c.must(err)
	c.must(c.client.Change(t.Context(), c.refs[0], func(cp *checkpoint.Checkpoint) bool { cp.Spec.Take = true; return true }))
	c.await(checkpoint.Taken)
	c.must(c.client.Close(t.Context(), c.refs))
	for _, namespace := range c.namespaces {
		c.sh(namespace, "touch /data/ruined /log/ruined")
	}
	return c
}

func (c *counters) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// sh runs a script in a namespace's pod until it succeeds.
func (c *counters) sh(namespace, script string) (out string) {
	c.t.Helper()
	labtest.Eventually(c.t, 2*labtest.Patience, func() (err error) {
		out, err = cluster.Run(c.t.Context(), "h3", "rookery", "-n", namespace, "exec", "count-0", "--", "sh", "-ec", script)
		return err
	})
	return strings.TrimSpace(out)
}

func (c *counters) await(phase checkpoint.Phase) {
	c.t.Helper()
	for _, ref := range c.refs {
		labtest.Eventually(c.t, 2*labtest.Patience, func() error {
			cp, err := c.client.Get(c.t.Context(), ref)
			if err == nil && cp.Status.Phase != phase {
				err = fmt.Errorf("Checkpoint %s is not %s: %+v, %+v", ref, phase, cp.Status, cp.Status.Restore)
			}
			return err
		})
	}
}

// release checks that no pod runs until then, and that both find whole data of one moment afterwards.
func (c *counters) release() {
	c.t.Helper()
	defer labtest.NoRetry(c.t)
	for _, namespace := range c.namespaces {
		labtest.Eventually(c.t, labtest.Patience, func() error {
			pod, err := cluster.On(c.t, "h3").CoreV1().Pods(namespace).Get(c.t.Context(), "count-0", metav1.GetOptions{})
			if err == nil && !checkpoint.Gated(pod) {
				c.t.Fatalf("the pod of %s is not held", namespace)
			}
			return err
		})
	}
	c.must(c.client.Release(c.t.Context(), c.refs))
	var found []int
	for _, namespace := range c.namespaces {
		out := c.sh(namespace, "cat /found; find /data /log -name ruined")
		n, err := strconv.Atoi(out)
		if found = append(found, n); err != nil || n <= 5 {
			labtest.Lost(c.t, "the pod of %s finds %q", namespace, out)
		}
	}
	if slices.Max(found)-slices.Min(found) > 1 {
		labtest.Lost(c.t, "the counters are %v, which they never were at one moment", found)
	}
}

func TestCheckpointAcrossPeers(t *testing.T) {
	t.Parallel()
	c := checkpointedCounters(t, "moment")
	ids, err := c.client.Restore(t.Context(), c.refs, "")
	c.must(err)
	c.release()

	for _, namespace := range c.namespaces {
		kept, err := cluster.Kept(t.Context(), "h3", namespace)
		if err != nil || len(kept) != 2 || kept[0].ID != kept[1].ID || !slices.Contains(ids, kept[0].ID) {
			labtest.Lost(t, "what %s had is not kept as one of %v, but as %+v: %v", namespace, ids, kept, err)
		}
		cluster.Must(t, "h3", "rookery", "-n", namespace, "delete", "checkpoint", "v2")
	}
	if testing.Short() {
		return // the garbage collector may take half a minute to learn of a kind
	}
	labtest.Eventually(t, 2*labtest.Patience, func() error {
		out, err := cluster.Run(t.Context(), "h3", "rookery", "get", "volumesnapshotcontents")
		if strings.Contains(out, "moment-") {
			return fmt.Errorf("snapshots outlast their Checkpoints:\n%s", out)
		}
		return err
	})
}

// The peer that has taken the snapshots dies, and the leader is killed during the restore.
func TestCheckpointOutlivesPeers(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for a failover and an election")
	}
	c := checkpointedCounters(t, "outlives")
	labtest.Eventually(t, 2*labtest.Patience, func() error {
		status, err := cluster.Status(t.Context(), "h3")
		volumes, unread := cluster.Volumes(t.Context(), "h3", c.namespaces[0])
		if err != nil || unread != nil || len(volumes) != 2 {
			return fmt.Errorf("volumes %v: %v, %v", volumes, err, unread)
		}
		if troubles := strings.Join(status.Troubles(), "\n"); strings.Contains(troubles, "outlives") {
			return fmt.Errorf("the copies are not made yet: %s", troubles)
		}
		return volumes[0].Copied(c.takenAt())
	})
	home := cluster.Must(t, "h3", "rookery", "-n", c.namespaces[0], "get", "pod", "count-0", "-o", "jsonpath={.spec.nodeName}")
	c.must(cluster.Crash(t.Context(), home))
	c.sh(c.namespaces[0], "touch /data/ruined") // on another peer
	c.must(cluster.Start(t.Context(), home))
	cluster.Agree(t)

	_, err := c.client.RequestRestore(t.Context(), c.refs, "")
	c.must(err)
	leader := cluster.Leader(t)
	c.must(cluster.Kill(t.Context(), leader))
	c.must(cluster.Start(t.Context(), leader))
	cluster.Agree(t)
	labtest.Eventually(t, 2*labtest.Patience, func() error {
		_, err := c.client.Restore(t.Context(), c.refs, "")
		return err
	})
	c.release()
}

// takenAt is a time after the snapshots.
func (c *counters) takenAt() time.Time {
	cp, err := c.client.Get(c.t.Context(), c.refs[0])
	c.must(err)
	return cp.Status.TakenAt.Add(time.Second)
}
