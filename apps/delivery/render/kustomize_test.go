package render

import (
	"net/http/cgi"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestKustomize(t *testing.T) {
	const k = "kustomization.yaml"
	overlay := func(kustomization string) files {
		return files{
			"base/" + k: "resources: [web.yaml]", "base/web.yaml": deployment("1", "web"), "base/off.yaml": configMap("off"),
			"site/" + k: "resources: [../base]\n" + kustomization,
		}
	}
	checkAll(t, []example{
		{name: "a base is not applied by itself", files: overlay("namespace: shop"), items: "Deployment/shop/web",
			used: "base/kustomization.yaml base/web.yaml site/kustomization.yaml"},
		{name: "variables in a kustomization", options: variables("N", "3", "TAG", "2", "TEXT", "a\n- op: remove"),
			items: "Deployment/web", has: []string{`"replicas":3`, `"image":"web:2"`, `"x":"a\n- op: remove","y":"3"`},
			files: overlay("replicas:\n- name: web\n  count: ${site.N}\nimages:\n- name: web\n  newTag: ${site.TAG}\n" +
				"patches:\n- target: {kind: Deployment}\n  patch: |\n    - op: add\n      path: /x\n      value: ${site.TEXT}\n" +
				"    - {op: add, path: /y, value: '${site.N}'}\n")},
		{name: "a variable chooses the directory", options: variables("NAME", "one"), items: "ConfigMap/a",
			files: files{k: "resources:\n- ${site.NAME}", "one/" + k: "resources: [../a.yaml]", "a.yaml": configMap("a")}},
		{name: "generators", options: Options{Secret: withKey(t).Secret, Variables: map[string]string{"N": "3"}},
			items: "ConfigMap/c Secret/s",
			has:   []string{`"A":"3"`, `"a.conf":"n 3;\r\n"`, `"PASSWORD":"YmF0dGVyeS1zdGFwbGU="`, `"key":"a2V5AP8NCm1hdGVyaWFs"`},
			files: files{
				k: "generatorOptions: {disableNameSuffixHash: true}\nconfigMapGenerator: [{name: c, files: [a.conf], envs: [a.env]}]\n" +
					"secretGenerator: [{name: s, files: [key=key.bin], envs: [s.env]}]",
				"a.conf": "n ${site.N};\r\n", "a.env": "A=${site.N}\r\n", "s.env": encrypted(t, "app.env"),
				"key.bin": encrypted(t, "key.bin"),
			}},
		{name: "an encrypted resource", options: withKey(t), items: "Secret/x/db Secret/x/mail",
			has:   []string{"correct-horse"},
			files: files{k: "namespace: x\nresources: [s.yaml]", "s.yaml": encrypted(t, "secret.yaml")}},
		{name: "components", items: "ConfigMap/a",
			warning: "off/kustomization.yaml is a component that no kustomization uses",
			files: files{
				"site/" + k: "components: [../on]", "on/" + k: "kind: Component\nresources: [a.yaml]",
				"on/a.yaml": configMap("a"),
				"off/" + k:  "kind: Component\nresources: [b.yaml]", "off/b.yaml": configMap("b"),
			}},
		{name: "all is commented out", items: "ConfigMap/a",
			files: files{"a.yaml": configMap("a"), "x/" + k: "resources:\n# - b.yaml\n", "x/b.yaml": configMap("b")}},
		{name: "helmCharts", items: "Deployment/x-web", has: []string{`"image":"web:2"`}, files: files{
			k:                               "namePrefix: x-\nhelmCharts: [{name: web, releaseName: w, valuesInline: {tag: 2}}]",
			"charts/web/Chart.yaml":         chartYAML("web"),
			"charts/web/templates/web.yaml": deployment("1", "web:{{ .Values.tag }}"),
			"charts/web/templates/end.yaml": configMap("uninstall", "  annotations: {helm.sh/hook: pre-delete}"),
		}},
		{name: "helmCharts with a random password", fails: "the chart makes random values", files: files{
			k: "helmCharts: [{name: web}]", "charts/web/Chart.yaml": chartYAML("web"),
			"charts/web/templates/a.yaml": configMap("a", "x: a{{ randAlphaNum 20 }}"),
		}},
		{name: "for any site", options: Options{AnySite: true}, items: "ConfigMap/c Deployment/web",
			used: "a.env b.env kustomization.yaml web.yaml",
			files: files{
				k: "resources: [web.yaml]\nreplicas: [{name: web, count: '${site.N}'}]\n" +
					"configMapGenerator: [{name: c, envs: ['${site.NAME}.env'], options: {disableNameSuffixHash: true}}]",
				"web.yaml": deployment("1", "web"), "a.env": "A=1", "b.env": "A=2",
			}},
		{name: "a missing file", files: files{k: "resources: [a.yaml]"}, fails: "kustomization.yaml: a.yaml does not exist"},
		{name: "a broken file", files: files{k: "resources: [a.yaml]", "a.yaml": "a: b\n c: d"}, fails: "a.yaml: line 2"},
		{name: "an error in a base", fails: "kustomization.yaml: accumulating resources from 'a.yaml': missing metadata.name",
			lacks: []string{"must build"},
			files: files{k: "resources: [x]", "x/" + k: "resources: [a.yaml]", "x/a.yaml": configMap("")}},
		{name: "an unknown key", files: overlay("resorces: []"), fails: `unknown field "resorces"`},
		{name: "a cycle", files: files{"a/" + k: "resources: [../b]", "b/" + k: "resources: [../a]"}, fails: "cycle"},
		{name: "a file outside", files: overlay("secretGenerator: [{name: s, files: [../../x]}]"), fails: "../x is outside"},
		{name: "an absolute file", files: overlay("secretGenerator: [{name: s, files: [/x]}]"), fails: "/x is outside"},
		{name: "a plugin", fails: "plugins are not run", files: files{
			k: "generators: [g.yaml]", "g.yaml": "apiVersion: viaduct.ai/v1\nkind: ksops\nmetadata: {name: s}\n",
		}},
		{name: "a base by SSH", files: files{k: "resources: ['git@127.0.0.1:a/b']"}, fails: "only HTTPS is used"},
		{name: "a base that is not stored", files: files{k: "resources: ['https://127.0.0.1:1/a/b//c?ref=v1']"},
			fails: "is not among the files of this revision"},
	})
}

func TestParseRemote(t *testing.T) {
	for entry, want := range map[string]remoteBase{
		"github.com/a/b/config/default?ref=v1":                {"https://github.com/a/b", "config/default", "v1"},
		"https://github.com/a/b":                              {"https://github.com/a/b", ".", ""},
		"https://git.example/x/a/b//deploy/?version=main":     {"https://git.example/x/a/b", "deploy", "main"},
		"https://git.example/a.git/deploy":                    {"https://git.example/a.git", "deploy", ""},
		"https://github.com/a/b/releases/download/v1/all.yml": {},
		"https://example.org/install/latest":                  {},
	} {
		got, err := parseRemote(entry)
		if got == nil {
			got = &remoteBase{}
		}
		if err != nil || *got != want {
			t.Errorf("%s: got %v, %v; want %v", entry, got, err, want)
		}
	}
}

func TestARemoteBaseRendersAgainWithoutItsServer(t *testing.T) {
	root := files{"app/deploy/kustomization.yaml": "resources: [a.yaml]", "app/deploy/a.yaml": configMap("a")}.write(t)
	script := exec.Command("sh", "-ec", "git init -qb main; git add .; git -c user.name=t -c user.email=t@example.org commit -qm a; git tag v1")
	script.Dir, script.Env = filepath.Join(root, "app"), []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	if output, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	git, err := exec.LookPath("git")
	must(t, err)
	url, online := serve(t, &cgi.Handler{
		Path: git, Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1"},
	})
	source := func(ref string) files {
		return files{"x/kustomization.yaml": "namespace: shop\nresources:\n- " + url + "/app//deploy" + ref}
	}
	checkAll(t, []example{
		{name: "a tag", options: online, files: source("?ref=v1"), items: "ConfigMap/shop/a"},
		{name: "a branch", options: online, files: source("?ref=main"), items: "ConfigMap/shop/a"},
		{name: "no ref", options: online, files: source(""), items: "ConfigMap/shop/a", warning: "has no ?ref="},
		{name: "a wrong ref", options: online, files: source("?ref=v2"), fails: `"v2"`},
	})
}
