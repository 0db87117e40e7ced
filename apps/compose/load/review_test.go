package load

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func put(name, text string) error { return os.WriteFile(name, []byte(text), 0o600) }

// gainsOf reads the project here, and returns what had to be accepted.
func gainsOf(t *testing.T, peer string, answer error) (asked string) {
	t.Helper()
	_, _, err := Project(t.Context(), Options{DataDir: peer, Accept: func(_ string, gains []string) error {
		asked = strings.Join(gains, "; ")
		return answer
	}})
	if asked == "" && err != nil || asked != "" && !errors.Is(err, answer) {
		t.Fatalf("asked for %q: %v", asked, err)
	}
	return asked
}

func TestAContainersEditGainsNothingUnseen(t *testing.T) {
	const base = "services:\n  a: {image: a, cap_add: [NET_ADMIN], volumes: ['.:/app', '/srv/a:/a:ro']}\n"
	top, peer, private := t.TempDir(), t.TempDir(), t.TempDir()
	t.Chdir(top)
	check(t, put("compose.yaml", base), put(private+"/f", "A=b"), put("empty.yaml", "services: {}"))
	if asked := gainsOf(t, peer, nil); asked != "" {
		t.Errorf("the first up asks for %s", asked)
	}
	check(t, exposed.Note(peer, top), os.Symlink(private, "link"))
	for keys, want := range map[string]string{
		"ports: ['80:80'], build: ., volumes: ['./new:/n', 'v:/v']}\nvolumes: {v: {}}": "",

		"privileged: true, pid: host}":                       "pid: host; privileged: true",
		"devices: [/dev/x], profiles: [p]}":                  "devices: /dev/x",
		"volumes: ['/srv/a:/a']}":                            "/srv/a for writing",
		"volumes: ['./link:/a:ro']}":                         private,
		"volumes: ['/etc/localtime:/t:ro']}":                 "",
		"volumes: ['/etc/localtime:/t']}":                    "/etc/localtime for writing",
		"env_file: link/f}":                                  private + "/f",
		"}\ninclude: [{path: empty.yaml, env_file: link/f}]": private + "/f",
		"networks: [n]}\nnetworks: {n: {name: host}}":        "network_mode: host",
		"}\nname: other":                                     "name: other",
	} {
		check(t, put("compose.yaml", base+"  b: {image: b, "+keys))
		if asked := gainsOf(t, peer, os.ErrPermission); asked != want {
			t.Errorf("%s asks for %q, want %q", keys, asked, want)
		}
	}
	check(t, put("compose.yaml", base+"  b: {image: b, env_file: link/f}"))
	if first, second := gainsOf(t, peer, nil), gainsOf(t, peer, nil); first == "" || second != "" {
		t.Errorf("it asks for %q, and then for %q", first, second)
	}
	check(t, put("compose.yaml", base+"  b: {image: b, ipc: host, env_file: link/f}"))
	swap := func(string, []string) error {
		return errors.Join(os.Remove("link"), os.Symlink(peer, "link"), put(peer+"/f", ""))
	}
	if _, _, err := Project(t.Context(), Options{DataDir: peer, Accept: swap}); !errors.As(err, new(*exposed.LinkError)) {
		t.Errorf("a link that changes after the review: %v", err)
	}
}

func TestAMountedDotEnvIsReviewed(t *testing.T) {
	t.Chdir(t.TempDir())
	peer := t.TempDir()
	check(t, put("compose.yaml", "services: {a: {image: a, volumes: ['./.env:/.env', '$D:/d:ro']}}"), put(".env", "D=/srv/a"))
	first := gainsOf(t, peer, nil)
	check(t, put(".env", "D=/srv/b"))
	if second := gainsOf(t, peer, nil); first != "" || second != "/srv/b" {
		t.Errorf("it asks for %q, and then for %q", first, second)
	}
}

func TestIncludesAreReadAsTheyWereChecked(t *testing.T) {
	privileged.Require(t)
	top, peer := t.TempDir(), t.TempDir()
	t.Chdir(top)
	write := func(word string) {
		check(t, put("data/c.yaml", "services: {c: {image: "+word+", user: $U, label_file: ../data/l, build: .}}"),
			put("data/e", "U="+word), put("data/l", "l="+word))
	}
	check(t, os.Mkdir("data", 0o700), os.Mkdir("sub", 0o700), exposed.Note(peer, top+"/data"), put("compose.yaml",
		"include: [{path: data/c.yaml, env_file: data/e, project_directory: sub}]\nservices: {a: {image: a, volumes: [/last]}}"))
	write("checked")
	project, _, err := Project(t.Context(), Options{DataDir: peer, Refer: func(_, _, path string) error {
		if path == "/last" {
			write("swapped")
		}
		return nil
	}})
	check(t, err)
	if c := project.Services["c"]; c.Image != "checked" || c.User != "checked" || c.Labels["l"] != "checked" || c.Build.Context != top+"/sub" {
		t.Errorf("it has %s, %s, %v and %s", c.Image, c.User, c.Labels, c.Build.Context)
	}
}
