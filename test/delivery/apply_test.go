package delivery

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// A chart with a hook and a Compose project with files are applied by the jailed program, corrected, and pruned.
func TestChartAndProject(t *testing.T) {
	t.Parallel()
	files := map[string]string{
		"keep.yaml":        "{apiVersion: v1, kind: ConfigMap, metadata: {name: keep}}",
		"shop/Chart.yaml":  "{apiVersion: v2, name: shop, version: 1.0.0}",
		"shop/values.yaml": "greeting: hello",
		"shop/templates/config.yaml": `{apiVersion: v1, kind: ConfigMap, metadata: {name: shop},
  data: {greeting: "{{ .Values.greeting }}"}}`,
		"shop/templates/hook.yaml": `{apiVersion: batch/v1, kind: Job, metadata: {name: hook, annotations: {helm.sh/hook: pre-install}},
  spec: {template: {spec: {restartPolicy: Never, containers: [{name: hook, image: "localhost/busybox:1", command: ["true"]}]}}}}`,
		"notes/compose.yaml": `{name: parts-notes, services: {app: {image: "localhost/busybox:1", command: sleep 1000,
  stop_grace_period: 1s, volumes: ["./data:/data", "./app.conf:/app.conf:ro"]}}}`,
		"notes/app.conf":    "from Git\n",
		"notes/data/a/seed": "first note\n",
	}
	repo := newRepository(t, "parts", map[string]string{"keep.yaml": files["keep.yaml"]})
	commit := repo.push("main", files)
	s := newSource(t, "parts", repo.follow("main"))
	defer cluster.Sh(t, "h1", "rookery delete namespace --wait=false --ignore-not-found parts-notes")
	s.reaches(commit)
	contains(t, cluster.Sh(t, "h1", "rookery helm list -n parts"), "shop-1.0.0", "deployed")
	contains(t, cluster.Sh(t, "h1", "rookery -n parts-notes exec deployment/app -- cat /app.conf /data/a/seed"), "from Git", "first note")

	const pods = "rookery -n parts-notes get pods -o name"
	before := cluster.Sh(t, "h1", pods)
	cluster.Sh(t, "h1", "rookery -n parts delete --wait=false configmap shop")
	cluster.Sh(t, "h1", "rookery -n parts wait --for=create --timeout=2m configmap/shop")
	s.reaches(repo.push("main", map[string]string{"shop/values.yaml": "greeting: again"}))
	contains(t, cluster.Sh(t, "h1", "rookery helm get values --all -n parts shop"), "again")
	if after := cluster.Sh(t, "h1", pods); after != before {
		t.Errorf("an unchanged project has the pods %q, and had %q", after, before)
	}

	for path := range files {
		files[path] = ""
	}
	delete(files, "keep.yaml")
	s.reaches(repo.push("main", files))
	s.await("the project's claim to be retained", func(status delivery.Status) bool {
		return len(status.Retained) == 1 && status.Retained[0].Kind == "PersistentVolumeClaim"
	})
	left := cluster.Sh(t, "h1", "rookery helm list -n parts -q") + cluster.Sh(t, "h1", "rookery -n parts-notes get deployments -o name")
	if strings.TrimSpace(left) != "" {
		t.Errorf("not pruned: %s", left)
	}
}
