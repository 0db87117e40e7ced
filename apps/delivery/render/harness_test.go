package render

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	chart "helm.sh/helm/v4/pkg/chart/v2"
)

// files are a source's, by their paths. A content that begins with "-> " is a link.
type files map[string]string

func (f files) write(t *testing.T) (root string) {
	t.Helper()
	root = t.TempDir()
	for name, content := range f {
		name = filepath.Join(root, name)
		must(t, os.MkdirAll(filepath.Dir(name), 0o755))
		if target, isLink := strings.CutPrefix(content, "-> "); isLink {
			must(t, os.Symlink(target, name))
		} else {
			must(t, os.WriteFile(name, []byte(content), 0o644))
		}
	}
	return root
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// example is a source, and what it renders to.
type example struct {
	name    string
	files   files
	options Options
	// items are all that is rendered, has are parts of its description, and lacks are none.
	items, used    string
	has, lacks     []string
	warning, fails string
}

func (e example) check(t *testing.T) *Contents {
	t.Helper()
	o := e.options
	o.Root, o.Name, o.Namespace = e.files.write(t), "site", "default"
	c, err := Render(t.Context(), o)
	if e.fails != "" {
		if err == nil || !strings.Contains(err.Error(), e.fails) || strings.Contains(err.Error(), o.Root) {
			t.Fatalf("got the error %v\nwant %q", err, e.fails)
		}
		checkLacks(t, err.Error(), e.lacks)
		return nil
	}
	must(t, err)
	if got := itemsOf(c); got != e.items {
		t.Errorf("got %s\nwant %s", got, e.items)
	}
	description := describe(c, o.Root)
	for _, part := range e.has {
		if !strings.Contains(description, part) {
			t.Errorf("no %s in\n%s", part, description)
		}
	}
	checkLacks(t, description, e.lacks)
	if got := strings.Join(c.Warnings, "\n"); !strings.Contains(got, e.warning) || e.warning == "" && got != "" {
		t.Errorf("got the warnings %q, want %q", got, e.warning)
	}
	if got := strings.Join(c.Used, " "); e.used != "" && got != e.used {
		t.Errorf("used %s\nwant %s", got, e.used)
	}
	if again := describeFromUsed(t, c, o); again != description {
		t.Errorf("the used files %v render to\n%s\nand all to\n%s", c.Used, again, description)
	}
	return c
}

func checkLacks(t *testing.T, text string, parts []string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(text, part) {
			t.Errorf("%s is in\n%s", part, text)
		}
	}
}

func checkAll(t *testing.T, examples []example) {
	for _, e := range examples {
		t.Run(e.name, func(t *testing.T) { e.check(t) })
	}
}

// describeFromUsed renders a copy of the used files, without downloads.
func describeFromUsed(t *testing.T, c *Contents, o Options) string {
	t.Helper()
	kept := files{}
	for _, used := range c.Used {
		must(t, filepath.WalkDir(filepath.Join(o.Root, used), func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			relative := strings.TrimPrefix(name, o.Root)
			if target, notLink := os.Readlink(name); notLink == nil {
				kept[relative] = "-> " + target
				return nil
			}
			content, err := os.ReadFile(name)
			kept[relative] = string(content)
			return err
		}))
	}
	o.Root, o.Download = kept.write(t), false
	again, err := Render(t.Context(), o)
	must(t, err)
	return describe(again, o.Root)
}

func itemsOf(c *Contents) string {
	var items []string
	for _, o := range c.Objects {
		items = append(items, strings.Replace(o.GetKind()+"/"+o.GetNamespace()+"/"+o.GetName(), "//", "/", 1))
	}
	for _, r := range c.Releases {
		items = append(items, "release/"+r.Namespace+"/"+r.Name)
	}
	for _, p := range c.Projects {
		items = append(items, "project/"+p.Name)
	}
	slices.Sort(items)
	return strings.Join(items, " ")
}

// describe is all of the contents as lines of JSON, in any order.
func describe(c *Contents, root string) string {
	var lines []string
	add := func(values ...any) {
		text, err := json.Marshal(values)
		lines = append(lines, fmt.Sprint(strings.ReplaceAll(string(text), root, "ROOT"), err))
	}
	for _, o := range c.Objects {
		add(o.Object)
	}
	for _, r := range c.Releases {
		loaded := r.Chart.(*chart.Chart)
		add(r.Name, r.Values, loaded.Metadata.Version, loaded.Values, len(loaded.Raw), len(loaded.Dependencies()))
	}
	for _, p := range c.Projects {
		contents := map[string]string{}
		for name, secret := range p.Secrets {
			contents[name] = secret.Content
		}
		add(p.Name, p.Services, contents)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func configMap(name string, more ...string) string {
	return "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: " + name + "\n" + strings.Join(append(more, ""), "\n")
}

func deployment(replicas, image string) string {
	return "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: web\nspec:\n  replicas: " + replicas +
		"\n  template:\n    spec:\n      containers:\n      - name: web\n        image: " + image + "\n"
}

func helmRelease(name string, spec ...string) string {
	return "apiVersion: delivery.rookery.io/v1\nkind: HelmRelease\nmetadata:\n  name: " + name + "\nspec:\n  " +
		strings.Join(spec, "\n  ") + "\n"
}

func chartYAML(name string, more ...string) string {
	return "apiVersion: v2\nname: " + name + "\nversion: 1.0.0\n" + strings.Join(more, "\n")
}

func variables(pairs ...string) Options {
	o := Options{Variables: map[string]string{}}
	for pair := range slices.Chunk(pairs, 2) {
		o.Variables[pair[0]] = pair[1]
	}
	return o
}

// encrypted is a file that the real sops has made, for the key of withKey.
func encrypted(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile("../sops/testdata/encrypted/" + name)
	must(t, err)
	return string(content)
}

func withKey(t *testing.T) Options {
	return Options{Secret: map[string][]byte{"site.agekey": []byte(encrypted(t, "../test.agekey"))}}
}
