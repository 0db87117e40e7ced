package deploy

import (
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

func TestAReplicaWithoutItsClaimIsNamed(t *testing.T) {
	t.Parallel()
	const file = "services: {a: {image: a, volumes: [/data], deploy: {replicas: %d}}}"
	u := newUser(t, "unclaimed")
	u.must(u.up(fmt.Sprintf(file, 1), UpOptions{}))
	scale := []byte(`{"spec": {"replicas": 2}}`)
	_, err := admin.AppsV1().Deployments(u.name).Patch(t.Context(), "a", types.MergePatchType, scale, metav1.PatchOptions{})
	u.must(err)
	poll.Until(t, patience, "the second replica exists", func() bool { return len(u.look().workloads[0].Current) == 2 })
	u.must(u.up(fmt.Sprintf(file, 2), UpOptions{}))
	u.wantSaid("replica 2 was started without claims")
}
