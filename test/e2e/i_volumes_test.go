package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// writer is a pod that writes the time in hundredths of a second, line by line, where it is told to run.
const writer = `apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: plain}
spec: {storageClassName: replicated, accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: writer, namespace: plain}
spec:
  nodeSelector: {kubernetes.io/hostname: %s}
  terminationGracePeriodSeconds: 1
  containers:
  - name: writer
    image: localhost/busybox:1
    imagePullPolicy: Never
    command: [sh, -c, "while :; do cut -d' ' -f1 /proc/uptime >>/data/lines; sync /data/lines; sleep 0.02; done"]
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
`

// On a machine without btrfs, pods with replicated volumes stand still for a moment while these are copied, and the
// volumes move to machines with btrfs and back.
func TestReplicatedVolumesWithoutBtrfs(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes a minute, and the store itself is tested without a lab")
	}
	t.Parallel()
	const without, with = "h3", "h2"
	replicated := filepath.Join(shared.HostDir(without), "rookery", "volumes", "replicated")
	if err := os.MkdirAll(filepath.Join(replicated, "plain"), 0o700); err != nil { // as the first volume makes it there
		t.Fatal(err)
	}
	shared.Sh(t, "h1", "rookery create namespace plain")
	manifest := filepath.Join(t.TempDir(), "writer.yaml")
	runOn := func(host string) {
		t.Helper()
		if err := os.WriteFile(manifest, fmt.Appendf(nil, writer, host), 0o644); err != nil {
			t.Fatal(err)
		}
		shared.Sh(t, "h1", "rookery -n plain delete pod writer --ignore-not-found")
		shared.Sh(t, "h1", "rookery apply -f "+manifest)
		shared.Sh(t, "h1", "rookery -n plain wait --for=condition=Ready pod/writer --timeout=2m")
	}
	lines := func() []string {
		t.Helper()
		defer labtest.NoRetry(t)
		return strings.Fields(shared.Sh(t, "h1", "rookery -n plain exec writer -- cat /data/lines"))
	}
	runOn(without)
	eventually(t, patience, func() error {
		var all []struct {
			Claim  string
			Copies []struct{ At time.Time }
		}
		out := shared.Sh(t, "h1", "rookery volumes --json")
		if err := json.Unmarshal([]byte(out), &all); err != nil {
			return err
		}
		for _, v := range all {
			if v.Claim == "plain/data" && len(v.Copies) == 1 && !v.Copies[0].At.IsZero() {
				return nil
			}
		}
		return fmt.Errorf("there is no copy: %s", out)
	})
	before := lines()
	longest, last := 0.0, 0.0
	for _, line := range before {
		now, err := strconv.ParseFloat(line, 64)
		if err != nil {
			t.Fatal(err)
		}
		if last > 0 {
			longest = max(longest, now-last)
		}
		last = now
	}
	t.Logf("the pod stood still for %.2f s at most", longest)
	if _, err := os.Stat(filepath.Join(replicated, "..", "frozen")); err == nil {
		eventually(t, patience, func() error {
			if _, err := os.Stat(filepath.Join(replicated, "..", "frozen")); err == nil {
				return fmt.Errorf("the pod stands still")
			}
			return nil
		})
	}
	for _, host := range []string{with, without} {
		runOn(host)
		after := lines()
		if len(after) <= len(before) || strings.Join(after[:len(before)], " ") != strings.Join(before, " ") {
			labtest.Lost(t, "the volume moved to %s, and of %d lines %d are there", host, len(before), len(after))
		}
		before = after
	}
	shared.Sh(t, "h1", "rookery delete namespace plain")
}
