package main

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
)

// onPretendPeer has commands reach a [pretendPeer], and returns a directory for their files.
func onPretendPeer(t *testing.T) string {
	dir := noCluster(t)
	pretendPeer(t, os.Getenv("KUBECONFIG"))
	return dir
}

func TestHabitsAndSlips(t *testing.T) {
	t.Chdir(onPretendPeer(t))
	for line, want := range map[string]string{
		"kubeconfig --user=":                               "error: --user is empty",
		"backup save b --volumes=":                         "error: --volumes is empty",
		"image load a --peer h1 --peer h2":                 `error: --peer takes one value, but got "h1" and "h2"`,
		"peers -o yaml --json":                             "error: the output can be yaml or json, not both",
		"peers --json -o yaml":                             "error: the output can be json or yaml, not both",
		"peers -o wide -o wide":                            "Bearer first",
		"peers --context= --context there":                 "Bearer second",
		"rebalance --yes=maybe":                            "error: --yes takes no value but true or false",
		"rebalance --dry-run=clinet":                       "choose true, false, or kubectl's client",
		"rebalance --dry-run=none -o json":                 "add --dry-run",
		"backup restore f --dry-run=client":                "--dry-run and --empty-volumes are for",
		"backup verify empty --secrets-keys yes":           "name a file with what `rookery backup keys` printed",
		"version --client":                                 "rookery unknown",
		"token rm a":                                       "revoke token",
		"volume ls --help":                                 "rookery volumes list",
		"net -n shop svc/web":                              "service shop/web:",
		"net service/web":                                  "service default/web:",
		"net services/web":                                 "service services/web:",
		"net -n shop services/web":                         "service shop/web:",
		"net -n shop pvc/web":                              "write its name alone",
		"peers rm node/h1":                                 "volumes are on h1 ",
		"bundle -o json":                                   "here -o names the file",
		"console --address https://192.0.2.1:6443":         "https://192.0.2.1:6443/console/#link=",
		"console --address http://192.0.2.1:6443":          "error: --address",
		"console --address 192.0.2.1":                      "https://192.0.2.1:",
		"console --address https://console.example.org/x/": "https://console.example.org/console/#link=",
	} {
		if got := typed(t, line, ""); !strings.Contains(got, want) {
			t.Errorf("rookery %s: want %q in\n%s", line, want, got)
		}
	}
}

func TestAServerNeedsNoScheme(t *testing.T) {
	onPretendPeer(t)
	cfg, err := clientConfig()
	if err != nil {
		t.Fatal(err)
	}
	if got := typed(t, "peers -s "+strings.TrimPrefix(cfg.Host, "https://"), ""); !strings.Contains(got, "Bearer first") {
		t.Error(got)
	}
}

func TestWhatMayBeEmptyOrRepeated(t *testing.T) {
	noCluster(t)
	for _, args := range [][]string{
		{"up", "--lan-zone=", "--port=1", "--port=2"},
		{"kubeconfig", "--group=a", "--group=b"},
		{"upgrade", "--ssh=a=b", "--ssh=c=d"},
		{"reset", "--yes", "--yes=false"},
	} {
		if _, _, err := parse(t, args...); err != errRan {
			t.Errorf("%q: %v", args, err)
		}
	}
	if _, _, err := parse(t, "volumes", "export", "data", ""); err == nil || !strings.Contains(err.Error(), "2 is empty") {
		t.Errorf("an empty argument: %v", err)
	}
}

func TestAMistypedCheckIsNoWarning(t *testing.T) {
	noCluster(t)
	for _, line := range []string{"status --check --bogus", "status --bogus --check", "status --check stray"} {
		var coded checkError
		if _, _, err := parse(t, strings.Fields(line)...); !errors.As(err, &coded) || coded.code != exitUnknown {
			t.Errorf("%s: %#v", line, err)
		}
	}
}

func TestAPIURL(t *testing.T) {
	for text, want := range map[string]string{
		"pi1": "https://pi1:6443", "192.0.2.1:443": "https://192.0.2.1:443",
		"fd00::1": "https://[fd00::1]:6443", "[fd00::1]": "https://[fd00::1]:6443", "[fd00::1]:9": "https://[fd00::1]:9",
		"https://proxy": "https://proxy", "https://proxy:9/site": "https://proxy:9/site",
		"http://pi1:6443": "", "https://": "", ":6443": "", "pi1:port": "", "a b": "", "a:1:2": "",
	} {
		if got, err := apiURL(text, "6443"); (err == nil) != (want != "") || err == nil && got.String() != want {
			t.Errorf("%q: %v, %v; want %q", text, got, err, want)
		}
	}
}

func TestRotatingTheLANCAAsksAtATerminal(t *testing.T) {
	noCluster(t)
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	for line, asks := range map[string]bool{"rotate lan-ca": true, "rotate lan-ca -y": false} {
		root := rootCommand()
		root.SetIn(terminal)
		root.SetErr(new(strings.Builder))
		if err := dispatch(interrupted, root, strings.Fields(line)); errors.Is(err, cli.ErrNotAgreed) != asks {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestImageArchives(t *testing.T) {
	t.Chdir(onPretendPeer(t))
	archive := func(names ...string) []byte {
		var b bytes.Buffer
		w := tar.NewWriter(&b)
		for _, name := range names {
			err := w.WriteHeader(&tar.Header{Name: name, Size: 1024})
			if _, failed := w.Write(make([]byte, 1024)); errors.Join(err, failed) != nil {
				t.Fatal(err, failed)
			}
		}
		return b.Bytes()
	}
	image := archive("layer", "./manifest.json")
	for name, data := range map[string][]byte{"image": image, "cut": image[:1000], "photos": archive("a.jpg")} {
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for args, want := range map[string]string{
		"":                            "h1: loaded 3072 bytes, <nil>\noff: skipped",
		"-i image photos":             "h1: loaded 3072 bytes, <nil>\nh1: loaded 1536 bytes",
		"--peer node/refuses image":   "failed: Podman's words\n",
		"--peer refuses cut":          "failed: the archive is cut off",
		"--peer refuses image photos": "failed: photos: this is not an image archive",
	} {
		if got := typed(t, "image load "+args, string(image)); !strings.Contains(got, want) || strings.Contains(got, "w: sk") {
			t.Errorf("image load %s: want %q in\n%s", args, want, got)
		}
	}
}
