package render

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestWalk(t *testing.T) {
	a, b := configMap("a"), configMap("b")
	checkAll(t, []example{
		{name: "all depths, and no hidden files", items: "ConfigMap/a ConfigMap/b", used: "a.yaml x/y/b.YML",
			files: files{"a.yaml": a, "x/y/b.YML": b, ".github/c.yaml": configMap("c"), "README.md": "",
				"empty.yaml": "# off\n"}},
		{name: "a path", options: Options{Path: "/x/"}, items: "ConfigMap/b", files: files{"a.yaml": a, "x/b.yaml": b}},
		{name: "a file", options: Options{Path: "a.txt"}, items: "ConfigMap/a", files: files{"a.txt": a, "b.yaml": b}},
		{name: "ignore files above and below", options: Options{Path: "x"}, items: "ConfigMap/a",
			files: files{
				".sourceignore": "# all but\r\n/*\r\n!/x/\r\n*.old.yaml\r\n", "x/.sourceignore": "drafts/\n", "x/a.yaml": a,
				"x/b.old.yaml": b, "x/drafts/b.yaml": b, "x/drafts/kustomization.yaml": "broken",
			}},
		{name: "links", options: Options{Path: "sites/one"}, items: "ConfigMap/a", used: "apps/a/a.yaml sites/one/a",
			files: files{"apps/a/a.yaml": a, "apps/a/loop": "-> .", "apps/b/b.yaml": b, "sites/one/a": "-> ../../apps/a"}},
		{name: "files of other tools", items: "ConfigMap/a", used: "a.yaml",
			warning: "right): grafana.yaml, kind.yaml, mkdocs.yml, play.yml, renovate.json",
			files: files{
				"a.yaml": a, "renovate.json": `{"extends": []} // x`, "mkdocs.yml": "emoji: !!python/name:x.y\n",
				"play.yml": "- hosts: {{ all }}\n", "grafana.yaml": "apiVersion: 1\ndatasources: []\n",
				"kind.yaml": "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n",
			}},
		{name: "the same object twice", items: "ConfigMap/a", files: files{"a.yaml": a, "b.yaml": a}},
		{name: "two objects of one name",
			fails: "ConfigMap default/a is defined twice, by a.yaml: line 1 and by b.yaml: line 1",
			files: files{"a.yaml": a, "b.yaml": configMap("a", "  namespace: default")}},
		{name: "saved by Notepad", items: "ConfigMap/a", files: files{"a.yaml": a, "b.yaml.txt": b, "c.txt": ""},
			warning: "b.yaml.txt is left out: remove .txt"},
		{name: "nothing", files: files{"a.yaml": "---\n"}, fails: "the source has no manifest"},
		{name: "no such path", options: Options{Path: "x"}, files: files{"a.yaml": a}, fails: "x does not exist"},
		{name: "a path outside", options: Options{Path: "../x"}, fails: "../x is outside"},
		{name: "a link outside", files: files{"a.yaml": "-> ../a.yaml"}, fails: "a.yaml is outside"},
		{name: "an absolute link", files: files{"a.yaml": "-> /nowhere"}, fails: "a.yaml is a link to /nowhere"},
		{name: "a loop of links", files: files{"a.yaml": "-> a.yaml"}, fails: "a loop of links"},
	})
}

func TestManifests(t *testing.T) {
	a := configMap("a")
	one := func(content string) files { return files{"a.yaml": content, "z.yaml": configMap("z")} }
	utf16 := "\xff\xfe" + strings.Join(strings.Split(a, ""), "\x00") + "\x00"
	checkAll(t, []example{
		{name: "documents",
			files: one("\ufeff---\r\n" + strings.ReplaceAll(a, "\n", "\r\n") + "---\n# x\n---\n" + configMap("b")),
			items: "ConfigMap/a ConfigMap/b ConfigMap/z"},
		{name: "UTF-16", files: one(utf16), items: "ConfigMap/a ConfigMap/z"},
		{name: "a list in JSON", items: "Secret/a", has: []string{`"x":"😀/"`}, files: files{"a.json": "{\n\t" +
			`"apiVersion": "v1", "kind": "SecretList", "items": [{"metadata": {"name": "a"}, "x": "\ud83d\ude00\/"}]}`}},
		{name: "scalars as kubectl reads them", items: "ConfigMap/a ConfigMap/z",
			files: one(configMap("a", "x: &x {b: yes, d: 2024-01-02, m: 0644, n: 9007199254740993, s: 'no', 80: p}", "z: {<<: *x}")),
			has:   []string{`"z":{"80":"p","b":true,"d":"2024-01-02","m":420,"n":9007199254740993,"s":"no"}`}},
		{name: "a tab", files: one(a + "data:\n\tx: y\n"), fails: "line 6 has a tab"},
		{name: "a merge conflict", files: one("<<<<<<< HEAD\n" + a + "=======\n"), fails: "line 1 begins a merge conflict"},
		{name: "a key twice", files: one(a + a), fails: `a.yaml: line 5: mapping key "apiVersion" already defined`},
		{name: "a misspelt apiVersion", files: one(strings.Replace(a, "apiV", "apiv", 1)), fails: "has no apiVersion"},
		{name: "a misspelt metadata", files: one(strings.Replace(a, "meta", "mta", 1)), fails: "has no metadata.name"},
		{name: "cut off", files: one("apiVersion: apps/v1\n"), fails: "has no kind"},
		{name: "a stray separator", files: one(a + "---\ndata: {}\n"),
			fails: "a.yaml: line 6: the document has no apiVersion"},
		{name: "a template", files: one(configMap("{{ name }}")), fails: "line 4: a key is not a string"},
		{name: "a number as a label", files: one(configMap("a", "  labels: {v: 1}")),
			fails: "metadata.labels of ConfigMap a"},
		{name: "not UTF-8", files: one(configMap("a", "# caf\xe9")), fails: "line 5 is not UTF-8"},
		{name: "broken JSON", files: one("{\"apiVersion\": \"v1\",\n\"kind\": \"x\"\n\"a\": 1}"), fails: "a.yaml: line 3"},
		{name: "a misnamed kustomization", fails: "named kustomization.yaml",
			files: one("apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n")},
	})
}

func TestVariables(t *testing.T) {
	site := variables("N", "3", "ON", "true", "TAG", "1.10", "NO", "no", "EMPTY", "", "YAML", "a\nb: ${site.N}")
	for written, want := range map[string]string{
		`x: ${site.N}`:                            `"x":3}`,
		`x: "${site.N}"`:                          `"x":"3"`,
		`x: ${site.ON}`:                           `"x":true`,
		`x: ${site.TAG}`:                          `"x":"1.10"`,
		`x: ${site.NO}`:                           `"x":"no"`,
		`x: ${site.EMPTY}`:                        `"x":""`,
		`x: ${site.YAML}`:                         `"x":"a\nb: ${site.N}"`,
		`x: ${site.EMPTY:-4}${site.UNSET:-2}`:     `"x":42`,
		`x: $${site.N} $$${site.N} ${HOME} $$ $x`: `"x":"${site.N} $3 ${HOME} $$ $x"`,
		`x-${site.N}: 1 # ${site.UNSET}`:          `"x-3":1`,
		"data:\n  id: ${site.N}":                  `"id":"3"`,
		"env:\n- value: ${site.N}":                `"value":"3"`,
		"x: >\n  a\n   ${site.N}\n  b":            `"x":"a\n 3\nb\n"`,
	} {
		plain := example{options: site, files: files{"a.yaml": configMap("a", written)}, items: "ConfigMap/a",
			has: []string{want}}
		t.Run(written, func(t *testing.T) {
			plain.check(t)
			plain.files["kustomization.yaml"] = "resources: [a.yaml]"
			plain.check(t)
		})
	}
	for written, want := range map[string]string{
		`x: ${site.MISSING}`:       "a.yaml: line 5: the site has no variable MISSING",
		`x: ${site.tag}`:           "did you mean TAG?",
		`x: ${site.N`:              "is not a valid variable",
		`x: ${site.A:-${site.N}}`:  "is not a valid variable",
		`x: [${site.N}, "a", "b"]`: "put quotes around it",
	} {
		t.Run(written, func(t *testing.T) {
			example{options: site, files: files{"a.yaml": configMap("a", written)}, fails: want}.check(t)
		})
	}
}

func TestNearMissesOfVariables(t *testing.T) {
	for written, want := range map[string]string{
		"x: ${city}": "a.yaml: ${city} stays as it is", "x: ${city:=a}": "write ${site.city}",
		"x: ${ site.town }": "write ${site.town}", "x: ${Site.town}": "write ${site.town}",
		"x: $${city} ${town} ${site.city}\n# ${city}": "",
	} {
		t.Run(written, func(t *testing.T) {
			example{options: variables("city", "Oslo"), files: files{"a.yaml": configMap("a", written)}, items: "ConfigMap/a",
				warning: want}.check(t)
		})
	}
}

func TestEncryptedManifests(t *testing.T) {
	secret, whole := encrypted(t, "secret.yaml"), encrypted(t, "whole.secret.yaml")
	checkAll(t, []example{
		{name: "decrypted", options: withKey(t), files: files{"s.yaml": whole}, items: "Secret/db Secret/mail",
			has: []string{`"answer":"yes"`, `"password":"correct-horse","pin":"1234"`}, lacks: []string{"sops"}},
		{name: "no key", files: files{"s.yaml": secret}, fails: "s.yaml: no age key fits: it is encrypted for age1"},
		{name: "no key is needed for what is no manifest", items: "ConfigMap/a", warning: "right): talos.yaml",
			files: files{"a.yaml": configMap("a"), "talos.yaml": encrypted(t, "types.yaml")}},
		{name: "a damaged key", options: Options{Secret: map[string][]byte{"a.agekey": []byte("AGE-SECRET-KEY-1XYZ")}},
			fails: "a.agekey of the Source's Secret is not an age identity", lacks: []string{"XYZ"}},
		{name: "changed", options: withKey(t), files: files{"s.yaml": strings.Replace(secret, "name: db", "name: x", 1)},
			fails: "s.yaml: it was changed"},
		{name: "without its metadata", options: withKey(t), files: files{"s.yaml": secret[:strings.Index(secret, "sops:")]},
			fails: "s.yaml: it has values that SOPS has encrypted, and has lost"},
		{name: "for any site", options: Options{AnySite: true}, items: "Secret/db Secret/mail", used: "s.yaml w.yaml",
			files: files{"s.yaml": secret, "w.yaml": whole}},
		{name: "an error of a library has no plaintext", options: withKey(t), fails: "***", lacks: []string{"battery-staple"},
			files: files{".env": encrypted(t, "app.env"), "compose.yaml": "services: {a: {image: a, ports: ['$PASSWORD']}}"}},
	})
}

func TestConceal(t *testing.T) {
	f := files{"s.yaml": encrypted(t, "whole.secret.yaml")}
	c := example{options: withKey(t), files: f, items: "Secret/db Secret/mail"}.check(t)
	cause := fmt.Errorf("Secret mail in %s/a: %s, %q, Y29ycmVjdC1ob3JzZQ==", c.root, "correct-horse", "first line\nsecond line\n")
	if err := c.Conceal(cause); err.Error() != `Secret mail in a: ***, "***", ***` || !errors.Is(err, cause) || c.Conceal(nil) != nil {
		t.Errorf("got %v", err)
	}
}

func TestHooksOutsideARelease(t *testing.T) {
	job := func(annotation string) files {
		return files{
			"a.yaml": configMap("a"),
			"j.yaml": "apiVersion: batch/v1\nkind: Job\nmetadata: {name: j, annotations: {" + annotation + "}}",
		}
	}
	const hook, without, with = "argocd.argoproj.io/hook: ", "ConfigMap/a", "ConfigMap/a Job/j"
	checkAll(t, []example{
		{name: "before", files: job(hook + "PreSync"), items: with, warning: "the PreSync hook j runs as a plain Job"},
		{name: "several", files: job(hook + "'SyncFail,Sync'"), items: with, warning: "plain Job"},
		{name: "a failure", files: job(hook + "SyncFail"), items: without, warning: "is left out"},
		{name: "a deletion", files: job(hook + "PostDelete"), items: without, warning: "is left out"},
		{name: "Helm's", files: job("helm.sh/hook: pre-delete"), items: without, warning: "is left out"},
		{name: "a wave", files: job("argocd.argoproj.io/sync-wave: '1'"), items: with, warning: "sync waves"},
	})
}
