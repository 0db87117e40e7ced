package controller

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/volume"
)

func unreachableSince(at time.Time) corev1.Taint {
	return corev1.Taint{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute, TimeAdded: &metav1.Time{Time: at}}
}

// cutOffWith is a site whose h1 has been unreachable since lost. A pod is its owner's kind, and then its traits.
func cutOffWith(lost time.Time, pods ...string) triage {
	claims := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{})
	volumes := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{})
	t := triage{claims: corelisters.NewPersistentVolumeClaimLister(claims), volumes: corelisters.NewPersistentVolumeLister(volumes)}
	t.nodes = []*corev1.Node{{ObjectMeta: metav1.ObjectMeta{Name: "h1"}}, {ObjectMeta: metav1.ObjectMeta{Name: "h2"}}}
	t.nodes[0].Spec.Taints = []corev1.Taint{unreachableSince(lost)}
	for _, text := range pods {
		words, pod := strings.Fields(text), &corev1.Pod{}
		pod.Namespace, pod.Spec.NodeName, pod.Status.Phase = "default", "h1", corev1.PodRunning
		pod.OwnerReferences = []metav1.OwnerReference{{Kind: words[0], Controller: new(words[0] != "bare")}}
		pod.Spec.Tolerations = []corev1.Toleration{{Key: corev1.TaintNodeUnreachable, TolerationSeconds: new(int64(5))}}
		var claim *corev1.PersistentVolumeClaim
		for _, word := range words[1:] {
			switch word {
			case "pinned":
				pod.Spec.NodeSelector = map[string]string{"stick": "zigbee"}
			case "beside":
				term := corev1.PodAffinityTerm{TopologyKey: corev1.LabelHostname, LabelSelector: &metav1.LabelSelector{}}
				pod.Spec.Affinity = &corev1.Affinity{PodAffinity: &corev1.PodAffinity{}}
				pod.Spec.Affinity.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution = []corev1.PodAffinityTerm{term}
			case "pending":
				pod.Status.Phase = corev1.PodPending
			case "deleted":
				pod.DeletionTimestamp = new(metav1.Now())
			case "patient":
				pod.Spec.Tolerations[0].TolerationSeconds = nil
			case "waits":
				claim.Annotations = map[string]string{volume.FailoverAnnotation: volume.FailoverWait}
			case "unclaimed":
				claim.DeletionTimestamp = new(metav1.Now())
			default: // a replicated volume and its primary
				name, home, _ := strings.Cut(word, "@")
				claim = claimOf(name)
				_, _ = claims.Add(claim), volumes.Add(replicatedOn(name, home))
				source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}
				pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{VolumeSource: source})
			}
		}
		t.pods = append(t.pods, pod)
	}
	return t
}

func TestAPodIsEvictedOnlyForASuccessor(t *testing.T) {
	for pods, want := range map[string]reprieve{ // of the first
		"ReplicaSet":                                      noReprieve,
		"ReplicaSet pinned":                               untilPlaceable,
		"ReplicaSet pinned pending":                       noReprieve,
		"ReplicaSet beside, StatefulSet":                  untilPlaceable,
		"ReplicaSet beside, ReplicaSet beside":            noReprieve,
		"Job pinned":                                      noReprieve,
		"bare pinned":                                     noReprieve,
		"StatefulSet":                                     untilFenced,
		"StatefulSet pinned":                              untilPlaceable,
		"ReplicaSet a@h1":                                 untilPromoted,
		"bare a@h1":                                       untilPromoted,
		"ReplicaSet a@h1 unclaimed":                       noReprieve,
		"ReplicaSet a@h1 waits":                           untilPlaceable,
		"ReplicaSet a@h2 waits":                           noReprieve,
		"ReplicaSet pinned a@h1, ReplicaSet b@h1":         untilPlaceable,
		"ReplicaSet pinned a@h1, ReplicaSet pending a@h1": untilPromoted,

		"ReplicaSet pinned a@h1, ReplicaSet pinned a@h1 b@h1, ReplicaSet b@h1": untilPromoted,
	} {
		site := cutOffWith(time.Now(), strings.Split(pods, ", ")...)
		if got := site.reprieve(site.pods[0]); got != want {
			t.Errorf("%s: %d, want %d", pods, got, want)
		}
	}
}

func TestAPodHoldsItsVolumeWhileItsTolerationLasts(t *testing.T) {
	lost := time.Now()
	site := cutOffWith(lost, "ReplicaSet a@h1", "ReplicaSet pinned b@h1")
	pods, next := site.overdue(lost.Add(4 * time.Second))
	if len(pods) > 0 || next.Sub(lost) != 5*time.Second+evictLate {
		t.Fatalf("%d are overdue, and the next after %s", len(pods), next.Sub(lost))
	}
	if pods, next = site.overdue(next); len(pods) != 1 || pods[site.pods[0]] != untilPromoted || !next.IsZero() {
		t.Errorf("%d are overdue, and the next at %s", len(pods), next)
	}
}

func TestDeletingAPodCausesNoFailover(t *testing.T) {
	for pods, want := range map[string]bool{ // of the first
		"ReplicaSet deleted a@h1":                                        false,
		"ReplicaSet deleted patient a@h1":                                true,
		"ReplicaSet deleted pinned a@h1":                                 true,
		"ReplicaSet deleted pinned pending a@h1":                         false,
		"ReplicaSet deleted pinned a@h1 unclaimed":                       false,
		"ReplicaSet deleted pinned a@h2":                                 false,
		"ReplicaSet deleted pinned a@h1, ReplicaSet pinned pending a@h1": true,
		"ReplicaSet deleted pinned a@h1, ReplicaSet pending a@h1":        false,
	} {
		site := cutOffWith(time.Now().Add(-time.Minute), strings.Split(pods, ", ")...)
		if got := site.holdsVolumes(site.pods[0], time.Now()); got != want {
			t.Errorf("%s: holds its volume: %t, want %t", pods, got, want)
		}
	}
}

func replicatedOn(name, primary string) *corev1.PersistentVolume {
	pv, err := volume.Provision(claimOf(name), volume.Classes()[0], primary, nil)
	if err != nil {
		panic(err)
	}
	pv.Name, pv.Spec.CSI.VolumeHandle = name, name
	pv.Annotations[volume.MadeAnnotation] = "true"
	return pv
}

func claimOf(name string) *corev1.PersistentVolumeClaim {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: "default", UID: types.UID(name)}, Spec: corev1.PersistentVolumeClaimSpec{VolumeName: name}}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	return claim
}
