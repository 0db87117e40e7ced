package controller

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

func TestCommonNode(t *testing.T) {
	var nodes []*corev1.Node
	for _, name := range []string{"h1", "h2", "h3", "cordoned"} {
		nodes = append(nodes, &corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"is": name}},
			Spec:       corev1.NodeSpec{Unschedulable: name == "cordoned"},
			Status: corev1.NodeStatus{
				Allocatable: corev1.ResourceList{corev1.ResourcePods: resource.MustParse("4")},
				Conditions:  []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
			},
		})
	}
	for text, want := range map[string]string{ // each pod as NODE=PIN; the first one waits
		"=h1 h2= h2=":         "h1",
		"= h2=":               "h2",
		"= h2= h3= h3=":       "h3",
		"= h2=h2 h3= h3=":     "h2",
		"=h1 =h3 h2=":         "h1",
		"=h1 h2=h2":           "",
		"=cordoned h2=":       "",
		"=h1 h2= h2= h2= h2=": "",
	} {
		var group claims.Group
		var pods []*corev1.Pod
		for i, word := range strings.Fields(text) {
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
				Name: fmt.Sprint("p", i), UID: types.UID(fmt.Sprint(i)), OwnerReferences: []metav1.OwnerReference{{Controller: new(true)}},
			}}
			var pin string
			if pod.Spec.NodeName, pin, _ = strings.Cut(word, "="); pin != "" {
				pod.Spec.NodeSelector = map[string]string{"is": pin}
			}
			pods, group.Pods = append(pods, pod), append(group.Pods, *pod)
		}
		if got := commonNode(group, pods[0], nodes, pods, nil); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
