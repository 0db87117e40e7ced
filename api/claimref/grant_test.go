package claimref

import (
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

func TestAGrantHasANamespaceAPartAndAMode(t *testing.T) {
	claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{LentAnnotation: "tv"}}}
	lend := func(grant *Grant) {
		if err := Lend(claim, "tv", grant); err != nil {
			t.Fatal(err)
		}
	}
	want := func(lent bool, uid types.UID, mounts ...v1.VolumeMount) {
		t.Helper()
		if err := CheckLent("a/b", claim, &v1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "tv", UID: uid}}, mounts...); lent != (err == nil) {
			t.Errorf("with %v: %v", claim.Annotations, err)
		}
	}
	films := v1.VolumeMount{SubPath: "films", ReadOnly: true}
	want(true, "1", v1.VolumeMount{}) // of an earlier version
	lend(&Grant{"1", map[string]bool{"films": false}})
	lend(&Grant{"1", map[string]bool{"new": true}})
	want(true, "1", films, v1.VolumeMount{SubPath: "new"})
	want(false, "1", v1.VolumeMount{SubPath: "films"})
	want(false, "1", v1.VolumeMount{ReadOnly: true})
	want(false, "2")
	lend(&Grant{"2", map[string]bool{"": false}})
	want(false, "2", films)
	want(false, "2", v1.VolumeMount{SubPathExpr: "$(A)", ReadOnly: true})
	if lend(nil); len(claim.Annotations) > 0 {
		t.Errorf("left are %v", claim.Annotations)
	}
}
