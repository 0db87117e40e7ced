package scheduler

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

func TestPodsOfAReadWriteOnceShareAreOnOneNode(t *testing.T) {
	for others, want := range map[string]string{
		"":                        "h1 h2",
		"old@h2 once":             "h2",
		"old@h2 once terminating": "h2",
		"old@h2 once finished":    "h1 h2",
		"old@h2 once in=tv":       "h1 h2",
		"old@h2 many":             "h1 h2",
		"old once":                "h1 h2",
		"a@h1 once, b@h2 once2":   "",
	} {
		var pods []*corev1.Pod
		for text := range strings.SplitSeq("self@h1 once,"+others, ",") {
			if text != "" {
				pods = append(pods, podOf(text))
				pods[len(pods)-1].UID = types.UID(pods[len(pods)-1].Name)
			}
		}
		pod := podOf("self once once2 many")
		pod.UID = "self"
		var p placement
		p.joinUsers(pod, pods, func(_, claim string) bool { return claim != "many" })
		var fit []string
		for _, node := range []string{"h1", "h2"} {
			if p.refusal(node) == "" {
				fit = append(fit, node)
			}
		}
		if got := strings.Join(fit, " "); got != want {
			t.Errorf("beside %q it fits %q, want %q", others, got, want)
		}
	}
}
