package render

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

func TestReleases(t *testing.T) {
	web := chartYAML("web")
	checkAll(t, []example{
		{name: "a chart at the top", options: variables("N", "3"), items: "release/default/site", has: []string{`{"n":3}`},
			used: ".helmignore Chart.yaml templates/a.yaml values.yaml",
			files: files{
				"Chart.yaml": web, "values.yaml": "'n': ${site.N}", "templates/a.yaml": configMap("{{ .Release.Name }}"),
				".helmignore": "*.md", "README.md": "", ".git/HEAD": "",
			}},
		{name: "dependencies and libraries are no releases", items: "release/default/web", has: []string{`,2,1]`},
			files: files{
				"a/Chart.yaml":  chartYAML("web", "dependencies: [{name: db, version: 1.0.0, repository: 'file://../db'}]"),
				"db/Chart.yaml": chartYAML("db"), "lib/Chart.yaml": chartYAML("lib", "type: library"),
			}},
		{name: "a HelmRelease with values", options: withKey(t), items: "release/default/one release/default/two",
			has: []string{`"one",{"count":3,`, `"m":{"a":1,"b":2,"c":3}`}, files: files{
				"charts/web/Chart.yaml": web, "apps/v.yaml": "count: 1\nm: {a: 1, b: 1}",
				"s.yaml": encrypted(t, "types.yaml"),
				"apps/r.yaml": helmRelease("one", "chart: ../charts/web", "valuesFiles: [v.yaml, /s.yaml]", "values: {m: {b: 2, c: 3}}") +
					"---\n" + helmRelease("two", "chart: /charts/web"),
			}},
		{name: "paths are relative to the file that has them", items: "release/shop/web",
			has: []string{`{"at":"site"}`}, files: files{
				"base/kustomization.yaml": "resources: [r.yaml]", "base/r.yaml": helmRelease("web", "chart: ./chart"),
				"base/chart/Chart.yaml": web, "site/v.yaml": "at: site",
				"site/p.yaml":             helmRelease("web", "valuesFiles: [v.yaml]"),
				"site/kustomization.yaml": "namespace: shop\nresources: [../base]\npatches: [{path: p.yaml}]",
			}},
		{name: "the values of every site", options: Options{AnySite: true}, items: "release/default/web",
			warning: "differs between sites", used: "c/Chart.yaml r.yaml sites/a.yaml sites/b.yaml", files: files{
				"c/Chart.yaml": web, "sites/a.yaml": "x: 1", "sites/b.yaml": "x: 2",
				"r.yaml": helmRelease("web", "chart: ./c", "valuesFiles: ['sites/${site.NAME}.yaml']"),
			}},
		{name: "an unknown field", files: files{"r.yaml": helmRelease("web", "chart: ./c", "value: {}")},
			fails: `unknown field "value"`},
		{name: "no repository", files: files{"r.yaml": helmRelease("web", "chart: c")}, fails: "write ./c"},
		{name: "a chart outside", files: files{"r.yaml": helmRelease("web", "chart: ../c")}, fails: "../c is outside"},
		{name: "a link out of a chart", files: files{"Chart.yaml": web, "files/x": "-> ../../x"},
			fails: "files/x is outside"},
		{name: "one name twice", files: files{"a/Chart.yaml": web, "b/Chart.yaml": web},
			fails: "HelmRelease default/web is defined twice"},
		{name: "a chart that needs itself", fails: "depends on itself",
			files: files{"Chart.yaml": chartYAML("a", "dependencies: [{name: a, repository: 'file://.'}]")}},
	})
}

// serve returns the URL of a server, and options that trust it.
func serve(t *testing.T, handler http.Handler) (string, Options) {
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return server.URL, Options{Download: true, Secret: map[string][]byte{delivery.SecretCA: ca}}
}

func TestDownloadsRenderAgainWithoutTheServer(t *testing.T) {
	loaded, err := loader.Load(files{"Chart.yaml": chartYAML("db")}.write(t))
	must(t, err)
	packed, err := chartutil.Save(loaded, t.TempDir())
	must(t, err)
	archive, err := os.ReadFile(packed)
	must(t, err)
	served := map[string]string{
		"/index.yaml": "entries:\n  db:\n  - {version: 1.0.0, urls: [db.tgz]}\n  - {version: 1.1.0, urls: [gone.tgz]}\n",
		"/db.tgz":     string(archive), "/all.yaml": configMap("remote"),
	}
	url, online := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, served[r.URL.Path])
	}))
	release := func(version string) string {
		return helmRelease("db", "chart: db", "repository: "+url, "version: "+version)
	}
	dependency := func(version string) string {
		return fmt.Sprintf("dependencies: [{name: db, version: %s, repository: '%s'}]", version, url)
	}
	checkAll(t, []example{
		{name: "a range", options: online, files: files{"r.yaml": release("~1.0")}, items: "release/default/db",
			warning: "no exact version"},
		{name: "a locked dependency", options: online, items: "release/default/site", has: []string{",1]"},
			files: files{"Chart.yaml": chartYAML("web", dependency("1.x")), "Chart.lock": dependency("1.0.0")}},
		{name: "only the patched version", options: online, items: "ConfigMap/remote release/default/db", files: files{
			"base/kustomization.yaml": "resources: [r.yaml, '" + url + "/all.yaml']", "base/r.yaml": release("0.1.0"),
			"site/kustomization.yaml": "resources: [../base]\npatches: [{path: p.yaml}]", "site/p.yaml": release("1.0.0"),
		}},
		{name: "not a chart", options: online, files: files{"r.yaml": release("1.1.0")}, fails: "not an archive"},
		{name: "offline", files: files{"r.yaml": release("1.0.0")}, fails: "is not among the files of this revision"},
		{name: "a generator's URL", options: online, fails: "only resources and components can be URLs",
			files: files{"kustomization.yaml": "configMapGenerator: [{name: a, files: ['a=" + url + "/all.yaml']}]"}},
		{name: "a base that is also a generator's input", options: online, fails: "only resources and components can be URLs",
			files: files{
				"kustomization.yaml":   "resources: [b]\nconfigMapGenerator: [{name: a, files: [b/kustomization.yaml]}]",
				"b/kustomization.yaml": "configMapGenerator: [{name: b, files: ['" + url + "/all.yaml']}]",
			}},
		{name: "a transformer's URL", options: online, fails: "only resources and components can be URLs", files: files{
			"kustomization.yaml": "transformers: [t.yaml]",
			"t.yaml":             "apiVersion: builtin\nkind: PatchTransformer\nmetadata: {name: a}\npath: " + url + "/all.yaml",
		}},
	})
}

func TestImages(t *testing.T) {
	hook := func(kind, image string) string {
		return "kind: Pod\nmetadata: {annotations: {helm.sh/hook: " + kind + "}}\nspec: {containers: [{image: " + image + "}]}"
	}
	c := example{options: Options{AnySite: true},
		items: "Cluster/db Deployment/web Rollout/r project/p release/default/c", files: files{
			"web.yaml": deployment("${site.N}", "web:${site.TAG}"),
			"db.yaml":  "apiVersion: a.b/v1\nkind: Cluster\nmetadata: {name: db}\nspec: {imageName: 'operated:1', image: ubuntu}",
			"r.yaml": "apiVersion: a.b/v1\nkind: Rollout\nmetadata: {name: r}\n" +
				"spec: {x: [{initContainers: [{image: init}], volumes: [{image: {reference: volume}}]}]}",
			"c/Chart.yaml":  chartYAML("c", "dependencies: [{name: sub, version: 1.0.0, condition: sub.enabled}]"),
			"c/values.yaml": "tag: 1\nsub: {enabled: false}", "c/templates/NOTES.txt": "a: b: c",
			"c/templates/a.yaml":      deployment("1", "chart:{{ .Values.tag }}") + "---\n" + hook("pre-upgrade", "hook") + "\n---\n" + hook("test", "test"),
			"c/charts/sub/Chart.yaml": chartYAML("sub"), "c/charts/sub/templates/a.yaml": deployment("1", "disabled"),
			"p/compose.yaml": "services: {a: {image: 'service:${V:-1}'}, b: {image: 'b:$V'}}",
		}}.check(t)
	before := describe(c, "/root")
	images, err := Images(c)
	if want := []string{"chart:1", "hook", "init", "operated:1", "service:1", "volume"}; !slices.Equal(images, want) {
		t.Errorf("got %v, want %v", images, want)
	}
	for _, want := range []string{"web:${site.TAG} of Deployment web needs a variable", "b:${site.V} of the service b"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if describe(c, "/root") != before {
		t.Error("Images has changed the contents")
	}
}

func TestSchemasAreDownloads(t *testing.T) {
	url, online := serve(t, http.FileServer(http.Dir(files{
		"a.json": `{"$defs": {"count": {"$ref": "b.json"}}}`, "b.json": `{"type": "integer"}`,
	}.write(t))))
	source := func(ref, values string) files {
		return files{
			"Chart.yaml":  chartYAML("web", "dependencies: [{name: db, version: 1.0.0, alias: pg, condition: pg.enabled}]"),
			"values.yaml": "pg: {" + values + "}", "charts/db/Chart.yaml": chartYAML("db"),
			"charts/db/values.schema.json": `{"properties": {"count": {"$ref": "` + ref + `"}}}`,
		}
	}
	ref, release, packing := url+"/a.json#/$defs/count", "release/default/site", online
	packing.AnySite = true
	checkAll(t, []example{
		{name: "fits", options: online, files: source(ref, "count: 1"), items: release},
		{name: "does not fit", options: online, files: source(ref, "count: x"), fails: "'/count': got string, want integer"},
		{name: "disabled", options: online, files: source(ref, "count: x, enabled: false"), items: release},
		{name: "gone", options: online, files: source(url+"/c.json", ""), items: release, warning: "c.json answers 404"},
		{name: "not stored", files: source(ref, ""), items: release, warning: "are not checked"},
		{name: "a URN", files: source("urn:a:b", "count: x"), items: release},
	})
	packed := example{options: packing, files: source(ref, `count: "${site.N}"`), items: release}.check(t)
	site := variables("N", "x")
	site.Root, site.Name = packed.root, "site"
	if _, err := Render(t.Context(), site); !strings.Contains(fmt.Sprint(err), "want integer") {
		t.Errorf("a site without downloads has not checked the values: %v", err)
	}
}
