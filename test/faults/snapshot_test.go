package faults

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// diary is a pod that has a claim, which may begin with something.
const diary = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %[1]s, namespace: hello}
spec:
  storageClassName: replicated
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 20Mi}}
  %[2]s
---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: hello}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: main
    image: localhost/busybox:1
    imagePullPolicy: Never
    command: [sleep, "1000000"]
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: %[1]s}}]
`

// A snapshot has what was there when it was taken, also when its volume and the peer that took it are gone. New claims begin
// with it and with each other.
func TestSnapshots(t *testing.T) {
	shared.Begin(t)
	if _, err := shared.Run(t.Context(), "h1", "rookery", "image", "load", filepath.Join(shared.Bin, "busybox.tar")); err != nil {
		t.Fatal(err)
	}
	leader := shared.Leader(t)
	manifest := filepath.Join(t.TempDir(), "manifest.yaml")
	apply := func(text string) {
		t.Helper()
		if err := os.WriteFile(manifest, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		shared.Sh(t, leader, "rookery apply -f "+manifest)
	}
	do := func(pod, command string) string {
		t.Helper()
		defer labtest.NoRetry(t)
		return strings.TrimSpace(shared.Must(t, leader, "rookery", "-n", "hello", "exec", pod, "--", "sh", "-c", command))
	}
	begin := func(name, source string) {
		t.Helper()
		apply(fmt.Sprintf(diary, name, source))
		began := time.Now()
		shared.Sh(t, leader, "rookery -n hello wait --for=condition=Ready --timeout=60s pod/"+name)
		t.Logf("%s is Ready after %.1f s", name, time.Since(began).Seconds())
	}
	begin("diary", "")
	do("diary", "echo monday >/data/day && sync /data/day")
	apply(`{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshot, metadata: {name: monday, namespace: hello}, spec: {source: {persistentVolumeClaimName: diary}}}`)
	began := time.Now()
	shared.Sh(t, leader, "rookery -n hello wait --for=jsonpath={.status.readyToUse}=true --timeout=60s volumesnapshot/monday")
	t.Logf("the snapshot is ready after %.1f s", time.Since(began).Seconds())
	do("diary", "echo tuesday >/data/day && sync /data/day")
	begin("clone", "dataSource: {kind: PersistentVolumeClaim, name: diary}")
	if day := do("clone", "cat /data/day"); day != "tuesday" {
		labtest.Lost(t, "the clone begins with %q", day)
	}
	home := ""
	eventually(t, time.Minute, func() error {
		out := shared.Sh(t, leader, "rookery get volumesnapshotcontents -o json")
		var all struct {
			Items []struct {
				Metadata struct {
					Name        string
					Annotations map[string]string
				}
			}
		}
		if err := json.Unmarshal([]byte(out), &all); err != nil {
			return err
		}
		if len(all.Items) != 1 {
			return fmt.Errorf("there are %d", len(all.Items))
		}
		content := all.Items[0].Metadata
		home = content.Annotations["rookery.io/volume-home"]
		copy := content.Annotations["rookery.io/volume-copies"]
		if copy == "" {
			return errors.New("no peer is to have a copy")
		}
		if out, err := shared.Run(t.Context(), copy, "ls", "--ignore=staging-*", filepath.Join(shared.HostDir(copy), "rookery/volumes/replicated/pool", content.Name)); err != nil || strings.TrimSpace(out) != content.Annotations["rookery.io/volume-from"] {
			return fmt.Errorf("%s has no copy: %q, %v", copy, out, err)
		}
		return nil
	})
	shared.Sh(t, leader, "rookery -n hello delete pod diary clone")
	shared.Sh(t, leader, "rookery -n hello delete pvc diary clone")

	defer func() { // when all peers are back
		shared.Sh(t, leader, "rookery -n hello delete pod/restored volumesnapshot/monday --wait=false")
		noVolumes(t, leader)
	}()
	if home != leader {
		if err := shared.Cut(t.Context(), home); err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := shared.Heal(t.Context(), home); err != nil {
				t.Error(err)
			}
		}()
		// Before that a pod may still go there, and one without a Deployment is not made again.
		labtest.Shows(t, shared.Lab, time.Minute, leader, "rookery get node "+home, "NotReady")
	}
	begin("restored", "dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: monday}")
	if day := do("restored", "cat /data/day"); day != "monday" {
		labtest.Lost(t, "the snapshot of monday has %q", day)
	}
}
