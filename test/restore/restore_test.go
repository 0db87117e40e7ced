// Package restore executes restores from a backup, on the real binary with real Podman: a site goes on on new machines, and
// a deleted namespace comes back into the cluster that it was in.
package restore

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// patience is for what takes seconds, on a machine that has no time.
const patience = 3 * time.Minute

// site has a replicated volume for each pod of a StatefulSet, and a local one. Each pod fills its own once.
const site = `apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  serviceName: db
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: db
        image: localhost/busybox:1
        imagePullPolicy: Never
        command: [sh, -c, "[ -e /data/done ] || { head -c 60000000 /dev/urandom >/data/noise; chown 77:88 /data/noise; sync; touch /data/done; }; while :; do sleep 1; done"]
        readinessProbe: {exec: {command: [ls, /data/done]}}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 200Mi}}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: cache, namespace: shop}
spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 50Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: web
    image: localhost/busybox:1
    imagePullPolicy: Never
    command: [sh, -c, "[ -e /data/noise ] || head -c 1000000 /dev/urandom >/data/noise; while :; do sleep 1; done"]
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: cache}}]
`

// partOf is a copy of a file that ends in the midst of it.
func partOf(t *testing.T, path string) string {
	t.Helper()
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	part := filepath.Join(t.TempDir(), "part")
	if err := os.WriteFile(part, whole[:len(whole)/2], 0o600); err != nil {
		t.Fatal(err)
	}
	return part
}

// crashWhileFilling begins a restore on h1, and has that machine crash and boot in the midst of a volume.
func crashWhileFilling(t *testing.T, l *lab.Lab, argv []string) {
	t.Helper()
	cmd, err := l.Command(t.Context(), "h1", argv...)
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan() && !strings.Contains(lines.Text(), "data-db-0"); {
		t.Log(lines.Text())
	}
	time.Sleep(300 * time.Millisecond)
	if err := l.Crash(t.Context(), "h1"); err != nil {
		t.Fatal(err)
	}
	t.Log("the command that was cut off:", cmd.Wait())
	if err := l.Start(t.Context(), "h1"); err != nil {
		t.Fatal(err)
	}
}

// sums are the checksums of what the pods have in their volumes, as soon as all are ready.
func sums(t *testing.T, l *lab.Lab) map[string]string {
	t.Helper()
	defer labtest.NoRetry(t)
	all := map[string]string{}
	for _, pod := range []string{"db-0", "db-1", "web"} {
		labtest.Eventually(t, patience, func() error {
			_, err := l.Run(t.Context(), "h1", "rookery", "-n", "shop", "wait", "--for=condition=Ready", "pod/"+pod, "--timeout=20s")
			if err == nil {
				all[pod], err = l.Run(t.Context(), "h1", "rookery", "-n", "shop", "exec", pod, "--", "sh", "-c", "md5sum </data/noise; ls -ln /data/noise")
			}
			return err
		})
	}
	return all
}
