package deploy

import (
	"context"
	"testing"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

func createNamespace(t *testing.T, name string, labels map[string]string) {
	t.Helper()
	namespace := &v1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}}
	_, err := admin.CoreV1().Namespaces().Create(t.Context(), namespace, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	poll.NoError(t, patience, func() error {
		_, err := admin.CoreV1().ServiceAccounts(name).Get(t.Context(), "default", metav1.GetOptions{})
		return err
	})
}

func TestUpIsRefusedBeforeAnythingChanges(t *testing.T) {
	t.Parallel()
	const publishes = `services: {a: {image: a, ports: ["7002:80"]}}`
	holder, second := newUser(t, "holder"), newUser(t, "second")
	holder.must(holder.up(publishes, UpOptions{}))
	second.fails(second.up(publishes, UpOptions{}), "7002", "holder")
	second.wantNoWrites()
	if _, err := admin.CoreV1().Namespaces().Get(t.Context(), "second", metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("the namespace of a refused project: %v", err)
	}

	createNamespace(t, "baseline", map[string]string{"pod-security.kubernetes.io/enforce": "baseline"})
	u := newUser(t, "baseline")
	u.fails(u.up(`services: {a: {image: a}, b: {image: b, network_mode: host}}`, UpOptions{}), "services.b", "baseline")
	u.wantNoWrites()

	createNamespace(t, "quota", nil)
	_, err := admin.CoreV1().ResourceQuotas("quota").Create(t.Context(), &v1.ResourceQuota{
		ObjectMeta: metav1.ObjectMeta{Name: "none"},
		Spec:       v1.ResourceQuotaSpec{Hard: v1.ResourceList{"pods": resource.MustParse("0")}},
	}, metav1.CreateOptions{})
	u = newUser(t, "quota")
	u.must(err)
	poll.Until(t, patience, "the quota counts", func() bool {
		quota, err := admin.CoreV1().ResourceQuotas("quota").Get(t.Context(), "none", metav1.GetOptions{})
		_, refused := admin.CoreV1().Pods("quota").Create(t.Context(), &v1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: "a"}, Spec: v1.PodSpec{Containers: []v1.Container{{Name: "a", Image: "a"}}},
		}, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		return err == nil && len(quota.Status.Used) > 0 && refused != nil
	})
	u.fails(u.up(`services: {a: {image: a}}`, UpOptions{}), "services.a", "quota")
	u.wantNoWrites()
}

func TestDryRunWritesNothing(t *testing.T) {
	t.Parallel()
	u := newUser(t, "dry")
	u.client.DryRun = true
	u.must(u.up(shop, UpOptions{}))
	u.wantSaid("Namespace dry Created", "dry-web-1 Created")
	u.wantNoWrites()
	u.client.DryRun = false
	u.must(u.up(shop, UpOptions{}))
	before := u.ids()
	u.client.DryRun = true
	u.must(u.up(`services: {db: {image: db:2}}`, UpOptions{RemoveOrphans: true}))
	u.wantSaid("dry-web-1 Removed", "dry-db-1 Recreated")
	u.must(u.down(DownOptions{Volumes: true}))
	u.wantSaid("dry-db-1 Removed", "Volume data Removed")
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Restart(ctx, Scope{}, false, nil) }))
	u.wantStates(shopIsUp)
	u.wantReplaced(before)
	if claims := u.objects(kindClaim); len(claims) != 1 {
		t.Errorf("the claims are %v", claims)
	}
}

func TestNamespacesOfOthersAreNotTakenOver(t *testing.T) {
	t.Parallel()
	const file = `services: {a: {image: a}}`
	for _, name := range []string{"default", "kube-system"} {
		u := newUser(t, name)
		u.fails(u.up(file, UpOptions{}), "the cluster's own namespace")
		u.must(u.down(DownOptions{Volumes: true, RemoveOrphans: true}))
		u.wantSaid("the cluster has no project " + name)
		u.wantNoWrites()
	}
	owner, similar := newUser(t, "my-app"), newUser(t, "my_app")
	owner.must(owner.up(file, UpOptions{}))
	similar.fails(similar.up(file, UpOptions{}), `which project "my-app" has`)
	similar.fails(similar.down(DownOptions{}), `which project "my-app" has`)

	createNamespace(t, "used", nil)
	u := newUser(t, "used")
	_, err := admin.CoreV1().Services("used").Create(t.Context(), &v1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: "theirs"}, Spec: v1.ServiceSpec{ClusterIP: v1.ClusterIPNone},
	}, metav1.CreateOptions{})
	u.must(err)
	u.fails(u.up(file, UpOptions{}), "is in use", "service/theirs")
}

func TestUserOfOneNamespace(t *testing.T) {
	t.Parallel()
	u, _ := newTenant(t, "team")
	u.must(u.up(shop, UpOptions{}))
	u.wantStates(shopIsUp)
	if projects, err := u.client.Projects(t.Context(), "team"); err != nil || len(projects) != 1 {
		t.Errorf("the projects are %v: %v", projects, err)
	}
	u.must(u.down(DownOptions{Volumes: true}))
	u.wantStates("")
}

func TestConvertOnlyWarnsOfAPortInUse(t *testing.T) {
	t.Parallel()
	holder := published.Holder{Port: published.Port{Protocol: v1.ProtocolTCP, First: 22, Last: 22}, Program: "sshd"}
	site := compose.Site{Peers: []string{"a"}, Ports: map[string]published.Machine{"a": {Holders: []published.Holder{holder}}}}
	findings := translateForLater(newUser(t, "later").model(`services: {a: {image: a, ports: ["22:22"]}}`), site).Findings
	if len(findings) != 1 || findings[0].Severity != compose.Warning {
		t.Errorf("the findings are %+v", findings)
	}
}

func TestLackOfQuorumIsToldOnce(t *testing.T) {
	t.Parallel()
	u := newUser(t, "island")
	u.island = true
	u.fails(u.up(shop, UpOptions{}), "no quorum, so nothing was changed")
	u.wantNoWrites()
	u.must(u.do(func(ctx context.Context, p *Project) error { _, err := p.Containers(ctx, nil); return err }))
	if u.wantSaid("last known state"); len(u.said) != 1 {
		t.Errorf("it has said %q", u.said)
	}
}
