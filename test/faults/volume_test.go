package faults

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/volume"
)

// ledger is a StatefulSet of one pod that writes lines "NUMBER SECONDS" to a replicated volume, and each
// that is on the disk to a directory that all machines have: what it has acknowledged.
const ledger = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: ledger, namespace: hello}
spec:
  serviceName: ledger
  replicas: 1
  selector: {matchLabels: {app: ledger}}
  template:
    metadata: {labels: {app: ledger}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: ledger
        image: localhost/busybox:1
        imagePullPolicy: Never
        command:
        - sh
        - -c
        - |
          n=$(tail -n 1 /data/lines 2>/dev/null | cut -d' ' -f1)
          while :; do
            n=$((${n:-0} + 1)); line="$n $(date +%%s)"
            echo "$line" >>/data/lines && sync /data/lines && echo "$line" >>/acknowledged/$(UID)
            sleep 0.05
          done
        env: [{name: UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}]
        volumeMounts: [{name: data, mountPath: /data}, {name: acknowledged, mountPath: /acknowledged}]
      volumes: [{name: acknowledged, hostPath: {path: %s}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Mi}}}
`

// The data of a pod is on another machine when its own is cut off, up to the age that its copy had, and
// all of it after a move that was asked for.
func TestVolumeFollowsItsPod(t *testing.T) {
	labtest.Soak(t) // TestDatabaseSurvivesItsMachine
	shared.Begin(t)
	dir := t.TempDir()
	manifest, acknowledged := filepath.Join(dir, "ledger.yaml"), filepath.Join(dir, "acknowledged")
	if err := os.Mkdir(acknowledged, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(manifest, fmt.Appendf(nil, ledger, acknowledged), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := shared.Run(t.Context(), "h1", "rookery", "image", "load", filepath.Join(shared.Bin, "busybox.tar")); err != nil {
		t.Fatal(err)
	}
	shared.Sh(t, "h1", "rookery apply -f "+manifest)
	leader := shared.Leader(t)
	// at is where the pod is Ready, and who it is.
	at := func(host string) (node, uid string, err error) {
		pod, err := shared.On(t, host).CoreV1().Pods("hello").Get(t.Context(), "ledger-0", metav1.GetOptions{})
		if err != nil {
			return "", "", err
		}
		if pod.DeletionTimestamp != nil {
			return "", "", fmt.Errorf("it is being deleted from %s", pod.Spec.NodeName)
		}
		return pod.Spec.NodeName, string(pod.UID), labtest.Ready(pod)
	}
	var home, uid string
	eventually(t, patience, func() (err error) { home, uid, err = at("h1"); return err })
	if home == leader { // the leader is lost in other tests; here the time is to be that of a volume
		shared.Sh(t, "h1", "rookery drain "+home+" --ignore-daemonsets --delete-emptydir-data --force")
		shared.Sh(t, "h1", "rookery uncordon "+home)
		eventually(t, patience, func() (err error) { home, uid, err = at("h1"); return err })
	}
	// lines are those of the volume that the pod has now.
	lines := func() []string {
		defer labtest.NoRetry(t)
		out := shared.Sh(t, leader, "rookery -n hello exec ledger-0 -- cat /data/lines")
		return strings.Split(strings.TrimSpace(out), "\n")
	}
	told := func(uid string) []string {
		text, err := os.ReadFile(filepath.Join(acknowledged, uid))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Split(strings.TrimSpace(string(text)), "\n")
	}
	// whole fails if one of the acknowledged lines until then is missing.
	whole := func(told, have []string, until time.Time) (missing int) {
		t.Helper()
		there := map[string]bool{}
		for _, line := range have {
			there[line] = true
		}
		for _, line := range told {
			_, seconds, _ := strings.Cut(line, " ")
			when, err := strconv.ParseInt(seconds, 10, 64)
			if err != nil {
				t.Fatalf("%q: %v", line, err)
			}
			if there[line] {
				continue
			}
			if missing++; time.Unix(when, 0).Before(until.Truncate(time.Second)) {
				labtest.Lost(t, "line %q was acknowledged, and is not in the copy of %s", line, until)
				return missing
			}
		}
		return missing
	}
	home2, before := home, uid
	ready := time.Now()
	copied(t, leader, ready.Add(2*time.Second)) // with some of what was acknowledged
	time.Sleep(3 * time.Second)                 // there is something to lose

	if err := shared.Cut(t.Context(), home); err != nil {
		t.Fatal(err)
	}
	took := eventually(t, patience, func() (err error) {
		home, uid, err = at(leader)
		if err == nil && home == home2 {
			err = fmt.Errorf("it is on %s still", home)
		}
		return err
	})
	pvs, err := shared.On(t, leader).CoreV1().PersistentVolumes().List(t.Context(), metav1.ListOptions{})
	if err != nil || len(pvs.Items) != 1 {
		t.Fatal(len(pvs.Items), err)
	}
	from, err := volume.ParseSnapshot(pvs.Items[0].Annotations[volume.FromAnnotation])
	if err != nil {
		t.Fatal(err)
	}
	missing := whole(told(before), lines(), from.Taken)
	if missing == len(told(before)) {
		labtest.Lost(t, "the copy has nothing of what was acknowledged")
	}
	t.Logf("the pod and its volume are Ready elsewhere %.1f s after the cut, without the last %d of %d lines", took.Seconds(), missing, len(told(before)))
	if err := shared.Heal(t.Context(), home2); err != nil {
		t.Fatal(err)
	}
	shared.AllReady(t, patience)

	began := time.Now()
	shared.Sh(t, leader, "rookery drain "+home+" --ignore-daemonsets --delete-emptydir-data --force")
	last := uid
	eventually(t, patience, func() (err error) {
		home, uid, err = at(leader)
		if err == nil && uid == last {
			err = fmt.Errorf("it is on %s still", home)
		}
		return err
	})
	t.Logf("moved as planned within %.1f s", time.Since(began).Seconds())
	if missing := whole(told(last), lines(), time.Now()); missing > 0 {
		labtest.Lost(t, "a planned move lost %d lines", missing)
	}
	for _, h := range shared.Peers() {
		shared.Sh(t, leader, "rookery uncordon "+h.Name)
	}
	shared.Sh(t, leader, "rookery -n hello delete statefulset ledger")
	noVolumes(t, leader)
}

// copied waits until the only volume has a copy that is as new as that.
func copied(t *testing.T, host string, since time.Time) {
	t.Helper()
	eventually(t, time.Minute, func() error {
		out := shared.Sh(t, host, "rookery volumes --json")
		var all []struct{ Copies []struct{ At time.Time } }
		if err := json.Unmarshal([]byte(out), &all); err != nil {
			return err
		}
		if len(all) != 1 || len(all[0].Copies) != 1 || all[0].Copies[0].At.Before(since) {
			return fmt.Errorf("there is no such copy: %s", out)
		}
		return nil
	})
}

// noVolumes deletes all claims, and waits until their volumes are gone.
func noVolumes(t *testing.T, host string) {
	t.Helper()
	shared.Sh(t, host, "rookery -n hello delete pvc --all")
	eventually(t, patience, func() error {
		list, err := shared.On(t, host).CoreV1().PersistentVolumes().List(t.Context(), metav1.ListOptions{})
		if err == nil && len(list.Items) > 0 {
			err = fmt.Errorf("%s is left: %v", list.Items[0].Name, list.Items[0].Finalizers)
		}
		return err
	})
}
