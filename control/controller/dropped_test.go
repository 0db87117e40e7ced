package controller

import (
	"context"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/client-go/tools/record"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/api/dropped"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func TestWhichClaimsAnUpdateHasDropped(t *testing.T) {
	var set appsv1.StatefulSet
	var old corev1.PodTemplateSpec
	for text, into := range map[string]any{
		`{metadata: {name: db, uid: set}, spec: {replicas: 1, persistentVolumeClaimRetentionPolicy: {whenScaled: Delete},
		  volumeClaimTemplates: [{metadata: {name: data}}],
		  template: {spec: {volumes: [{persistentVolumeClaim: {claimName: both}}]}}}}`: &set,
		`spec: {volumes: [{persistentVolumeClaim: {claimName: both}}, {persistentVolumeClaim: {claimName: old}}]}`: &old,
	} {
		if err := yaml.Unmarshal([]byte(text), into); err != nil {
			t.Fatal(err)
		}
	}
	history := checkpoint.History{Object: &set, Template: &set.Spec.Template, Versions: []checkpoint.Version{{Template: old}}}
	claim := func(name string) []delivery.Item {
		return []delivery.Item{{Kind: "PersistentVolumeClaim", Namespace: "shop", Name: name}}
	}
	sources := []delivery.Source{
		{Spec: delivery.Spec{Prune: delivery.PruneAll}, Status: delivery.Status{Retained: claim("going"), Pruned: claim("pruned")}},
		{Status: delivery.Status{Retained: claim("left-behind")}},
	}
	for _, tt := range []struct {
		claim       string
		armed, want bool
	}{
		{"old", false, true},
		{"both", true, false},
		{"data-db-0", true, false},
		{"data-db-1", true, true},
		{"data-db-1", false, false},
		{"going", false, true},
		{"pruned", false, true},
		{"left-behind", false, false},
		{"after-down", true, false},
	} {
		cp := &checkpoint.Checkpoint{Spec: checkpoint.Spec{Armed: tt.armed, Claims: []string{tt.claim}}}
		users := claimUsers{[]checkpoint.History{history}, []*checkpoint.Checkpoint{cp}, sources}
		if got := users.dropped("shop", tt.claim); got != tt.want {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}

func TestWhatADroppedClaimGets(t *testing.T) {
	data := []inventory.Kept{{Name: "old", Claim: "shop/db", Kind: volume.KindReplicated, Peers: []string{"h2"}}}
	for name, tt := range map[string]struct {
		claim         string
		kept          inventory.KeptData
		ending, given bool
		event         string
	}{
		"its data":           {"db", inventory.KeptData{Items: data}, false, true, "DataReturned"},
		"the deletion lasts": {"db", inventory.KeptData{}, true, true, "waits"},
		"its peer is away":   {"db", inventory.KeptData{Items: data, Unasked: map[string]string{"h1": "away"}}, false, true, "waits"},
		"the data is gone":   {"db", inventory.KeptData{}, false, false, "DataNotReturned"},
		"it was not dropped": {"log", inventory.KeptData{Items: data}, false, false, ""},
	} {
		objects := []runtime.Object{&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
			Name: "shop", Annotations: map[string]string{dropped.Annotation: `{"db":{"uid":"1","volume":"old","peer":"h1"}}`},
		}}}
		if tt.ending {
			objects = append(objects, &corev1.PersistentVolume{
				ObjectMeta: metav1.ObjectMeta{Name: "old"}, Spec: corev1.PersistentVolumeSpec{ClaimRef: &corev1.ObjectReference{UID: "1"}},
			})
		}
		events, class := record.NewFakeRecorder(1), volume.Classes()[0]
		p := &provisioner{
			env: &env{}, client: fake.NewClientset(objects...), events: events, told: map[types.UID]string{}, retry: time.NewTimer(tick),
		}
		p.cfg.Kept = func(context.Context) (inventory.KeptData, error) { return tt.kept, nil }
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: tt.claim, UID: "2"}}
		claim.Spec.StorageClassName, claim.Spec.VolumeName = &class.Name, "new"
		given, err := p.giveBack(t.Context(), claim, class, volume.Found{Peer: "h3"}.Volume(claim, class))
		close(events.Events)
		if event := <-events.Events; err != nil || given != tt.given || !strings.Contains(event, tt.event) {
			t.Errorf("%s: got %t, %q, %v", name, given, event, err)
		}
	}
}
