package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const updated = `
apiVersion: v1
kind: Namespace
metadata: {name: updates}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: updates, annotations: {rookery.io/update: canary 10%}}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 5
      containers:
      - name: web
        image: localhost/hello:1
        args: [serve]
        ports: [{name: http, containerPort: 8080}]
        env: [{name: VERSION, value: "1"}, {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}, {name: PEER_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
        readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: updates}
spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: http, nodePort: 30085}]}
---
apiVersion: v1
kind: Service
metadata: {name: preview, namespace: updates, labels: {rookery.io/version: new}}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: http}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, namespace: updates}
spec: {rules: [{http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}
`

// TestUpdates tries a version with a tenth of the connections, through each way in, and takes the next one back after a
// switch. No request fails meanwhile.
func TestUpdates(t *testing.T) {
	t.Parallel()
	manifest := filepath.Join(t.TempDir(), "updates.yaml")
	if err := os.WriteFile(manifest, []byte(updated), 0o644); err != nil {
		t.Fatal(err)
	}
	shared.Sh(t, "h1", "rookery apply -f "+manifest)
	defer shared.Sh(t, "h1", "rookery delete namespace updates --wait=false")
	shared.Sh(t, "h1", "rookery -n updates wait --for=condition=Available deploy/web --timeout=60s")
	service := strings.TrimSpace(shared.Sh(t, "h1", "rookery -n updates get service web -o jsonpath={.spec.clusterIP}"))
	preview := strings.TrimSpace(shared.Sh(t, "h1", "rookery -n updates get service preview -o jsonpath={.spec.clusterIP}"))
	ways := map[string]struct{ host, url string }{
		"the Service's address": {"h1", "http://" + service + "/"}, "a NodePort": {"h2", "http://" + shared.Hosts[1].IP + ":30085/"}, "the Ingress": {"h3", "http://127.0.0.1/"},
	}
	// Shares are exact among all connections that a peer balances, and not for one of two clients that take turns.
	// So this load is on h3, whose measured client goes through the proxy, which counts for itself.
	// It lasts until the manifest is deleted, so that it covers each switch on a slow machine too.
	const load = `"$0" load -rate 25 -for 1h "$1" & while [ -e "$2" ]; do sleep 1; done; kill $!; wait`
	all := shared.StartReport(t, "h3", "sh", "-c", load, shared.Bin+"/hello", "http://"+service+"/", manifest)

	// share is the part of the answers that the version which is being tried gives, in percent.
	tried := func() string {
		return strings.TrimSpace(shared.Sh(t, "h1", "rookery -n updates get replicaset -l rookery.io/traffic=new -o jsonpath={.items[*].metadata.name}"))
	}
	share := func(r labtest.Report, version string) float64 {
		if r.Failed > 0 {
			t.Errorf("%d of %d requests failed: %v", r.Failed, r.Sent, r.Errors)
		}
		n := 0
		for pod, answers := range r.Pods {
			if strings.HasPrefix(pod, version+"-") {
				n += answers
			}
		}
		return 100 * float64(n) / float64(r.Sent)
	}
	progress := func(want string) {
		t.Helper()
		eventually(t, patience, func() error {
			if is := shared.Must(t, "h1", "rookery", "-n", "updates", "get", "deploy", "web", "-o", `jsonpath={.status.conditions[?(@.type=="Progressing")].message}`); !strings.Contains(is, want) {
				return fmt.Errorf("it says %q, not %q", is, want)
			}
			return nil
		})
	}

	// follows waits until a way gives the version a part in that range: a peer may be a moment behind the status.
	follows := func(name, version string, least, most float64) {
		t.Helper()
		eventually(t, patience, func() error {
			if got := share(shared.StartLoad(t, ways[name].host, ways[name].url, 100, 200*time.Millisecond)(), version); got < least || got > most {
				return fmt.Errorf("through %s version %s has %.1f%%, want %.0f%% to %.0f%%", name, version, got, least, most)
			}
			return nil
		})
	}

	shared.Sh(t, "h1", "rookery -n updates set env deploy/web VERSION=2")
	progress("10% of new connections until somebody promotes it")
	version := tried()
	reports := map[string]func() labtest.Report{}
	for name, way := range ways {
		follows(name, version, 1, 30)
		reports[name] = shared.StartLoad(t, way.host, way.url, 100, 5*time.Second)
	}
	for name, report := range reports {
		if got := share(report(), version); got < 8 || got > 12 {
			t.Errorf("through %s the new version has %.1f%%, want 10%%", name, got)
		}
	}
	if got := share(shared.StartLoad(t, "h3", "http://"+preview+"/", 50, time.Second)(), version); got != 100 {
		t.Errorf("the Service for the new version reaches it with %.1f%%", got)
	}
	shared.Sh(t, "h2", "rookery -n updates rollout promote web")
	if out := shared.Sh(t, "h2", "rookery -n updates rollout watch web"); !strings.Contains(out, "done") {
		t.Errorf("watched until:\n%s", out)
	}

	shared.Must(t, "h1", "rookery", "-n", "updates", "annotate", "--overwrite", "deploy/web", "rookery.io/update=blue-green 1h")
	shared.Sh(t, "h1", "rookery -n updates set env deploy/web VERSION=3")
	progress("100% of new connections")
	version = tried()
	for name := range ways {
		follows(name, version, 100, 100)
	}
	shared.Sh(t, "h1", "rookery -n updates rollout status deploy/web --timeout=60s") // the kept pods do not count
	obeysFlags(t)
	shared.Sh(t, "h1", "rookery -n updates rollout abort deployment/web")
	for name := range ways {
		follows(name, version, 0, 0)
	}
	progress("was taken back: somebody has asked for that")
	if out := shared.Refused(t, "h1", "rookery", "-n", "updates", "rollout", "status", "deploy/web"); !strings.Contains(out, "was taken back: somebody") {
		t.Errorf("rollout status: %s", out)
	}
	shared.Sh(t, "h1", "rookery -n updates rollout undo web")
	shared.Sh(t, "h1", "rookery -n updates rollout status deploy/web --timeout=60s")
	if err := os.Remove(manifest); err != nil {
		t.Fatal(err)
	}
	if r := all(); r.Failed > 0 {
		t.Errorf("%d of %d requests failed: %v", r.Failed, r.Sent, r.Errors)
	}
}

// obeysFlags gives the verbs of rollout flags with which they must change nothing of the update that is under way.
func obeysFlags(t *testing.T) {
	t.Helper()
	const marks = `rookery -n updates get deploy,rs -o jsonpath='{.items[*].metadata.annotations}'`
	sh := func(line string) string { return shared.Must(t, "h1", "sh", "-c", line) }
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	sh(fmt.Sprintf("rookery config view --raw >%[1]s && rookery --kubeconfig %[1]s config set-context --current --namespace updates", kubeconfig))
	before := sh(marks)
	for _, verb := range []string{"undo", "pause", "resume", "promote", "abort"} {
		for _, dry := range []string{"client", "server"} { // the namespace is the context's
			if out := sh(fmt.Sprintf("rookery rollout %s web --kubeconfig %s --dry-run=%s", verb, kubeconfig, dry)); !strings.Contains(out, "dry run") {
				t.Errorf("%s --dry-run=%s says %s", verb, dry, out)
			}
		}
	}
	if out := sh("rookery -n updates rollout promote deploy -l '!none' -o name --dry-run=client"); out != "deployment.apps/web\n" {
		t.Errorf("-l and -o: %q", out)
	}
	for line, want := range map[string]string{
		"undo web --context nowhere": "nowhere", "promote web --kubeconfig /nowhere": "nowhere", "pause web --as nobody": "forbidden",
		"abort web --server https://127.0.0.1:1": "127.0.0.1:1", "promote web -o nothing": "output format",
		"watch web --context nowhere": "nowhere", "watch web --dry-run=client": "unknown flag",
	} {
		if out := shared.Refused(t, "h1", strings.Fields("rookery -n updates rollout "+line)...); !strings.Contains(out, want) {
			t.Errorf("%s says %s", line, out)
		}
	}
	if after := sh(marks); after != before {
		t.Errorf("the update has changed from\n%s\nto\n%s", before, after)
	}
}
