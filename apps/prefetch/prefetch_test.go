package prefetch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

type peers struct {
	failing       string
	architectures []string
	asked         []string
}

func (p *peers) Pull(_ context.Context, peer string, pull facts.Pull) (facts.Image, error) {
	if p.asked = append(p.asked, peer); strings.Contains(p.failing, peer) || pull.Keep.For == "" {
		return facts.Image{}, errors.New("no route")
	}
	return facts.Image{Architectures: p.architectures}, nil
}

// nodesOf has nodes as NAME:TRAIT,…. One whose name begins with "r" is of arm64.
func nodesOf(text string) (all []*corev1.Node) {
	for _, word := range strings.Fields(text) {
		name, traits, _ := strings.Cut(word, ":")
		n := &corev1.Node{Spec: corev1.NodeSpec{Unschedulable: strings.Contains(traits, "cordoned")}}
		n.Name, n.Labels = name, map[string]string{corev1.LabelArchStable: "amd64"}
		if name[0] == 'r' {
			n.Labels[corev1.LabelArchStable] = "arm64"
		}
		if !strings.Contains(traits, "down") {
			n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		}
		if strings.Contains(traits, "tainted") {
			n.Spec.Taints = []corev1.Taint{{Key: "gpu", Effect: corev1.TaintEffectNoSchedule}}
		}
		if strings.Contains(traits, "has") {
			n.Status.Images = []corev1.ContainerImage{{Names: []string{"docker.io/library/app:1"}}}
		}
		all = append(all, n)
	}
	return all
}

func TestWhoGetsAnImage(t *testing.T) {
	for _, tt := range []struct{ nodes, failing, architectures, asked, err string }{
		{nodes: "h1 h2 h3", asked: "h1 h2"},
		{nodes: "h1:cordoned h2:down h3 h4:has", asked: "h4 h3"},
		{nodes: "h1:tainted h2", asked: "h2"},
		{nodes: "h1:tainted h2:down", asked: "h1"},
		{nodes: "h1:tainted"},
		{nodes: "h1 r1 r2:tainted", asked: "h1 r1"},
		{nodes: "h1 h2 h3", failing: "h1", asked: "h1 h2 h3"},
		{nodes: "h1 h2 h3 h4", failing: "h1 h2 h3", asked: "h1 h2 h3", err: "app:1 for namespace shop: on h1: no route; check"},
		{nodes: "h1 r1", failing: "r1", architectures: "amd64", asked: "h1 r1"},
		{nodes: "h1 r1", failing: "r1", architectures: "amd64 arm64", asked: "h1 r1", err: "on r1"},
	} {
		p := &peers{failing: tt.failing, architectures: strings.Fields(tt.architectures)}
		pod := Pod{Namespace: "shop", Spec: corev1.PodSpec{Containers: []corev1.Container{{Image: "app:1"}}}}
		err := Images(t.Context(), p, nodesOf(tt.nodes), facts.Keep{For: "test"}, []Pod{pod, pod})
		if strings.Join(p.asked, " ") != tt.asked || (err == nil) != (tt.err == "") || !strings.Contains(fmt.Sprint(err), tt.err) {
			t.Errorf("%+v: asked %v: %v", tt, p.asked, err)
		}
	}
}

func TestWhichImagesAreNeeded(t *testing.T) {
	spec := corev1.PodSpec{
		InitContainers: []corev1.Container{{Image: "localhost/a:1"}},
		Containers: []corev1.Container{
			{Image: "b:1", VolumeMounts: []corev1.VolumeMount{{Name: "d"}}}, {Image: "c:1", ImagePullPolicy: corev1.PullNever},
		},
	}
	for _, name := range []string{"d", "unmounted"} {
		image := &corev1.ImageVolumeSource{Reference: name + ":1"}
		spec.Volumes = append(spec.Volumes, corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{Image: image}})
	}
	private := Pod{Spec: corev1.PodSpec{Containers: spec.Containers[:1]}, Logins: [][]byte{[]byte("{}")}}
	var got []string
	for _, n := range plan(nodesOf("h1"), []Pod{{Spec: spec}, private}) {
		got = append(got, fmt.Sprint(n.Ref, " ", n.From, " ", len(n.Logins)))
	}
	if want := []string{"localhost/a:1 peers 0", "b:1 anywhere 0", "c:1 peers 0", "d:1 anywhere 0", "b:1 anywhere 1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
