package controller

import (
	"context"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func TestAClaimDoesNotStartEmptyBesideItsData(t *testing.T) {
	const ofSource = ", labels: {" + workloads.SourceLabel + ": site}"
	now := time.Now()
	set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{
		Namespace: "default", Name: "db", Labels: map[string]string{workloads.SourceLabel: "site"}, CreationTimestamp: metav1.NewTime(now),
	}}
	set.Spec.VolumeClaimTemplates = []corev1.PersistentVolumeClaim{*claimOf("data")}
	var kept inventory.KeptData
	for name, age := range map[string]time.Duration{"deleted": time.Hour, "data-db-0": time.Hour, "data-db-1": -time.Hour} {
		kept.Items = append(kept.Items, inventory.Kept{
			ID: "id", Claim: "default/" + name, Kind: volume.KindReplicated, Reason: lifecycle.Deleted, Since: now.Add(-age),
		})
	}
	volumes := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{})
	if err := volumes.Add(replicatedOn("ending", "h1")); err != nil {
		t.Fatal(err)
	}
	for metadata, want := range map[string]string{ // the event; "": it starts empty
		"name: new" + ofSource:     "",
		"name: deleted":            "",
		"name: deleted" + ofSource: "rookery volumes restore id",
		"name: ending" + ofSource:  "wait until h1",
		"name: data-db-0":          "rookery volumes restore id",
		"name: data-db-1":          "",

		"name: expired, annotations: {rookery.io/former-data: id}" + ofSource: "no longer kept",

		"name: deleted, annotations: {delivery.rookery.io/replaceable: 'true'}" + ofSource: "",
		"name: new, annotations: {rookery.io/kept: pvc-1}":                                 "does not restore data",
	} {
		claim := &corev1.PersistentVolumeClaim{}
		if err := yaml.Unmarshal([]byte("metadata: {namespace: default, uid: new, "+metadata+"}"), claim); err != nil {
			t.Fatal(err)
		}
		events := record.NewFakeRecorder(1)
		p := &provisioner{
			env: &env{}, client: fake.NewClientset(set, claim), volumes: corelisters.NewPersistentVolumeLister(volumes),
			events: events, told: map[types.UID]string{}, retry: time.NewTimer(tick),
		}
		p.cfg.Kept = func(context.Context) (inventory.KeptData, error) { return kept, nil }
		empty, err := p.startEmpty(t.Context(), claim, volume.Classes()[0], replicatedOn(claim.Name, "h2"))
		close(events.Events)
		if event := <-events.Events; err != nil || empty != (want == "") || !strings.Contains(event, want) {
			t.Errorf("%s: got %t, %q, %v", metadata, empty, event, err)
		}
		stored, err := p.client.CoreV1().PersistentVolumeClaims("default").Get(t.Context(), claim.Name, metav1.GetOptions{})
		if err != nil || strings.Contains(want, "restore id") && !volume.AwaitsFormerData(stored) {
			t.Errorf("%s: it would start empty when its data expires (%v)", metadata, err)
		}
	}
}

func TestAClaimBetweenUpdatesIsACorrection(t *testing.T) {
	claim := claimOf("data")
	claim.CreationTimestamp = metav1.Now()
	applied := delivery.Status{Current: &delivery.Revision{}}
	for name, tt := range map[string]struct {
		status delivery.Status
		since  time.Time
		want   bool
	}{
		"between updates":         {applied, time.Time{}, true},
		"in an update":            {delivery.Status{Current: applied.Current, Update: &delivery.Update{}}, time.Time{}, false},
		"a recreated StatefulSet": {applied, time.Now().Add(-time.Second), true},
		"a scaled StatefulSet":    {applied, time.Now().Add(-time.Hour), false},
	} {
		source := delivery.Source{Namespace: "kube-system", Name: "site", Status: tt.status}
		if got := isCorrection(claim, sourced{source.Owner(), tt.since}, []delivery.Source{source}); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
