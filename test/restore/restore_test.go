// Package restore executes restores from a backup, on the real binary with real Podman: a site goes on on new machines, and
// a deleted namespace comes back into the cluster that it was in.
package restore

import (
	"bufio"
	"fmt"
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

// TestSiteOnNewMachines saves a site, loses it, and restores it with its volumes on machines that have nothing. The first of them
// is killed while a volume is being filled.
func TestSiteOnNewMachines(t *testing.T) {
	saved, manifest := t.TempDir(), filepath.Join(t.TempDir(), "site.yaml")
	if err := os.WriteFile(manifest, []byte(site), 0o644); err != nil {
		t.Fatal(err)
	}
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var before map[string]string
	if !t.Run("the site is saved", func(t *testing.T) {
		l := labtest.Start(t, "lost", lab.Options{Peers: 3})
		labtest.Run(t, l, "h1", "rookery apply -f "+manifest)
		before = sums(t, l)
		labtest.Run(t, l, "h2", "rookery backup save "+saved+" --volumes --key-file "+key)
	}) {
		return
	}
	files, err := filepath.Glob(filepath.Join(saved, "rookery-*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("there is %q, %v", files, err)
	}
	l := labtest.Start(t, "new", lab.Options{Peers: 2, Blank: true})
	again := "rookery backup restore " + files[0] + " --key-file " + key
	if out := labtest.Run(t, l, "h1", again); !strings.Contains(out, "--volumes") {
		t.Errorf("it does not say how volumes get their files: %s", out)
	}
	if err := l.Form(t.Context(), nil, func(s string) { t.Log("lab:", s) }, true); err != nil {
		t.Fatal(err)
	}
	labtest.Run(t, l, "h1", "rookery -n shop delete pod web --ignore-not-found --force") // nothing would make it again
	labtest.Run(t, l, "h1", "rookery apply -f "+manifest)
	part := partOf(t, files[0])
	if out, err := l.Run(t.Context(), "h1", strings.Fields("rookery backup restore "+part+" --volumes --key-file "+key)...); err == nil {
		t.Errorf("a part of a backup was accepted: %s", out)
	}
	killWhileFilling(t, l, strings.Fields(again+" --volumes"))
	labtest.Eventually(t, patience, func() error {
		out, err := l.Run(t.Context(), "h1", strings.Fields(again+" --volumes")...)
		if err != nil {
			return fmt.Errorf("%s: %w", out, err)
		}
		return nil
	})
	for pod, sum := range sums(t, l) {
		if sum != before[pod] {
			labtest.Lost(t, "%s had the files %s, and has %s", pod, before[pod], sum)
		}
	}
}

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

// killWhileFilling begins to fill the volumes, and kills the peer that has them in the midst of the second one.
func killWhileFilling(t *testing.T, l *lab.Lab, argv []string) {
	t.Helper()
	cmd, err := l.Command(t.Context(), "h1", argv...)
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan() && !strings.Contains(lines.Text(), "data-db-0"); {
	}
	time.Sleep(300 * time.Millisecond)
	if err := l.Kill(t.Context(), "h1"); err != nil {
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
