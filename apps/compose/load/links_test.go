package load

import (
	"cmp"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/exposed"
)

func TestAContainersLinkIsNotFollowed(t *testing.T) {
	top, peer := t.TempDir(), t.TempDir()
	t.Chdir(top)
	if err := cmp.Or(
		os.Mkdir("data", 0o755), os.Mkdir("theirs", 0o755), os.Mkdir("private", 0o700), os.Mkdir("sub", 0o755),
		exposed.Note(peer, top+"/theirs"), exposed.Note(peer, top),
		os.Symlink("../private", "data/link"), os.Symlink("../private", "theirs/link"), os.Symlink("private", "mine"),
		os.WriteFile("private/f", []byte("A=b"), 0o600), os.WriteFile("private/c.yaml", []byte("services: {c: {image: a}}"), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		"volumes: ['@:/x']}", "env_file: @/f}", "label_file: @/f}", "build: @}", "build: {context: ., dockerfile: @/f}}",
		"build: {context: ., additional_contexts: {x: @}}}", "secrets: [s]}\nsecrets: {s: {file: @/f}}",
		"configs: [s]}\nconfigs: {s: {file: @/f}}", "extends: {file: @/c.yaml, service: c}}",
		"}\ninclude: [@/c.yaml]", "}\ninclude: [sub/nested.yaml]",
	} {
		for link, refused := range map[string]bool{"./data/link": true, "./theirs/link": true, "./mine": false} {
			file := "services:\n  a: {image: a, volumes: ['./data:/data']}\n  b: {image: a, " + strings.ReplaceAll(text, "@", link)
			if err := cmp.Or(os.WriteFile("compose.yaml", []byte(file), 0o600),
				os.WriteFile("sub/nested.yaml", []byte("include: [../"+link+"/c.yaml]"), 0o600)); err != nil {
				t.Fatal(err)
			}
			if _, _, err := Project(t.Context(), Options{DataDir: peer}); (err != nil || refused) && (!refused || !errors.As(err, new(*exposed.LinkError))) {
				t.Errorf("%s with %s: %v", text, link, err)
			}
			if _, _, err := Project(t.Context(), Options{DataDir: peer, NoEnvFiles: true}); err != nil {
				t.Errorf("%s with %s cannot be taken down: %v", text, link, err)
			}
		}
	}
}
