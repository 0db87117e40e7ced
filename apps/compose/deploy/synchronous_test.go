package deploy

import (
	"fmt"
	"testing"

	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume"
)

const withSynchrony = "services: {db: {image: db, volumes: ['db:/d']}}\nvolumes: {db: {x-rookery: {%s}}}"

func TestUpSwitchesSynchronyOfAnExistingClaim(t *testing.T) {
	t.Parallel()
	u := newUser(t, "synchronous")
	u.must(u.up(fmt.Sprintf(withSynchrony, ""), UpOptions{}))
	before, claims := u.ids(), admin.CoreV1().PersistentVolumeClaims(u.name)
	for _, step := range []struct{ command, keys, want string }{
		{"", "synchronous: true", "true"},
		{"", "", ""},
		{"strict", "", "strict"},
		{"", "synchronous: false", "false"},
		{"", "", ""},
	} {
		if step.command != "" {
			patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q}}}`, volume.SynchronousAnnotation, step.command)
			_, err := claims.Patch(t.Context(), "db", types.MergePatchType, patch, metav1.PatchOptions{})
			u.must(err)
		}
		u.must(u.up(fmt.Sprintf(withSynchrony, step.keys), UpOptions{}))
		claim, err := claims.Get(t.Context(), "db", metav1.GetOptions{})
		if u.must(err); claim.Annotations[volume.SynchronousAnnotation] != step.want {
			t.Errorf("%+v: the claim has %v", step, claim.Annotations)
		}
	}
	u.wantReplaced(before)
}

func TestAClassWithoutCopiesIsNotSynchronous(t *testing.T) {
	t.Parallel()
	u := newUser(t, "synchronous-scratch")
	class := &storagev1.StorageClass{ObjectMeta: metav1.ObjectMeta{Name: "scratch"}, Provisioner: volume.Driver}
	class.Parameters = map[string]string{"kind": volume.KindLocal}
	_, err := admin.StorageV1().StorageClasses().Create(t.Context(), class, metav1.CreateOptions{})
	u.must(err)
	u.fails(u.up(fmt.Sprintf(withSynchrony, "synchronous: true, class: scratch"), UpOptions{}), "db has the class scratch")
	u.wantNoWrites()
}
