package operators

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/rundigitalplatform/rookery/test/gitserver"
)

// fluxInstall puts both controllers into one namespace, as Flux's own installation does. Their bindings name the
// account default of a namespace that is yet to be filled in.
const fluxInstall = `namespace: flux-system
resources:
- source-controller/crd
- source-controller/rbac
- source-controller/manager
- kustomize-controller/crd
- kustomize-controller/rbac
- kustomize-controller/manager
images:
- {name: fluxcd/source-controller, newName: localhost/fluxcd/source-controller, newTag: "1"}
- {name: fluxcd/kustomize-controller, newName: localhost/fluxcd/kustomize-controller, newTag: "1"}
`

// fluxObjects takes the Secret's data and the repository's URL.
const fluxObjects = `apiVersion: v1
kind: Secret
metadata: {name: git}
data: %s
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata: {name: shop}
spec: {url: %q, ref: {branch: main}, secretRef: {name: git}, interval: 5s}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: shop}
spec: {sourceRef: {kind: GitRepository, name: shop}, prune: true, wait: true, interval: 10s, timeout: 45s}
`

const shopNamespace = "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}\n"

const shopSettings = `apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: shop}
data: {currency: euro}
`

// shopDeployment takes the image's tag and the port of its probe. The server listens on 8080.
const shopDeployment = `apiVersion: apps/v1
kind: Deployment
metadata: {name: shop, namespace: shop}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: shop
        image: localhost/hello:%d
        args: [serve]
        readinessProbe: {tcpSocket: {port: %d}, periodSeconds: 1}
`

func TestFlux(t *testing.T) {
	flux, shop := installFlux(t), in(t, "shop")
	server, err := gitserver.Start(t.Context(), cluster.Lab)
	check(t, err)
	repository, err := server.Create("shop")
	check(t, err)
	push := func(files map[string]string) (revision string) {
		commit, err := repository.Push("main", files)
		check(t, err)
		return "main@sha1:" + commit
	}
	const kustomization, applied = "kustomization/shop", ".status.lastAppliedRevision"

	t.Log("a commit is applied, and is healthy only when its pod is")
	first := push(map[string]string{
		"namespace.yaml": shopNamespace, "settings.yaml": shopSettings, "shop.yaml": fmt.Sprintf(shopDeployment, 1, 8080),
	})
	logins, err := json.Marshal(server.Secret)
	check(t, err)
	flux.apply(fmt.Sprintf(fluxObjects, logins, repository.HTTPS))
	flux.await(kustomization, applied, first)
	if n := shop.field("deployment/shop", ".status.readyReplicas"); n != "1" {
		t.Errorf("Flux calls it healthy with %q ready replicas", n)
	}

	t.Log("drift is corrected")
	shop.must("patch", "configmap/settings", "-p", `{"data": {"currency": "shells"}}`)
	shop.await("configmap/settings", ".data.currency", "euro")

	t.Log("a version that is never ready fails the health check")
	broken := push(map[string]string{"shop.yaml": fmt.Sprintf(shopDeployment, 2, 81)})
	flux.await(kustomization, ".status.lastAttemptedRevision", broken)
	flux.await(kustomization, ".status.history[0].lastReconciledStatus", "HealthCheckFailed")
	flux.await(kustomization, applied, first)

	t.Log("the next one is rolled out, and what left the repository is pruned")
	mended := push(map[string]string{"shop.yaml": fmt.Sprintf(shopDeployment, 2, 8080), "settings.yaml": ""})
	flux.await(kustomization, applied, mended)
	shop.prints("localhost/hello:2", "get", "pods", "-o", "jsonpath={.items[*].spec.containers[0].image}")
	shop.gone("configmap/settings")

	t.Log("the finalizer removes the rest")
	flux.must("delete", kustomization, "gitrepository/shop")
	shop.gone("namespace/shop")
}

func installFlux(t *testing.T) *namespace {
	dir := t.TempDir()
	for _, name := range []string{"source-controller", "kustomize-controller"} {
		load(t, name)
		config := os.DirFS(moduleDir(t, "flux", "github.com/fluxcd/"+name) + "/config")
		check(t, os.CopyFS(filepath.Join(dir, name), config))
	}
	check(t, os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(fluxInstall), 0o644))
	flux := in(t, "flux-system")
	flux.must("create", "namespace", flux.name)
	flux.must("apply", "--server-side", "-k", dir)
	flux.await("deployment/source-controller", ".status.readyReplicas", "1")
	flux.await("deployment/kustomize-controller", ".status.readyReplicas", "1")
	return flux
}
