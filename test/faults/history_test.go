package faults

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// planted has a secret, PLANT…, in every place from which a report has to keep it.
const planted = `apiVersion: v1
kind: Namespace
metadata: {name: history}
---
apiVersion: v1
kind: Secret
metadata: {name: db, namespace: history, annotations: {note: PLANT-annotation}}
stringData: {password: PLANT-secret}
---
apiVersion: v1
kind: Secret
metadata: {name: sh.helm.release.v1.shop.v1, namespace: history, labels: {owner: helm}}
type: helm.sh/release.v1
stringData: {release: PLANT-helm}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: conf, namespace: history, annotations: {source: "https://me:PLANT-url@git.test/x?t=PLANT-query"}}
data: {a: PLANT-configmap}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: talks, namespace: history}
spec:
  selector: {matchLabels: {app: talks}}
  template:
    metadata: {labels: {app: talks}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: localhost/busybox:1
        command: [/bin/sh, -c, 'echo "I know $S"; printf $S | base64; sleep 9999', sh, --password, PLANT-argument]
        env: [{name: A, value: PLANT-env}, {name: S, valueFrom: {secretKeyRef: {name: db, key: password}}}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: fails, namespace: history}
spec:
  backoffLimit: 0
  template:
    spec:
      nodeName: h3
      restartPolicy: Never
      containers:
      - name: main
        image: localhost/busybox:1
        command: [/bin/sh, -c, 'printf "\033[2Jlast words $S\n"; exit 3']
        terminationMessagePolicy: FallbackToLogsOnError
        env: [{name: S, valueFrom: {secretKeyRef: {name: db, key: password}}}]
`

// A crash outlives its pod and its daemon, usage is summed over the peers, and a report has both but no secret, also
// without quorum.
func TestHistoryAndReport(t *testing.T) {
	shared.Begin(t)
	shared.Apply(t, "h1", planted)
	defer shared.Sh(t, "h1", "rookery delete namespace history --wait=false")
	shared.Sh(t, "h1", "rookery -n history rollout status daemonset talks")
	shared.Sh(t, "h1", "rookery -n history wait --for=condition=Failed job/fails --timeout=2m")
	labtest.Shows(t, shared.Lab, patience, "h2", "rookery usage workloads -n history --json", `"name":"talks","peers":["h1","h2","h3"],"cpu":{"now":`)
	whole := reportOf(t, "h1")
	holds(t, whole, map[string]string{
		"index.txt": "Report of a Rookery site", "status.txt": "h3", "problems.json": "[", "usage.json": `"talks"`,
		"crashes.json": `"exitCode": 3`, "crashes/history_fails_": `\x1b[2Jlast words [hidden]`,
		"events.txt": "BackoffLimitExceeded", "logs/history/talks-": "I know [hidden]",
		"objects/secrets.yaml": "password: '[hidden]'", "objects/daemonsets.apps.yaml": "name: A",
		"peers/h3/rookery.log": "msg=ready", "peers/h2/versions.json": "podman", "peers/h2/configuration.json": `"name": "h2"`,
	})

	shared.Sh(t, "h1", "rookery -n history delete job fails --cascade=foreground")
	withoutPeers(t, []string{"h2", "h3"}, func() {
		labtest.Shows(t, shared.Lab, patience, "h1", "rookery crashes --json", `"peer":"h2","why":"it is away`, `"peer":"h3","why":"it is away`)
		alone := reportOf(t, "h1")
		holds(t, alone, map[string]string{
			"index.txt": "log and configuration of h3: it is away", "objects/pods.yaml": "talks-", "logs/history/talks-": "I know [hidden]",
		})
	})
	labtest.Shows(t, shared.Lab, patience, "h1", "rookery crashes fails -n history", "(job/fails) on h3", "Error, exit code 3", `\x1b[2Jlast words`)
}

// withoutPeers runs f while the daemons of these hosts are dead.
func withoutPeers(t *testing.T, hosts []string, f func()) {
	defer shared.AllReady(t, patience)
	for _, h := range hosts {
		if err := shared.Kill(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := shared.Start(context.Background(), h); err != nil {
				t.Error(err)
			}
		}()
	}
	f()
}

// reportOf makes a report, searches it for secrets, and returns its files.
func reportOf(t *testing.T, host string) map[string]string {
	t.Helper()
	path := filepath.Join(shared.HostDir(host), "report.tar.gz")
	shared.Must(t, host, "rookery", "report", path)
	defer os.Remove(path)
	if said := shared.Refused(t, host, "rookery", "report", path); !strings.Contains(said, "exists already") {
		t.Errorf("a second time: %s", said)
	}
	files, err := unpack(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		for _, secret := range []string{
			"PLANT", base64.StdEncoding.EncodeToString([]byte("PLANT-")), "sh.helm.release", "last-applied-configuration:", "rk1.", "PRIVATE KEY", "\x1b",
		} {
			if i := strings.Index(text, secret); i >= 0 {
				t.Errorf("%s has %q", name, text[max(i-80, 0):min(i+80, len(text))])
			}
		}
	}
	return files
}

func unpack(path string) (map[string]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	plain, err := gzip.NewReader(f)
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		} else if err != nil {
			return nil, err
		}
		data, err := io.ReadAll(archive)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", header.Name, err)
		}
		_, name, _ := strings.Cut(header.Name, "/")
		files[name] = string(data)
	}
}

// holds checks that for each beginning of a name there is a file with that text.
func holds(t *testing.T, files, want map[string]string) {
	t.Helper()
	for prefix, text := range want {
		found := false
		for name, have := range files {
			found = found || strings.HasPrefix(name, prefix) && strings.Contains(have, text)
		}
		if !found {
			t.Errorf("no %s… has %q. The index:\n%s", prefix, text, files["index.txt"])
		}
	}
}
