package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
)

// podOf reads "NAME[@NODE] WORD…". A word is terminating, finished, ephemeral=VOLUME, revision=HASH or a claim.
func podOf(text string) *corev1.Pod {
	words := strings.Fields(text)
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop"}}
	pod.Name, pod.Spec.NodeName, _ = strings.Cut(words[0], "@")
	for _, word := range words[1:] {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "terminating":
			pod.DeletionTimestamp = new(metav1.Now())
		case "in":
			pod.Namespace = value
		case "finished":
			pod.Status.Phase = corev1.PodSucceeded
		case "revision":
			pod.Labels = map[string]string{"pod-template-hash": value}
		case "ephemeral":
			source := corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{}}
			pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: value, VolumeSource: source})
		default:
			pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: word, VolumeSource: claimref.Source(word)})
		}
	}
	return pod
}

func TestPlace(t *testing.T) {
	volumes := map[string]location{ // other claims are not replicated
		"a":       {home: "h1", copies: []string{"h2"}},
		"b":       {home: "h3", copies: []string{"h2"}},
		"moving":  {home: "h1", target: "h3", copies: []string{"h2"}},
		"new-tmp": {home: "h2"},
		"unbound": {},
		"tv/a":    {home: "h2"},
		"large":   {home: "h1", refusing: []string{"h3"}},
	}
	for _, tt := range []struct {
		name, pod, others string
		want              string // the scores of h1, h2 and h3; "-": refused
		says              string
	}{
		{"no claim", "new", "old@h1 a", "0 0 0", ""},
		{"the home, then a copy", "new a", "", "50 25 0", ""},
		{"the target, the home, a copy", "new moving", "", "50 25 75", ""},
		{"one target takes the group", "new a moving", "", "50 25 75", ""},
		{"a peer that is full", "new large", "", "50 0 -", "cannot be sent there"},
		{"shared", "new a", "old@h1 a", "100 - -", "claim a is used by pod old on h1"},
		{"shared, and the volume is on its way", "new a", "old@h3 a", "- - 100", "pod old on h3"},
		{"shared before it is bound", "new unbound", "old@h2 unbound", "- 100 -", "claim unbound"},
		{"shared, not replicated", "new nfs", "old@h1 nfs", "0 0 0", ""},
		{"borrowed", "new tv/a", "new@h2 a in=tv", "- 100 -", "claim tv/a is used by pod tv/new on h2"},
		{"lent", "new a", "old@h3 shop/a in=tv", "- - 100", "move by themselves"},
		{"a namesake in another namespace", "new a", "old@h3 a in=tv", "50 25 0", ""},
		{"a terminating pod", "new a", "old@h3 a terminating", "50 25 0", ""},
		{"a finished pod", "new a", "old@h3 a finished", "50 25 0", ""},
		{"a pending pod", "new a", "old a", "50 25 0", ""},
		{"pods that are apart already", "new a", "lost@h2 a, old@h1 a", "100 - -", "pod old on h1"},
		{"a rolling update", "new a revision=2", "old@h1 a revision=1", "100 - -", "strategy Recreate"},
		{"a move waits for a pod", "new moving", "old@h1 moving", "- - -", "pod old on h1, and its volume is to move to h3"},
		{"a move whose pods are ending", "new moving", "old@h1 moving terminating", "50 25 75", ""},
		{"a move whose first pod is there", "new moving", "old@h3 moving", "- - 100", "pod old on h3"},
		{"claims held on two nodes", "new a b", "x@h1 a, y@h3 b", "- - -", "`rookery volumes move shop/b h1`"},
		{"connected by a pending pod", "new a", "both a b, old@h3 b", "25 25 100", ""},
		{"connected by two", "new a", "x a unbound, y unbound b, old@h3 b", "16 16 100", ""},
		{"not connected by other volumes", "new a nfs", "old@h3 nfs b", "50 25 0", ""},
		{"its ephemeral volume", "new ephemeral=tmp", "", "0 50 0", ""},
		{"the ephemeral volume of another", "reader new-tmp", "new@h2 ephemeral=tmp", "- 100 -", "claim new-tmp"},
	} {
		var others []*corev1.Pod
		for _, text := range strings.FieldsFunc(tt.others, func(r rune) bool { return r == ',' }) {
			others = append(others, podOf(text))
		}
		for range 2 {
			p := place(podOf(tt.pod), others, func(claim string) (location, bool) { at, ok := volumes[claim]; return at, ok })
			var got []string
			for _, node := range []string{"h1", "h2", "h3"} {
				if p.refusal(node) != "" {
					got = append(got, "-")
				} else {
					got = append(got, fmt.Sprint(p.score(node)))
				}
			}
			if strings.Join(got, " ") != tt.want || !strings.Contains(p.wait+p.why+p.barred["h3"], tt.says) {
				t.Errorf("%s: %v, %q; want %s, %q", tt.name, got, p.wait+p.why+p.barred["h3"], tt.want, tt.says)
			}
			slices.Reverse(others)
		}
	}
}
