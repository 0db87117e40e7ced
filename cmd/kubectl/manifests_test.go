package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
	"k8s.io/cli-runtime/pkg/resource"
)

func TestDuplicates(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"a.yaml":     "kind: ConfigMap\ndata:\n  a: one\n  b: two\n  a: three\n",
		"b.yaml":     "kind: A\n---\nkind: B\nkind: C\n",
		"c.json":     `{"kind": "A", "spec": {"x": 1, "x": 2}}`,
		"notes.txt":  "a: 1\na: 2\n",
		"fine.yml":   "kind: A\n# a: 1\na: 2\n",
		"sub/d.yaml": "a: 1\na: 2\n",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	const last = " is there twice; the last one counts"
	top := []string{dir + `/a.yaml, line 5: "a"` + last, dir + `/b.yaml, document 2, line 2: "kind"` + last, dir + `/c.json, line 1: "x"` + last}
	for _, tt := range []struct {
		name      string
		recursive bool
		want      []string
	}{
		{dir + "/a.yaml", false, top[:1]},
		{dir, false, top},
		{dir, true, append(slices.Clone(top), dir+`/sub/d.yaml, line 2: "a"`+last)},
		{dir + "/a*.yaml", false, top[:1]},
		{dir + "/none.yaml", false, nil},
		{"https://example.com/a.yaml", false, nil},
	} {
		m := manifests{recursive: tt.recursive, duplicates: true}
		if _, err := m.inspect(tt.name); err != nil {
			t.Error(err)
		}
		if have := m.warnings; !slices.Equal(have, tt.want) {
			t.Errorf("%s: have\n%s\nwant\n%s", tt.name, strings.Join(have, "\n"), strings.Join(tt.want, "\n"))
		}
	}
}

// What was looked at in the standard input is read again by kubectl.
func TestDuplicatesInStandardInput(t *testing.T) {
	text := "a: 1\na: 2\n" + strings.Repeat("# long\n", 100_000)
	file := filepath.Join(t.TempDir(), "in")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	stdin := os.Stdin
	defer func() { os.Stdin = stdin }()
	var err error
	if os.Stdin, err = os.Open(file); err != nil {
		t.Fatal(err)
	}
	m := manifests{duplicates: true}
	if _, err := m.inspect("-"); err != nil {
		t.Fatal(err)
	}
	if have := m.warnings; len(have) != 1 || !strings.HasPrefix(have[0], "standard input, line 2") {
		t.Errorf("have %q", have)
	}
	if again, err := io.ReadAll(os.Stdin); err != nil || string(again) != text {
		t.Errorf("%d bytes are left, %v", len(again), err)
	}
}

// However a manifest was saved, kubectl gets all of its objects, or none and the reason.
func TestManifestsAreReadWholeOrRefused(t *testing.T) {
	const a, b = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: b}\n"
	const both = a + "---\n" + b
	cr := strings.NewReplacer("\n", "\r").Replace
	utf16 := func(order unicode.Endianness, mark unicode.BOMPolicy, text string) string {
		encoded, err := unicode.UTF16(order, mark).NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		return encoded
	}
	// file and pipe are the names of the objects, or a part of the error.
	for name, tt := range map[string]struct{ text, file, pipe string }{
		"LF":                {both, "a b", "a b"},
		"leading, trailing": {"---\n" + both + "...\n---\n# nothing\n", "a b", "a b"},
		"dashes in a value": {a + "data:\n  x: |\n    ---\n    ...\n---\n" + b, "a b", "a b"},
		"CRLF":              {strings.ReplaceAll(both, "\n", "\r\n"), "a b", "a b"},
		"BOM":               {"\ufeff---\n" + both, "a b", "a b"},
		"UTF-16":            {utf16(unicode.LittleEndian, unicode.UseBOM, both), "a b", "a b"},
		"UTF-16, big":       {utf16(unicode.BigEndian, unicode.UseBOM, both), "a b", "a b"},
		"UTF-16, no mark":   {utf16(unicode.LittleEndian, unicode.IgnoreBOM, both), "save it as UTF-8", "save it as UTF-8"},
		"CR, one object":    {cr(a), "a", "a"},
		"CR":                {cr(both), "has CR line ends", "a b"},
		"CR, leading":       {cr("---\n" + both), "has CR line ends", "a b"},
		"CR in UTF-16":      {utf16(unicode.LittleEndian, unicode.UseBOM, cr(both)), "has CR line ends", "a b"},
		"end marker":        {a + "...\n" + b, "only the first", "only the first"},
		"files joined":      {"\ufeff---\n" + a + "\ufeff---\n" + b, "byte order mark", "a b"},
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, "all.yaml")
		if err := os.WriteFile(file, []byte(tt.text), 0o644); err != nil {
			t.Fatal(err)
		}
		pipe, err := pipeOf([]byte(tt.text))
		if err != nil {
			t.Fatal(err)
		}
		for source, want := range map[string]string{file: tt.file, dir: tt.file, pathOf(pipe): tt.pipe} {
			got, err := objectsIn(source)
			if err == nil && got != want || err != nil && (len(want) <= 3 || !strings.Contains(err.Error(), want)) {
				t.Errorf("%s, from %s: %q, %v; want %q", name, source, got, err, want)
			}
		}
		pipe.Close()
	}
}

// objectsIn names the objects that kubectl reads from a source after it was inspected.
func objectsIn(source string) (string, error) {
	var m manifests
	defer m.close()
	source, err := m.inspect(source)
	if err != nil {
		return "", err
	}
	infos, err := resource.NewLocalBuilder().Unstructured().Path(false, source).Do().Infos()
	var names []string
	for _, info := range infos {
		names = append(names, info.Name)
	}
	return strings.Join(names, " "), err
}

func TestSuccessors(t *testing.T) {
	message := func(kind, version string) string {
		return `error: resource mapping not found for name: "x" namespace: "" from "x.yaml": no matches for kind "` + kind + `" in version "` + version + "\"\nensure CRDs are installed first"
	}
	for _, tt := range []struct{ kind, version, want string }{
		{"Ingress", "extensions/v1beta1", "write apiVersion: networking.k8s.io/v1,"},
		{"Deployment", "extensions/v1beta1", "write apiVersion: apps/v1,"},
		{"HorizontalPodAutoscaler", "autoscaling/v2beta2", "write apiVersion: autoscaling/v2,"},
		{"PodDisruptionBudget", "policy/v1beta1", "write apiVersion: policy/v1,"},
		{"PodSecurityPolicy", "policy/v1beta1", "pod-security.kubernetes.io/enforce"},
		{"Certificate", "cert-manager.io/v1", ""},
	} {
		var out bytes.Buffer
		fatal(&out, message(tt.kind, tt.version))
		added := strings.TrimPrefix(out.String(), message(tt.kind, tt.version)+"\n")
		if tt.want == "" && added != "" || !strings.Contains(added, tt.want) || strings.Count(added, "\n") > 1 {
			t.Errorf("%s of %s: %q, want %q", tt.kind, tt.version, added, tt.want)
		}
	}
}

func TestComposeFilesAreSentOn(t *testing.T) {
	for text, isCompose := range map[string]bool{
		"version: '3'\nservices:\n  web: {image: a}\n": true, "include:\r\n- a.yaml\r\n": true,
		"kind: ConfigMap\ndata:\n  services: x\n": false, "kind: Own\nservices: []\n": false,
	} {
		err := new(manifests).judge("a.yaml", []byte(text))
		if got := err != nil && strings.Contains(err.Error(), "rookery compose -f"); got != isCompose {
			t.Errorf("%q: %v", text, err)
		}
	}
}
