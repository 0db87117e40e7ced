package translate

import (
	"reflect"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/replica"
)

func TestReplicasShareNoClaimOfAnAnonymousVolume(t *testing.T) {
	const others = "\n  db: {image: x, volumes: ['db:/d']}\nvolumes: {db: }"
	for _, several := range []bool{false, true} {
		site := threePeers()
		site.Folders.Mode, site.Several = compose.LiveFolders, map[string]bool{"web": several}
		one := translatedAt(t, site, "services:\n  web: {image: x, volumes: [/data]}"+others)
		o := translatedAt(t, site, "services:\n  web: {image: x, volumes: [/data], scale: 3}"+others)
		if o.wantQuiet(); !reflect.DeepEqual(o.template("web"), one.template("web")) {
			t.Errorf("scaling has changed the template to %v", o.template("web"))
		}
		web, users := objectOf[*appsv1.Deployment](o, "web"), map[string]int{}
		for n := 1; n <= 3; n++ {
			pod := &v1.Pod{Spec: *web.Spec.Template.Spec.DeepCopy()}
			if err := replica.Become(pod, web, n); err != nil {
				t.Fatal(err)
			}
			planned := func(name string) (bool, error) { return objectOf[*v1.PersistentVolumeClaim](o, name) != nil, nil }
			if err := replica.MountClaims(pod, web, planned); err != nil || len(claimref.All(pod, "")) == 0 {
				t.Fatalf("replica %d has no claim: %v", n, err)
			}
			for _, claim := range claimref.All(pod, "") {
				if users[claim]++; users[claim] > 1 {
					t.Errorf("with several=%t, replicas share the claim %s", several, claim)
				}
			}
		}
	}
}

// `rookery scale` and autoscalers change only the number of replicas.
func TestAReplicaThatIsAddedLaterSharesNoAnonymousVolume(t *testing.T) {
	o := translated(t, "services: {web: {image: x, volumes: [/data]}}")
	web := objectOf[*appsv1.Deployment](o, "web")
	for _, tt := range []struct{ replicas, number, claims int }{{2, 1, 1}, {2, 2, 0}, {1, 2, 1}} {
		web.Spec.Replicas = new(int32(tt.replicas))
		pod := &v1.Pod{Spec: *web.Spec.Template.Spec.DeepCopy()}
		if err := replica.Become(pod, web, tt.number); err != nil || len(claimref.All(pod, "")) != tt.claims {
			t.Errorf("%+v: got the claims %v, %v", tt, claimref.All(pod, ""), err)
		}
	}
}

func TestReplicasThatOverlapOnTwoPeersGetNoClaims(t *testing.T) {
	for keys, path := range map[string]string{
		"deploy: {update_config: {order: start-first}, placement: {max_replicas_per_node: 1}}": "deploy.update_config.order",
		"x-rookery: {update: blue-green}": "x-rookery.update",
	} {
		o := translated(t, "services: {web: {image: x, volumes: [/data], scale: 2, "+keys+"}}")
		if o.wantFinding(compose.Warning, "services.web."+path, "/data"); len(objectsOf[*v1.PersistentVolumeClaim](o)) > 0 {
			t.Errorf("%s has claims", keys)
		}
	}
}
