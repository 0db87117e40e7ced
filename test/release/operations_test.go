package release

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// lingering logs its start and its end in its volume. After SIGTERM it says so in /gate, and runs until that has the
// file "open": so the test decides how long an operation is under way.
const lingering = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: %[1]s}
spec:
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s}}
    spec:
      terminationGracePeriodSeconds: 900
      containers:
      - name: app
        image: localhost/busybox:1
        command:
        - sh
        - -c
        - |
          trap 'touch /gate/%[1]s' TERM
          echo start >>/data/log; sync /data/log
          sleep 1d & wait
          until [ -e /gate/open ]; do sleep 1; done
          echo end >>/data/log; sync /data/log
        volumeMounts: [{name: data, mountPath: /data}, {name: gate, mountPath: /gate}]
      volumes: [{name: gate, hostPath: {path: %[2]q}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Mi}}}`

const snapshotToRestore = `
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata: {name: early}
spec: {source: {persistentVolumeClaimName: data-restore-0}}`

// kinds are those of the operations, and the names of their workloads.
var kinds = []string{"restore", "move", "drain"}

// operations are a restore, a move and a drain that the earlier leader begins and its successor finishes. No volume
// is on that leader: a move is called off when one of its peers stops, and that version kills pods at a slow restart.
// Only commands are used, so the test holds whatever carries them out.
type operations struct {
	c                *labtest.Cluster
	leader, from, to string
	gate             string
	before           map[string]string // each workload's log when they began
	begun            []listedOperation
}

// listedOperation is an item of `rookery operations -o json`.
type listedOperation struct{ ID, Kind, Ended string }

func prepareOperations(t *testing.T, c *labtest.Cluster, leader, from, to string) *operations {
	o := &operations{c: c, leader: leader, from: from, to: to, gate: t.TempDir()}
	o.deploy(t, to, "restore")
	o.deploy(t, from, "move", "drain")
	for _, name := range kinds {
		labtest.Shows(t, c.Lab, patience, leader, "rookery exec "+name+"-0 -- cat /data/log", "start")
	}
	c.Apply(t, leader, snapshotToRestore)
	o.rookery(t, "wait --for=jsonpath={.status.readyToUse}=true --timeout=120s volumesnapshot/early")
	return o
}

func (o *operations) rookery(t *testing.T, line string) string {
	t.Helper()
	return strings.TrimSpace(o.c.Sh(t, o.leader, "rookery "+line))
}

// deploy places workloads on a peer without binding them to it.
func (o *operations) deploy(t *testing.T, peer string, names ...string) {
	others := " --selector kubernetes.io/hostname!=" + peer
	o.rookery(t, "cordon"+others)
	for _, name := range names {
		o.c.Apply(t, o.leader, fmt.Sprintf(lingering, name, o.gate))
		labtest.Shows(t, o.c.Lab, patience, o.leader, "rookery get pod "+name+"-0 -o jsonpath={.spec.nodeName}", peer)
	}
	o.rookery(t, "uncordon"+others)
}

// begin returns when each operation waits for its pod to end, and no command is left that could finish it.
func (o *operations) begin(t *testing.T) {
	o.before = map[string]string{}
	for _, name := range kinds {
		o.before[name] = strings.Join(strings.Fields(o.rookery(t, "exec "+name+"-0 -- cat /data/log")), " ")
	}
	o.rookery(t, "volumes restore data-restore-0 --from snapshot/early --yes --detach")
	o.rookery(t, "volumes move data-move-0 "+o.to+" --detach")
	o.c.Must(t, o.leader, "timeout", "150", "sh", "-ec", `rookery drain "$1" --pod-selector app=drain &
cd "$0"; until [ -e restore ] && [ -e move ] && [ -e drain ]; do sleep 0.2; done; kill -9 $!`, o.gate, o.from)
	o.begun = o.underWay(t)
	if leader := o.c.Leader(t); leader != o.leader {
		t.Fatalf("%s has taken over from %s before its update", leader, o.leader)
	}
}

// underWay wants an unfinished operation of each kind, and returns these.
func (o *operations) underWay(t *testing.T) (found []listedOperation) {
	t.Helper()
	var all []listedOperation
	if err := o.c.JSON(t.Context(), &all, o.leader, "rookery", "operations", "-o", "json"); err != nil {
		t.Fatal(err)
	}
	for _, kind := range kinds {
		i := slices.IndexFunc(all, func(op listedOperation) bool { return op.Kind == kind && op.Ended == "" })
		if i < 0 {
			t.Fatalf("no %s is under way:\n%s", kind, o.rookery(t, "operations -o yaml"))
		}
		found = append(found, all[i])
	}
	return found
}

// finish lets the pods end, and wants the same operations to succeed.
func (o *operations) finish(t *testing.T) {
	if now := o.underWay(t); !slices.Equal(now, o.begun) {
		t.Fatalf("the operations were %v, and are %v", o.begun, now)
	}
	if err := os.WriteFile(filepath.Join(o.gate, "open"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, op := range o.begun {
		t.Log(o.rookery(t, "operations wait "+op.ID))
	}
	o.checkData(t)
	if peer := o.rookery(t, "get pod move-0 -o jsonpath={.spec.nodeName}"); peer != o.to {
		t.Errorf("after a move to %s the pod is on %s", o.to, peer)
	}
	if peer := o.rookery(t, "get pod drain-0 -o jsonpath={.spec.nodeName}"); peer == o.from {
		t.Errorf("the pod has stayed on the drained %s", peer)
	}
	o.rookery(t, "uncordon "+o.from)
}

// checkData wants each pod's last write in its volume; after the restore, only in what was kept.
func (o *operations) checkData(t *testing.T) {
	defer labtest.NoRetry(t)
	o.logs(t, "move", o.before["move"]+" end start")
	o.logs(t, "drain", o.before["drain"]+" end start")
	o.logs(t, "restore", "start start")
	var kept []labtest.Kept
	labtest.Eventually(t, patience, func() (err error) {
		if kept, err = o.c.Kept(t.Context(), o.leader, "default"); err == nil && len(kept) != 1 {
			err = fmt.Errorf("kept is %+v, want only what the restore has replaced", kept)
		}
		return err
	})
	o.rookery(t, "volumes restore "+kept[0].ID+" --yes")
	o.logs(t, "restore", o.before["restore"]+" end start")
}

// logs waits until a workload's log has just these words.
func (o *operations) logs(t *testing.T, name, want string) {
	t.Helper()
	labtest.Eventually(t, patience, func() error {
		out, err := o.c.Run(t.Context(), o.leader, "rookery", "exec", name+"-0", "--", "cat", "/data/log")
		if got := strings.Join(strings.Fields(out), " "); err == nil && got != want {
			err = fmt.Errorf("after the %s the volume has %q, want %q", name, got, want)
		}
		return err
	})
}
