package load

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/types"
)

func projectOf(t *testing.T, files map[string]string, environment ...string) *types.Project {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		mode := os.FileMode(0o644)
		if strings.HasSuffix(name, ".key") {
			mode = 0o600
		}
		path := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
	}
	model, _, err := Project(t.Context(), Options{Directory: dir, Name: "shop", Environment: environment})
	if err != nil {
		t.Fatal(err)
	}
	return model
}

func collected(t *testing.T, model *types.Project) map[string]string {
	t.Helper()
	files, err := Options{}.Collect(model)
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{}
	for _, file := range files.Files {
		texts[file.Name] = file.Text
	}
	return texts
}

func TestCollectedFilesGiveTheSameServicesAndNoOtherVariables(t *testing.T) {
	model := projectOf(t, map[string]string{
		"compose.yaml": `
# image: $COMMENTED
services:
  web:
    image: nginx:${TAG}
    env_file: web.env
    environment: [PASSED, "ODD=${ODD}", "SAME_NAME=own", "ESCAPED=$$UNUSED"]
    volumes: ["./site.conf:/etc/site.conf:ro", "./tls.key:/tls.key:ro", "./data:/data"]
`,
		".env": "TAG=1\nUNUSED=private\nCOMMENTED=private\n", "web.env": "A=b\n", "site.conf": "on", "tls.key": "private",
		"notes.txt": "private",
	}, "PASSED=yes", "ODD=a \"b\" $c \\n 'd' #e\nf", "SAME_NAME=private", "CLOUD_TOKEN=private")
	texts := collected(t, model)
	if got := slices.Sorted(maps.Keys(texts)); !slices.Equal(got, []string{".env", "compose.yaml", "site.conf", "web.env"}) {
		t.Errorf("the files are %q", got)
	}
	if strings.Contains(texts[".env"], "private") {
		t.Errorf(".env has what no service gets:\n%s", texts[".env"])
	}
	was, is := model.Services["web"], projectOf(t, texts).Services["web"]
	if is.Image != was.Image || !maps.Equal(is.Environment.ToMapping(), was.Environment.ToMapping()) {
		t.Errorf("got %s with %q, want %s with %q", is.Image, is.Environment.ToMapping(), was.Image, was.Environment.ToMapping())
	}
}

func TestIncludedAndExtendedFilesAreCollected(t *testing.T) {
	texts := collected(t, projectOf(t, map[string]string{
		"compose.yaml": "include: [db.yaml]", "db.yaml": "services: {db: {extends: {file: base.yaml, service: base}}}",
		"base.yaml": "services: {base: {image: 'postgres:${TAG}'}}", ".env": "TAG=17\n",
	}))
	if image := projectOf(t, texts).Services["db"].Image; image != "postgres:17" {
		t.Errorf("%q give the image %s", texts, image)
	}
}

func TestAnEnvFileIsCollectedAsItIs(t *testing.T) {
	texts := collected(t, projectOf(t, map[string]string{
		"compose.yaml": "services: {web: {image: 'nginx:${TAG}', env_file: .env}}", ".env": "# mine\nA=b\n",
	}, "TAG=1"))
	if texts[".env"] != "# mine\nA=b\n" {
		t.Errorf(".env is %q", texts[".env"])
	}
}
