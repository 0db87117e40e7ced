package apply

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/action"
	"helm.sh/helm/v4/pkg/chart/loader/archive"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/kube"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/render"
)

func (s *site) chart(name, values string, files map[string]string) *render.Contents {
	s.t.Helper()
	all := map[string]string{"Chart.yaml": "{apiVersion: v2, name: shop, version: 1.0.0}"}
	maps.Copy(all, files)
	var buffered []*archive.BufferedFile
	for name, text := range all {
		buffered = append(buffered, &archive.BufferedFile{Name: name, Data: []byte(text)})
	}
	chart, err := loader.LoadFiles(buffered)
	s.must(err)
	rel := render.Release{Namespace: s.source.Target(), Name: name, Chart: chart}
	s.must(yaml.Unmarshal([]byte(values), &rel.Values))
	return &render.Contents{Releases: []render.Release{rel}}
}

// revisions are the states of a release's history.
func (s *site) revisions(name string) (states []string) {
	s.t.Helper()
	h, err := s.hand.begin().history(s.t.Context(), s.item(kindRelease, name))
	s.must(err)
	for _, r := range h {
		states = append(states, fmt.Sprint(r.version, ":", r.status))
	}
	return states
}

func (s *site) shop(values string) *render.Contents {
	return s.chart("shop", values, map[string]string{
		"Chart.yaml": `{apiVersion: v2, name: shop, version: 1.0.0,
  dependencies: [{name: db, alias: store, version: 1.0.0, condition: stored}]}`,
		"charts/db/Chart.yaml":           "{apiVersion: v2, name: db, version: 1.0.0}",
		"charts/db/templates/claim.yaml": claim("name: data", "1Gi"),
		"values.yaml":                    "{image: 'web:1', hook: 'migrate:1', stored: true}",
		"templates/web.yaml":             workload("Deployment", "web", "{{ .Values.image }}", "replicas: 1,"),
		"templates/hook.yaml":            job(`name: migrate, annotations: {helm.sh/hook: "pre-install,pre-upgrade"}`, "{{ .Values.hook }}"),
		"templates/secret.yaml":          `{apiVersion: v1, kind: Secret, metadata: {name: key}, stringData: {a: "{{ randAlpha 20 }}"}}`,
		"templates/extra.yaml":           "{{ if .Values.extra }}" + configMap("name: extra", "") + "{{ end }}",
	})
}

func TestAReleaseLivesItsLife(t *testing.T) {
	t.Parallel()
	s := newSite(t, "helm")
	v1 := s.shop("")
	preview := s.preview(v1)
	s.equal(preview.Items, "[HelmRelease helm/shop PersistentVolumeClaim helm/data]")
	s.equal(preview.Workloads, "[Deployment helm/web Job helm/migrate]")
	s.update(v1)
	s.await()
	s.settled(s.shop(""))
	key, hook, before := s.live(kindSecret, "key", "data"), s.uid(kindJob, "migrate"), s.fingerprint()

	s.delete(kindSecret, "key")
	s.equal(s.fingerprint() != before, true)
	s.must(s.Apply(t.Context(), v1))
	s.equal(s.live(kindSecret, "key", "data"), key)
	s.equal(s.revisions("shop"), "[1:deployed]")

	v2 := s.shop("{image: 'crash:2', extra: true, stored: false}")
	s.says(s.preview(v2).Changes[0].Diff, "+      - image: crash:2", "+++ ConfigMap helm/extra")
	s.equal(s.update(v2), "[PersistentVolumeClaim helm/data]")
	s.equal(s.uid(kindJob, "migrate") != hook, true)
	s.await("HelmRelease helm/shop failed=true progressing=false Deployment helm/web: pod web-")

	hook = s.uid(kindJob, "migrate")
	s.must(s.Revert(t.Context(), v1))
	s.source.Status.Inventory = preview.Items
	s.equal(s.revisions("shop"), "[1:superseded 2:superseded 3:deployed]")
	s.equal([]any{s.uid(kindJob, "migrate"), s.uid(kindConfigMap, "extra"), s.live(kindSecret, "key", "data")}, []any{hook, nil, key})
	s.await()
	s.settled(v1)

	s.equal(s.removals(), "[Delete HelmRelease helm/shop Leave behind Secret helm/key Leave behind PersistentVolumeClaim helm/data]")
	s.equal(s.pruneAllBut(nil), "[PersistentVolumeClaim helm/data Secret helm/key]")
	s.equal([]any{s.revisions("shop"), s.uid(kindDeployment, "web"), s.uid(kindClaim, "data") != nil}, "[[] <nil> true]")
}

func TestAFailedHookChangesNoWorkload(t *testing.T) {
	t.Parallel()
	s := newSite(t, "hook")
	broken := s.shop("{hook: 'crash:1', image: 'web:2'}")
	apply := func() error { return s.Apply(t.Context(), broken) }
	s.says(s.during(delivery.Applying, apply), "HelmRelease hook/shop", "Job hook/migrate: has failed")
	s.equal(s.uid(kindDeployment, "web"), nil)
	s.update(s.shop(""))
	s.says(s.during(delivery.Applying, apply), "pre-upgrade")
	s.equal(s.live(kindDeployment, "web", "metadata", "generation"), 1)
	s.must(s.Revert(t.Context(), s.shop("")))
	s.equal(s.revisions("shop"), "[1:failed 2:superseded 3:failed 4:deployed]")
}

// survive repeats a step until it ends by itself. Each attempt dies one write later than the one before.
func (s *site) survive(step func(context.Context) error) error {
	defer func() { s.budget = -1 }()
	for budget := 1; ; budget++ {
		ctx, die := context.WithCancel(s.t.Context())
		s.budget, s.die = budget, die
		if err := step(ctx); ctx.Err() == nil {
			return err
		}
	}
}

func TestAReleaseSurvivesAKillAfterEachWrite(t *testing.T) {
	t.Parallel()
	s := newSite(t, "killed")
	v1, v2 := s.shop(""), s.shop("{image: 'web:2', extra: true}")
	s.source.Status.Update = &delivery.Update{Phase: delivery.Applying, Since: metav1.Now()}
	survive := func(step func(context.Context) error) { s.must(s.survive(step)) }
	for _, contents := range []*render.Contents{v1, v2} {
		survive(func(ctx context.Context) error { return s.Apply(ctx, contents) })
		s.settled(contents)
	}
	survive(func(ctx context.Context) error { return s.Revert(ctx, v1) })
	s.settled(v1)
	s.equal(s.uid(kindConfigMap, "extra"), nil)
	survive(func(ctx context.Context) error {
		_, err := s.Prune(ctx, []delivery.Item{s.item(kindRelease, "shop")}, false)
		return err
	})
	s.equal([]any{s.revisions("shop"), s.uid(kindDeployment, "web"), s.uid(kindClaim, "data") != nil}, "[[] <nil> true]")
}

func TestHooksRunOnceHoweverOftenAnUpdateIsKilled(t *testing.T) {
	t.Parallel()
	s := newSite(t, "once")
	hook := func(name, events, policy, image string) string {
		return job(fmt.Sprintf(`%s, annotations: {helm.sh/hook: "%s", helm.sh/hook-delete-policy: "%s"}`, name, events, policy), image)
	}
	for _, last := range []string{"migrate:1", "crash:2"} {
		contents := s.chart("shop", "", map[string]string{
			"templates/a.yaml": hook("name: a", "pre-install,pre-upgrade", "before-hook-creation,hook-succeeded", "migrate:1"),
			"templates/b.yaml": hook("generateName: b-", "pre-install,pre-upgrade", "hook-succeeded", "migrate:1"),
			"templates/c.yaml": configMap("name: c", ""),
			"templates/d.yaml": hook("name: d", "post-install,post-upgrade", "before-hook-creation", last),
		})
		s.source.Status.Update, s.writes = &delivery.Update{Phase: delivery.Applying, Since: metav1.Now()}, nil
		err := s.survive(func(ctx context.Context) error { return s.Apply(ctx, contents) })
		s.equal(err != nil, last == "crash:2")
		created := filter(s.writes, func(w string) bool { return strings.HasPrefix(w, "PATCH") && strings.Contains(w, "/jobs/") })
		s.equal(len(created), 3)
	}
}

func TestSpentHooksAreDeleted(t *testing.T) {
	t.Parallel()
	s := newSite(t, "spent")
	const hook = `name: %s, annotations: {helm.sh/hook: pre-install, helm.sh/hook-delete-policy: hook-succeeded}`
	s.update(s.chart("shop", "", map[string]string{
		"templates/a.yaml": job(fmt.Sprintf(hook, "a"), "migrate:1"), "templates/b.yaml": configMap(fmt.Sprintf(hook, "b"), ""),
		"templates/c.yaml": configMap("name: b", ""),
	}))
	s.equal([]any{s.uid(kindJob, "a"), s.uid(kindConfigMap, "b") != nil}, "[<nil> true]")
}

func TestAnUpgradeByHandIsDrift(t *testing.T) {
	t.Parallel()
	s := newSite(t, "byhand")
	v1, other := s.shop(""), s.shop("{image: 'web:9'}").Releases[0]
	s.update(v1)
	p := s.hand.begin()
	upgrade := action.NewUpgrade(p.helm(&helmClient{ctx: t.Context(), pruning: &pruning{pass: p}, release: s.item(kindRelease, "shop")}))
	upgrade.DisableHooks, upgrade.WaitStrategy = true, kube.HookOnlyStrategy
	_, err := upgrade.Run("shop", other.Chart, other.Values)
	s.must(err)
	s.must(s.Apply(t.Context(), v1))
	s.says(s.live(kindDeployment, "web", "spec"), "web:1")
	s.settled(v1)
}

func TestAChartGetsTheKindsOfAnother(t *testing.T) {
	t.Parallel()
	s := newSite(t, "kinds")
	widget := `{{ if not (.Capabilities.APIVersions.Has "GROUP/v1/Widget") }}{{ fail "no widgets" }}{{ end }}
{apiVersion: GROUP/v1, kind: Widget, metadata: {name: w}}`
	contents := s.chart("app", "", map[string]string{
		"templates/a.yaml": strings.ReplaceAll(widget, "GROUP", "a.example.com"),
		"templates/b.yaml": strings.ReplaceAll(widget, "GROUP", "b.example.com"),
	})
	contents.Releases = append(contents.Releases, s.chart("operator", "", map[string]string{
		"crds/a.yaml": definition("a.example.com", ""), "templates/b.yaml": definition("b.example.com", ""),
	}).Releases...)
	s.update(contents)
	s.await()
	s.equal(s.uid("Widget.a.example.com", "w") != nil && s.uid("Widget.b.example.com", "w") != nil, true)
	s.settled(contents)
}

func TestAnObjectMovesIntoAReleaseAndBack(t *testing.T) {
	t.Parallel()
	s := newSite(t, "moves")
	plain := s.manifests(configMap("name: c", "plain: a"))
	s.update(plain)
	uid := s.uid(kindConfigMap, "c")
	s.update(s.chart("shop", "", map[string]string{"templates/c.yaml": configMap("name: c", "chart: b")}))
	s.equal([]any{s.uid(kindConfigMap, "c"), s.live(kindConfigMap, "c", "data")}, []any{uid, "map[chart:b]"})
	s.update(plain)
	s.equal([]any{s.uid(kindConfigMap, "c"), s.live(kindConfigMap, "c", "data")}, []any{uid, "map[plain:a]"})
	s.equal(s.revisions("shop"), "[]")
}
