package kubectlargs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestVerbAt(t *testing.T) {
	for line, want := range map[string]int{
		"get pods": 0, "-n status get pods": 2, "-nshop statsu": 1, "--context=a gte": 1, "-o json get pods": 2,
		"-A status": 1, "--insecure-skip-tls-verify get": 1, "--help statsu": 1, "--version": -1, "-n": -1, "-- get": -1,
	} {
		if got := VerbAt(strings.Fields(line), []string{"status"}); got != want {
			t.Errorf("%s: the verb is at %d, want %d", line, got, want)
		}
	}
}

func TestNeedsKubeconfig(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if err := os.WriteFile(filepath.Join(os.Getenv("PATH"), "kubectl-create-my_thing"), nil, 0o755); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]bool{
		"get pods": true, "-n shop logs web": true, "exec web -- ls --help": true, "rollout status deploy/web": true,
		"apply -f a.yaml --dry-run=client": true, "delete pod a --dry-run=server": true, "cluster-info": true,
		"": false, "get --help": false, "rollout": false, "config view": false, "kustomize .": false, "help get": false,
		"version --client": false, "create ns a --dry-run=client": false, "label --local -f a.yaml a=b": false,
		"get pods -shttps://a": false, "get pods --kubeconfig=/k": false, "create my-thing a": false, "__complete get": false,
	} {
		if got := NeedsKubeconfig(strings.Fields(line)); got != want {
			t.Errorf("%q: %t, want %t", line, got, want)
		}
	}
}

func TestCutFlag(t *testing.T) {
	for line, want := range map[string]string{
		"--config a get pods": "get pods;a", "get --config=a pods": "get pods;a", "get --config": "get;",
		"exec web -- app --config a": "exec web -- app --config a;",
	} {
		rest, value, _ := CutFlag(strings.Fields(line), "--config")
		if got := strings.Join(rest, " ") + ";" + value; got != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
}

func TestWithKubeconfigReplacesAnEmptyOne(t *testing.T) {
	if got := WithKubeconfig([]string{"KUBECONFIG=", "A=1"}, "/k"); !slices.Equal(got, []string{"A=1", "KUBECONFIG=/k"}) {
		t.Errorf("got %q", got)
	}
}
