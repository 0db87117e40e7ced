package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/kubectl/pkg/cmd"
	"k8s.io/kubectl/pkg/cmd/util"

	"github.com/rundigitalplatform/rookery/control/rollout"
)

func TestHelpHasTheVerbsOfUpdates(t *testing.T) {
	streams, _, out, _ := genericiooptions.NewTestIOStreams()
	config := genericclioptions.NewConfigFlags(true)
	kubectl := cmd.NewKubectlCommand(cmd.KubectlOptions{ConfigFlags: config, IOStreams: streams})
	knowUpdates(kubectl, config, streams)
	kubectl.SetOut(out)
	if err := subcommand(kubectl, "rollout").Help(); err != nil {
		t.Fatal(err)
	}
	for _, verb := range []string{"watch", "promote", "abort", "retry"} {
		if help := out.String(); !strings.Contains(help, "\n  "+verb+" ") || !strings.Contains(help, "rollout "+verb+" ") {
			t.Errorf("%s is not listed, or has no example:\n%s", verb, help)
		}
	}
}

func TestEveryVerbTakesABareName(t *testing.T) {
	var asked atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch r.URL.Path {
		case "/api":
			fmt.Fprint(w, "{}")
		case "/apis":
			fmt.Fprint(w, `{"groups": [{"name": "apps", "versions": [{"groupVersion": "apps/v1", "version": "v1"}]}]}`)
		case "/apis/apps/v1":
			fmt.Fprint(w, `{"groupVersion": "apps/v1", "resources": [
				{"name": "deployments", "singularName": "deployment", "kind": "Deployment", "namespaced": true}]}`)
		default:
			if strings.HasSuffix(r.URL.Path, "/shop/deployments/web") {
				asked.Store(true)
			}
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	t.Setenv("KUBECONFIG", os.DevNull)
	util.BehaviorOnFatal(func(string, int) { runtime.Goexit() }) // the Deployment is not found
	defer util.DefaultBehaviorOnFatal()
	run := func(args ...string) (err error) {
		streams := genericiooptions.NewTestIOStreamsDiscard()
		config := genericclioptions.NewConfigFlags(true)
		kubectl := cmd.NewKubectlCommand(cmd.KubectlOptions{ConfigFlags: config, IOStreams: streams})
		knowUpdates(kubectl, config, streams)
		kubectl.SilenceErrors, kubectl.SilenceUsage = true, true
		kubectl.SetArgs(append(args, "--server", server.URL, "--cache-dir", t.TempDir(), "-n", "shop"))
		done := make(chan struct{})
		go func() { defer close(done); err = kubectl.Execute() }()
		<-done
		return err
	}
	for _, verb := range []string{"history", "restart", "status", "undo", "promote"} {
		if err := run("rollout", verb, "web"); err != nil || !asked.Swap(false) {
			t.Errorf("rollout %s web does not ask for the Deployment: %v", verb, err)
		}
	}
	if err := run("rollout", "promot", "web"); err == nil || !strings.Contains(err.Error(), `did you mean "promote"?`) {
		t.Errorf("rollout promot: %v", err)
	}
}

func TestWithKind(t *testing.T) {
	for args, want := range map[string]string{
		"web": "deployment/web", "ds.example": "deployment/ds.example", "deploy web": "deploy web", "sts/db": "sts/db",
		"deployment": "deployment", "Deployments.v1.apps": "Deployments.v1.apps", "deploy,sts": "deploy,sts", "": "",
	} {
		if got := strings.Join(withKind(strings.Fields(args)), " "); got != want {
			t.Errorf("%q is read as %q, want %q", args, got, want)
		}
	}
}

func TestWatchEndsAtTheSwitch(t *testing.T) {
	labels := map[string]string{"app": "web"}
	d := &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "1", Annotations: map[string]string{"rookery.io/update": "blue-green"}},
		Spec:       appsv1.DeploymentSpec{Replicas: new(int32(1)), Selector: &metav1.LabelSelector{MatchLabels: labels}},
	}
	set := func(hash string) *appsv1.ReplicaSet {
		s := &appsv1.ReplicaSet{
			ObjectMeta: metav1.ObjectMeta{Name: hash, Labels: map[string]string{"app": "web", "pod-template-hash": hash},
				OwnerReferences: []metav1.OwnerReference{{UID: d.UID, Controller: new(true)}}},
			Spec:   appsv1.ReplicaSetSpec{Replicas: d.Spec.Replicas},
			Status: appsv1.ReplicaSetStatus{Replicas: 1, ReadyReplicas: 1, AvailableReplicas: 1},
		}
		s.Spec.Template.Spec.Hostname = hash
		return s
	}
	blue, green := set("blue"), set("green")
	d.Spec.Template = green.Spec.Template
	ended, end := context.WithCancel(t.Context())
	end() // so that one look decides
	for weight, want := range map[int]error{0: context.Canceled, 100: nil} {
		rollout.Write(green, &rollout.Mark{Stable: "blue", Weight: weight}, "")
		var out strings.Builder
		if err := watchUpdate(ended, fake.NewClientset(d, blue, green), "", "web", &out); err != want {
			t.Errorf("with %d%% of the connections: %v, after %s", weight, err, &out)
		}
	}
}

func TestPicture(t *testing.T) {
	p := rollout.Progress{Text: "step 1 of 2: 5% of new connections for 10m0s", Left: 90e9, Versions: []rollout.Version{
		{Hash: "7d9f", Revision: 4, Pods: 1, Ready: 1, Percent: 5, Image: "web:2"},
		{Hash: "6c8b7", Revision: 3, Pods: 20, Ready: 19, Percent: 95, Image: "web:1"},
	}}
	want := `deployment web: step 1 of 2: 5% of new connections for 10m0s, 1m30s left
VERSION   REVISION   READY   CONNECTIONS                IMAGE
7d9f      4          1/1     #................... 5%    web:2
6c8b7     3          19/20   ###################. 95%   web:1
`
	if got := picture("web", p); got != want {
		t.Errorf("have\n%s\nwant\n%s", got, want)
	}
	if got := line(p); got != "step 1 of 2: 5% of new connections for 10m0s; 7d9f 1/1 ready 5%, 6c8b7 19/20 ready 95%\n" {
		t.Errorf("line %q", got)
	}
}
