package apply

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

func TestOnlyWhatDiffersIsWritten(t *testing.T) {
	t.Parallel()
	s := newSite(t, "plain")
	const secret = `{apiVersion: v1, kind: Secret, metadata: {name: keys, labels: null}, stringData: {%s}}`
	rest := []string{
		`{apiVersion: plain.example.com/v1, kind: Widget, metadata: {name: w}, size: 1}`,
		`{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: r}, roleRef: {kind: Role, name: r}}`,
		`{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: r}}`,
		`{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {ports: [{port: 80}]}}`,
		workload("Deployment", "web", "web:1", "replicas: 2,"), claim("name: data", "1Gi"),
		definition("plain.example.com", "size: {type: integer}"),
	}
	v1 := s.manifests(append(rest, fmt.Sprintf(secret, "a: hunter2, b: old"))...)
	preview := s.preview(v1)
	s.equal(len(preview.Changes), 8)
	s.equal(preview.Workloads, "[Deployment plain/web]")
	s.equal(preview.Pods[0].Spec.Containers[0].Image, "web:1")
	s.update(v1)
	s.await()
	s.settled(v1)

	rest[0] = `{apiVersion: plain.example.com/v1, kind: Widget, metadata: {name: w}, colour: red}`
	rest[6] = definition("plain.example.com", "size: {type: integer}, colour: {type: string}")
	v2 := s.manifests(append(rest, fmt.Sprintf(secret, "a: hunter3"))...)
	changes := s.preview(v2).Changes
	s.equal(len(changes), 3)
	s.says(changes[2].Diff, "+  a: (hidden, changed)", "-  b: (hidden)")
	if strings.Contains(changes[2].Diff, "hunter") || strings.Contains(changes[2].Diff, "aHVudGVy") {
		t.Fatalf("the diff shows a value:\n%s", changes[2].Diff)
	}
	s.update(v2)
	s.equal(s.live(kindSecret, "keys", "data"), "map[a:aHVudGVyMw==]")
	s.equal(s.live("Widget.plain.example.com", "w", "colour"), "red")
}

func TestPreviewNamesAllThatIsWrong(t *testing.T) {
	t.Parallel()
	s := newSite(t, "wrong")
	_, err := s.Preview(t.Context(), s.manifests(
		workload("Deployment", "typo", "web:1", "replikas: 2,"), workload("Deployment", "negative", "web:1", "replicas: -1,"),
		`{apiVersion: none.example.com/v1, kind: Thing, metadata: {name: t}}`, configMap("name: c, namespace: nowhere", "")))
	s.says(err, "Deployment wrong/typo", "replikas", "Deployment wrong/negative", "add the CustomResourceDefinition",
		"add the Namespace")
	s.equal(Temporary(err), false)
	_, err = s.Preview(t.Context(), s.manifests(configMap("name: c", ""), configMap("name: c, namespace: wrong", ""),
		configMap("generateName: c", ""), `{apiVersion: v1, kind: Secret, metadata: {name: s}, stringData: {pin: 1234}}`))
	s.says(err, "ConfigMap wrong/c is declared", "has no metadata.name", "stringData.pin is not a string")
	s.equal(s.writes, "[]")
	s.budget = 0
	_, err = s.Preview(t.Context(), s.manifests(configMap("name: c", "")))
	s.equal(Temporary(err), true)
}

// rendered has these files, and the key of the encrypted ones in package sops.
func (s *site) rendered(files map[string]string) *render.Contents {
	s.t.Helper()
	root := s.t.TempDir()
	for name, text := range files {
		s.must(os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755))
		s.must(os.WriteFile(filepath.Join(root, name), []byte(text), 0o644))
	}
	contents, err := render.Render(s.t.Context(), render.Options{
		Root: root, Name: s.source.Name, Secret: map[string][]byte{"a.agekey": []byte(s.sopsFile("test.agekey"))},
	})
	s.must(err)
	return contents
}

func (s *site) sopsFile(name string) string {
	content, err := os.ReadFile("../sops/testdata/" + name)
	s.must(err)
	return string(content)
}

func TestErrorsNameTheFileAndTheField(t *testing.T) {
	t.Parallel()
	s := newSite(t, "typos")
	s.update(s.manifests(workload("Deployment", "web", "web:1", ""), claim("name: data", "1Gi")))
	_, err := s.Preview(t.Context(), s.rendered(map[string]string{
		"a.yaml": workload("Deployment", "web", "web:1", "replikas: 1,") + "\n---\n" + claim("name: data", "100MB"),
		"b.yaml": workload("Deployment", "new", "web:1", "replikas: 1,") + "\n---\n" + claim("name: new", "1Gb"),
	}))
	s.says(err, "a.yaml: line 1: Deployment typos/web: .spec.replikas: field not declared",
		`a.yaml: line 4: PersistentVolumeClaim typos/data: spec.resources.requests.storage is "100MB", which is not a quantity`,
		`b.yaml: line 1: Deployment typos/new: unknown field "spec.replikas"`, `typos/new: spec.resources.requests.storage is "1Gb"`)
	_, err = s.Preview(t.Context(), s.rendered(map[string]string{
		"s.yaml": "{apiVersion: v1, kind: Secret, metadata: {name: s}, data: {pin: a-b}}",
	}))
	s.says(err, "s.yaml: line 1: Secret typos/s: data.pin is not base64")
}

func TestADiffHasNoDecryptedValue(t *testing.T) {
	t.Parallel()
	s := newSite(t, "conceal")
	preview := s.preview(s.rendered(map[string]string{
		"kustomization.yaml": "configMapGenerator: [{name: c, envs: [a.env]}]", "a.env": s.sopsFile("encrypted/app.env"),
	}))
	s.says(preview.Changes[0].Diff, "PASSWORD: ***")
}

func TestDriftIsCorrected(t *testing.T) {
	t.Parallel()
	s := newSite(t, "drift")
	v1 := s.manifests(workload("Deployment", "web", "web:1", "replicas: 1,"), configMap("name: c", "a: b"),
		workload("Deployment", "scaled", "web:1", "replicas: 1,"),
		`{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: scaled},
  spec: {maxReplicas: 5, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: scaled}}}`)
	s.update(v1)
	s.await()
	before := s.fingerprint()
	s.equal(s.fingerprint(), before)

	s.edit(kindDeployment, "scaled", `{"spec":{"replicas":3}}`)
	s.edit(kindDeployment, "web", `{"spec":{"template":{"metadata":{"annotations":{"kubectl.kubernetes.io/restartedAt":"x"}}}}}`)
	s.equal(s.fingerprint() != before, true)
	s.await()
	s.settled(v1)

	before = s.fingerprint()
	s.delete(kindConfigMap, "c")
	s.equal(s.fingerprint() != before, true)
	s.edit(kindDeployment, "web", `{"spec":{"replicas":0}}`)
	s.must(s.Apply(t.Context(), v1))
	s.equal([]any{s.live(kindDeployment, "web", "spec", "replicas"), s.live(kindConfigMap, "c", "data")}, "[1 map[a:b]]")
	s.equal(s.live(kindDeployment, "scaled", "spec", "replicas"), 3)
}

func TestOwners(t *testing.T) {
	t.Parallel()
	s, other := newSite(t, "owners"), newSite(t, "owners-too")
	other.source.Spec.TargetNamespace = "owners"
	s.byHand(configMap("name: c", "kept: a, dropped: b"), `{apiVersion: delivery.rookery.io/v1, kind: Source,
  metadata: {name: owners, namespace: kube-system}, spec: {serviceAccountName: a, git: {url: "https://git.example.com/a"}}}`)
	v1 := s.manifests(configMap("name: c", "kept: a"))
	s.update(v1)
	s.equal(s.live(kindConfigMap, "c", "data"), "map[kept:a]")

	_, err := other.Preview(t.Context(), v1)
	s.says(err, "belongs to the Source kube-system/owners")
	s.says(other.Apply(t.Context(), v1), "belongs to the Source kube-system/owners")

	resource, err := s.hand.resource(newItem("Source."+delivery.Group, delivery.SiteNamespace, ""))
	s.must(err)
	s.must(resource.Delete(t.Context(), "owners", metav1.DeleteOptions{}))
	other.update(v1)
	s.pruneAllBut(nil)
	s.equal(s.live(kindConfigMap, "c", "metadata", "labels", workloads.SourceLabel), "kube-system.owners-too")
}

func TestAnAccountHasOnlyItsRights(t *testing.T) {
	t.Parallel()
	s := newSite(t, "tenant", "system:serviceaccount:kube-system:tenant")
	s.byHand(`{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: tenant},
  roleRef: {kind: ClusterRole, name: admin}, subjects: [{kind: ServiceAccount, namespace: kube-system, name: tenant}]}`)
	v1 := s.manifests(workload("Deployment", "web", "web:1", ""), claim("name: data", "1Gi"),
		"{apiVersion: v1, kind: Namespace, metadata: {name: tenant}}")
	v1.Releases = s.chart("shop", "", map[string]string{"crds/none.yaml": "", "templates/a.yaml": configMap("name: a", "")}).Releases
	poll.NoError(t, patience, func() error { // until the binding counts
		_, err := s.Preview(t.Context(), v1)
		return err
	})
	s.update(v1)
	s.await()
	s.equal(s.update(s.manifests(configMap("name: c", ""))), "[PersistentVolumeClaim tenant/data]")
	_, err := s.Preview(t.Context(), s.manifests(configMap("name: c, namespace: default", "")))
	s.says(err, "ConfigMap default/c", "forbidden")
	_, err = s.Preview(t.Context(), s.rendered(map[string]string{"blog/compose.yaml": "services: {a: {image: a}}"}))
	s.says(err, "write `name: tenant`")
}

func TestPodSecurityRefusesARevision(t *testing.T) {
	t.Parallel()
	s := newSite(t, "baseline")
	const namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: baseline, labels: {pod-security.kubernetes.io/enforce: %s}}}"
	s.update(s.manifests(fmt.Sprintf(namespace, "baseline")))
	db := strings.Replace(workload("StatefulSet", "db", "db:1", "volumeClaimTemplates: ["+claim("name: d", "1Gi")+"],"),
		"containers: [{", "hostPID: true, serviceAccountName: new, containers: [{volumeMounts: [{name: d, mountPath: /d}], ", 1)
	poll.Until(t, patience, "the revision is refused", func() bool { // once the namespace has its ServiceAccount
		_, err := s.Preview(t.Context(), s.manifests(db))
		return strings.Contains(fmt.Sprint(err), `StatefulSet baseline/db: its pods would violate PodSecurity "baseline`)
	})
	s.preview(s.manifests(db, fmt.Sprintf(namespace, "privileged")))
}

func TestAServiceWithANodePortIsRenamed(t *testing.T) {
	t.Parallel()
	s := newSite(t, "nodeport")
	const service = "{apiVersion: v1, kind: Service, metadata: {name: %s}, spec: {type: NodePort, ports: [{port: 80, nodePort: 30080}]}}"
	front, frontend := fmt.Sprintf(service, "front"), fmt.Sprintf(service, "frontend")
	s.update(s.manifests(front))
	s.says(s.Apply(t.Context(), s.manifests(front, frontend)), "already allocated")
	s.update(s.manifests(frontend))
	s.equal([]any{s.uid(kindService, "front"), s.uid(kindService, "frontend") != nil}, "[<nil> true]")
}

func TestJobsRunOncePerSpec(t *testing.T) {
	t.Parallel()
	s := newSite(t, "jobs")
	v1 := s.manifests(job("name: migrate, annotations: {helm.sh/hook: pre-install}", "migrate:1")) // as Kustomize has it
	s.update(v1)
	s.await()
	first := s.uid(kindJob, "migrate")
	s.equal(s.live(kindJob, "migrate", "spec", "ttlSecondsAfterFinished"), nil)
	s.settled(v1)

	v2 := s.manifests(job("name: migrate", "crash:2"))
	s.update(v2)
	s.equal(s.uid(kindJob, "migrate") != first, true)
	s.await("failed=true", "logs job/migrate")
	s.settled(v2)

	second := s.uid(kindJob, "migrate")
	poll.Until(t, patience, "a later update runs the failed Job again", func() bool {
		s.update(v2)
		return s.uid(kindJob, "migrate") != second
	})
}

func TestAFailedUpdateIsReverted(t *testing.T) {
	t.Parallel()
	s := newSite(t, "revert")
	v1 := s.manifests(workload("Deployment", "web", "web:1", ""), workload("StatefulSet", "db", "db:1", "replicas: 2,"))
	s.update(v1)
	s.await()
	untouched := s.uid(kindPod, "db-0")
	s.update(s.manifests(workload("Deployment", "web", "crash:2", "strategy: {type: Recreate},"),
		workload("StatefulSet", "db", "crash:2", "replicas: 2,")))
	s.await("Deployment revert/web failed=true", "StatefulSet revert/db failed=true progressing=false pod db-1: container app exits")
	s.must(s.Revert(t.Context(), v1))
	s.await()
	s.equal(s.uid(kindPod, "db-0"), untouched)
	s.settled(v1)
}

func TestACanaryInItsStepsIsProgressing(t *testing.T) {
	t.Parallel()
	s := newSite(t, "canary")
	for _, image := range []string{"web:1", "web:2"} {
		contents := s.manifests(workload("Deployment", "web", image, "replicas: 2,"))
		contents.Objects[0].SetAnnotations(map[string]string{"rookery.io/update": "canary 50%"})
		if s.update(contents); image == "web:1" {
			s.await()
		}
	}
	s.await("progressing=true step 1 of 1")
}

func TestAClaimDoesNotShrink(t *testing.T) {
	t.Parallel()
	s := newSite(t, "shrink")
	s.update(s.manifests(claim("name: data", "2Gi")))
	smaller := s.manifests(claim("name: data", "1Gi"))
	s.settled(smaller)
	s.says(s.preview(smaller).Warnings, "keeps its size of 2Gi")
}

func TestLoginsComeFromTheRevisionFirst(t *testing.T) {
	t.Parallel()
	s := newSite(t, "logins")
	const login = `{apiVersion: v1, kind: Secret, type: kubernetes.io/dockerconfigjson, metadata: {name: %s},
  stringData: {.dockerconfigjson: '{"auths":{"%s":{}}}'}}`
	s.byHand(fmt.Sprintf(login, "a", "old"), fmt.Sprintf(login, "b", "live"))
	pods := s.preview(s.manifests(fmt.Sprintf(login, "a", "new"), workload("Deployment", "web", "web:1", ""),
		`{apiVersion: v1, kind: ServiceAccount, metadata: {name: default}, imagePullSecrets: [{name: a}, {name: b}, {name: c}]}`)).Pods
	s.equal(fmt.Sprintf("%s", pods[0].Logins), `[{"auths":{"new":{}}} {"auths":{"live":{}}}]`)
}

// staleSchema refuses the first write of a Widget, as an API server does that still has the previous definition.
type staleSchema struct {
	next    http.RoundTripper
	refused atomic.Bool
}

func (s *staleSchema) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPatch || !strings.Contains(r.URL.Path, "/widgets/") || s.refused.Swap(true) {
		return s.next.RoundTrip(r)
	}
	const status = `{"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": 500,
		"message": ".colour: field not declared in schema"}`
	return &http.Response{
		StatusCode: http.StatusInternalServerError, Header: http.Header{"Content-Type": {"application/json"}},
		Body: io.NopCloser(strings.NewReader(status)),
	}, nil
}

func TestAChangedSchemaIsWaitedFor(t *testing.T) {
	t.Parallel()
	s := newSite(t, "stale")
	const widget = `{apiVersion: stale.example.com/v1, kind: Widget, metadata: {name: w}, colour: red}`
	s.update(s.manifests(definition("stale.example.com", "")))
	s.next = &staleSchema{next: s.next}
	s.must(s.Apply(t.Context(), s.manifests(definition("stale.example.com", "colour: {type: string}"), widget)))
	s.equal(s.live("Widget.stale.example.com", "w", "colour"), "red")
}
