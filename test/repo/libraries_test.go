package repo

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// goList is `go list` with the tags of the Makefile.
func goList(t *testing.T, args ...string) []string {
	t.Helper()
	makefile, err := os.ReadFile("Makefile")
	if err != nil {
		t.Fatal(err)
	}
	tags := regexp.MustCompile(`(?m)^TAGS +:= (\S+)`).FindSubmatch(makefile)
	if tags == nil {
		t.Fatal("the Makefile has no TAGS")
	}
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"list", "-tags", string(tags[1])}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(out))
}

func TestSmallProgramsStaySmall(t *testing.T) {
	for program, without := range map[string][]string{
		"guard": {"k8s.io/", "net/http"}, "wireguard": {"k8s.io/", "net/http"}, "trial": {"k8s.io/"}, "witness": {"k8s.io/"},
		"dockersocket": {"k8s.io/client-go/kubernetes"}, "filetools": {"k8s.io/", "net/http"},
		"mount": {"k8s.io/"}, "passkey": {"k8s.io/"},
		"rookery": {"github.com/go-webauthn/", "github.com/boombuler/"},
	} {
		for _, path := range goList(t, "-deps", "./cmd/"+program) {
			if slices.ContainsFunc(without, func(prefix string) bool { return strings.HasPrefix(path, prefix) }) {
				t.Errorf("cmd/%s links %s, which takes memory whether it is used or not", program, path)
			}
		}
	}
}

func TestOnlyDeliveryLinksHelmAndGit(t *testing.T) {
	for _, path := range goList(t, "-deps", "./cmd/rookery", "./cmd/kubectl") {
		if strings.HasPrefix(path, "helm.sh/") || strings.HasPrefix(path, "github.com/go-git/") || strings.HasPrefix(path, "oras.land/") {
			t.Errorf("rookery or its kubectl links %s; that is for cmd/delivery", path)
		}
	}
}

// A template that can be executed makes the linker keep every exported method.
func TestTagsKeepTemplatesOut(t *testing.T) {
	for _, path := range goList(t, "-f", `{{join .Imports " "}}`, "google.golang.org/grpc", "github.com/wneessen/go-mail") {
		if path == "golang.org/x/net/trace" || strings.HasSuffix(path, "/template") {
			t.Errorf("gRPC or go-mail imports %s: has its build tag changed?", path)
		}
	}
}

// The page names, for each workaround, the test that holds it.
func TestLibrariesPageNamesTestsThatExist(t *testing.T) {
	page, err := os.ReadFile("docs/design/libraries.md")
	if err != nil {
		t.Fatal(err)
	}
	declared, err := exec.CommandContext(t.Context(), "grep", "-rhoE", "--include=*_test.go", "--exclude-dir=bin",
		`^func Test\w+`, ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range regexp.MustCompile(`\bTest[A-Z]\w+`).FindAllString(string(page), -1) {
		if !slices.Contains(strings.Fields(string(declared)), name) {
			t.Errorf("there is no %s", name)
		}
	}
}

func TestOnlyMountLinksFUSE(t *testing.T) {
	if slices.Contains(goList(t, "-deps", "./cmd/rookery"), "github.com/hanwen/go-fuse/v2/fuse") {
		t.Error("rookery links go-fuse; that is for cmd/mount")
	}
}
