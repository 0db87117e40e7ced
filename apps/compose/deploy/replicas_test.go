package deploy

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/health"
)

// ownClaims returns the claim that each replica mounts, if any, by its number.
func (u *user) ownClaims() map[int]types.UID {
	s, all := u.look(kindClaim), map[int]types.UID{}
	for _, c := range s.containers(nil) {
		for _, claim := range health.Claims(&c.Pod.Spec) {
			all[c.Number] = s.objects[key{kindClaim, claim}].GetUID()
		}
	}
	return all
}

func replicated(scale int, image string) string {
	return fmt.Sprintf("services: {a: {image: %s, volumes: [/data], scale: %d}}", image, scale)
}

func TestEachReplicaKeepsItsAnonymousVolume(t *testing.T) {
	t.Parallel()
	u := newUser(t, "own-claims")
	u.must(u.up(replicated(3, "a"), UpOptions{}))
	before := u.ownClaims()
	if u.must(u.up(replicated(3, "b"), UpOptions{})); len(before) != 3 || before[1] == before[2] || !maps.Equal(u.ownClaims(), before) {
		t.Fatalf("an update has made %v of %v", u.ownClaims(), before)
	}
	u.must(u.up(replicated(2, "b"), UpOptions{}))
	u.must(u.up(replicated(3, "b"), UpOptions{}))
	if now := u.ownClaims(); now[2] != before[2] || now[3] == before[3] || now[3] == "" {
		t.Fatalf("scaling down and up has made %v of %v", now, before)
	}
	u.must(u.do(func(ctx context.Context, p *Project) error { // as an autoscaler does
		if err := p.patch(ctx, key{kindDeployment, "a"}, 4, "spec", "replicas"); err != nil {
			return err
		}
		return p.until(ctx, func(s *snapshot) (bool, error) { return len(s.workloads[0].Current) == 4, nil })
	}))
	if now := u.ownClaims(); len(now) != 3 {
		t.Fatalf("a replica without a claim has made %v", now)
	}
	if u.must(u.up(replicated(3, "b"), UpOptions{RenewAnonymous: true})); u.ownClaims()[2] == before[2] {
		t.Fatal("up -V has kept the volume of replica 2")
	}
	u.must(u.do(func(ctx context.Context, p *Project) error {
		return p.Remove(ctx, nil, RemoveOptions{Stop: true, Anonymous: true})
	}))
	if left := u.look(kindClaim).objects.of(kindClaim); len(left) > 0 {
		t.Fatalf("rm -v has left %d claims", len(left))
	}
}

func TestReplicasRunWithoutTheClaimsThatAQuotaRefuses(t *testing.T) {
	t.Parallel()
	u := newUser(t, "own-quota")
	u.must(u.up("services: {a: {image: a}}", UpOptions{}))
	quotas, hard := admin.CoreV1().ResourceQuotas("own-quota"), v1.ResourceList{v1.ResourcePersistentVolumeClaims: resource.MustParse("2")}
	quota, err := quotas.Create(t.Context(), &v1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: "q"}, Spec: v1.ResourceQuotaSpec{Hard: hard}},
		metav1.CreateOptions{})
	for ; err == nil && len(quota.Status.Used) == 0; time.Sleep(20 * time.Millisecond) {
		quota, err = quotas.Get(t.Context(), "q", metav1.GetOptions{})
	}
	u.must(err)
	for range 2 { // the write is refused, and then the dry run
		if u.must(u.up(replicated(3, "a"), UpOptions{})); len(u.ownClaims()) != 2 {
			t.Fatalf("the replicas have %v", u.ownClaims())
		}
	}
}
