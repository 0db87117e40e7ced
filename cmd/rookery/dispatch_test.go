package main

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/rundigitalplatform/rookery/api/outdated"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/control/apiserver"
)

// typed runs a command line, and returns what it printed, followed by its error.
func typed(t *testing.T, line, stdin string) string {
	root := rootCommand()
	var out strings.Builder
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetIn(strings.NewReader(stdin))
	if err := dispatch(t.Context(), root, strings.Fields(line)); err != nil {
		fmt.Fprint(&out, "error: ", err)
	}
	return out.String()
}

// pretendPeer writes a kubeconfig whose context "there" is a server that answers as a peer does.
func pretendPeer(t *testing.T, path string) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch q := r.URL.Query(); filepath.Base(r.URL.Path) {
		case "peers":
			fmt.Fprintf(w, `[{"name": "h1", "version": %q}, {"name": "off"}, {"name": "w", "witness": true}]`,
				r.Header.Get("Authorization"))
		case "tokens", "vxlan":
			fmt.Fprint(w, "null")
		case "pools":
			outdated.Mark(w.Header(), errors.New("no quorum"))
			fmt.Fprint(w, "[]")
		case "crashes":
			if q.Get("namespace") == "shop" && q.Get("name") == "web" {
				fmt.Fprint(w, `{"items": [{"log": "last words"}]}`)
			} else {
				fmt.Fprint(w, "{}")
			}
		case "images":
			n, err := io.Copy(io.Discard, r.Body)
			if q.Get("peer") == "refuses" {
				fmt.Fprint(w, `{"peer": "refuses", "error": "Podman's words"}`)
			} else {
				fmt.Fprintf(w, `{"peer": "h1", "names": ["%d bytes, %v"]}`, n, err)
			}
		case "services": // a namespace
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"apiVersion": "v1", "kind": "Namespace"}`)
		case filepath.Base(apiserver.SessionPath):
			fmt.Fprint(w, "{}")
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	err := clientcmd.WriteToFile(api.Config{
		Clusters:       map[string]*api.Cluster{"a": {Server: server.URL, CertificateAuthorityData: ca}},
		AuthInfos:      map[string]*api.AuthInfo{"a": {Token: "first"}, "b": {Token: "second"}},
		Contexts:       map[string]*api.Context{"here": {Cluster: "a", AuthInfo: "a"}, "there": {Cluster: "a", AuthInfo: "b"}},
		CurrentContext: "here",
	}, path)
	if err != nil {
		t.Fatal(err)
	}
}

func TestCommandLines(t *testing.T) {
	dir := noCluster(t)
	config := os.Getenv(envPrefix + "CONFIG")
	pretendPeer(t, filepath.Join(dir, "admin.kubeconfig"))
	t.Setenv("KUBECONFIG", "")
	archive := "\x1f\x8b" + strings.Repeat("x", 9998)
	for _, tt := range []struct{ line, stdin, want string }{
		{"", "", "Examples:"},
		{"--version", "", "rookery unknown (Kubernetes API"},
		{"version -o yaml", "", "version: unknown\n"},
		{"gte pods", "", `error: there is no verb "gte"; did you mean "get"?`},
		{"frobnicate", "", "error: there is no verb \"frobnicate\"; `rookery --help` lists them"},
		{"stop", "", `did you mean "down"?`},
		{"login", "", `did you mean "console"?`},
		{"logout", "", `did you mean "sessions"?`},
		{"net use vxlan --json", "", `{"backend":"vxlan"}`},
		{"token add", "", `did you mean "create"?`},
		{"token frobnicate", "", "choose from create, list, revoke"},
		{"help token craete", "", `error: ` + "`rookery token`" + ` has no verb "craete"; did you mean "create"?`},
		{"help token create", "", "rookery token create [flags]"},
		{"usage node", "", `did you mean "nodes"?`},
		{"net chek", "", "did you mean `rookery net check`?"},
		{"peers -json", "", "has no flag -json; did you mean --json?"},
		{"peers remove", "", "usage: rookery peers remove NAME"},
		{"peers -o xml", "", "choose table, json or yaml"},
		{"peers ls -o yaml", "", "version: Bearer first"},
		{"peers --json", "", `[{"name":"h1",`},
		{"--context there peers list", "", "Bearer second"},
		{"peers --token third", "", "Bearer third"},
		{"peers --context nowhere", "", `"nowhere" does not exist`},
		{"peers --kubeconfig " + dir + "/none", "", "no such file"},
		{"peers remove h1 --as bob", "", "error: --as applies to the Kubernetes API only"},
		{"--disable-compression token ls -o json", "", "[]\n"},
		{"pools ls -o json", "", "[]\nerror: this may be outdated, because it was answered from this peer's last known state: no quorum"},
		{"crashes shop/web", "", "last words"},
		{"-n shop crashes web", "", "last words"},
		{"crashes -n other shop/web", "", "error: no crash"},
		{"rebalance -o json", "", "add --dry-run"},
		{"image load -", archive, "h1: loaded 10000 bytes, <nil>\n"},
		{"image load - -o yaml", archive, "  peer: h1\n"},
		{"image load -", "text", "error: standard input is not an image archive"},
		{"peers --config " + config, "", "Bearer first"},
		{"peers --config " + dir + "/none", "", "no such file"},
		{"get pods --config " + dir + "/none", "", "no such file"},
	} {
		if got := typed(t, tt.line, tt.stdin); !strings.Contains(got, tt.want) {
			t.Errorf("rookery %s: want %q in\n%s", tt.line, tt.want, got)
		}
		t.Setenv(envPrefix+"CONFIG", config)
	}
}

func TestKubectlWithoutACluster(t *testing.T) {
	dir := noCluster(t)
	rootCommand()
	_, err := kubectlEnv([]string{"get", "pods"})
	if err == nil || !strings.Contains(err.Error(), "no cluster is known here") || strings.Contains(err.Error(), "\n") {
		t.Errorf("get pods: %v", err)
	}
	if err := errNoCluster(); !strings.Contains(err.Error(), "`sudo rookery up`") {
		t.Errorf("with an empty kubeconfig: %v", err)
	}
	if _, err := kubectlEnv([]string{"config", "view"}); err != nil {
		t.Errorf("config view: %v", err)
	}
	pretendPeer(t, os.Getenv("KUBECONFIG"))
	if _, err := kubectlEnv([]string{"get", "pods"}); err != nil {
		t.Errorf("with a kubeconfig: %v", err)
	}

	t.Setenv("KUBECONFIG", "")
	if err := errNoCluster(); !strings.Contains(err.Error(), "`sudo rookery up`") {
		t.Errorf("without a peer: %v", err)
	}
	local := filepath.Join(dir, "admin.kubeconfig")
	pretendPeer(t, local)
	if env, err := kubectlEnv([]string{"get", "pods"}); err != nil || !slices.Contains(env, "KUBECONFIG="+local) {
		t.Errorf("on a peer, kubectl is not given its kubeconfig: %v", err)
	}
	if err := os.Chmod(local, 0); err != nil {
		t.Fatal(err)
	}
	if err := errNoCluster(); os.Geteuid() != 0 && !strings.Contains(err.Error(), "run this with sudo") {
		t.Errorf("on a peer, without root: %v", err)
	}
}

func TestADrainReachesTheSameCluster(t *testing.T) {
	noCluster(t)
	if _, _, err := parse(t, "upgrade", "--context", "there", "--user", "pi", "--drain"); err != errRan {
		t.Fatal(err)
	}
	if got := target.args(); !slices.Equal(got, []string{"--context=there"}) { // --user is that of SSH
		t.Errorf("kubectl gets %q", got)
	}
}

func TestYIsYes(t *testing.T) {
	for answer, want := range map[string]bool{"yes\n": true, "Y\r\n": true, "y": true, "no\n": false, "\n": false, "": false} {
		if cli.Agreed(strings.NewReader(answer)) != want {
			t.Errorf("%q is not %t", answer, want)
		}
	}
}
