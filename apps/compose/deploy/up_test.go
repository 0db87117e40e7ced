package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/apps/compose/translate"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

const shop = `
services:
  db:
    image: db:1
    environment: {PASSWORD: first}
    healthcheck: {test: "true"}
    volumes: [data:/data]
  migrate:
    image: web:1
    command: exit 0
    depends_on: {db: {condition: service_healthy}}
  web:
    image: web:1
    user: "1"
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {data: }
`

const shopIsUp = "db running, migrate exited, web running"

func TestUpChangesOnlyWhatDiffers(t *testing.T) {
	t.Parallel()
	u := newUser(t, "differs")
	u.must(u.up(shop, UpOptions{Wait: Wait{Healthy: true}}))
	u.wantSaid("Volume data Created", "differs-db-1 Started", "differs-migrate-1 Started", "differs-web-1 Healthy")
	u.wantStates(shopIsUp)

	before := u.ids()
	u.must(u.up(shop, UpOptions{}))
	u.wantSaid("differs-db-1 Running", "differs-web-1 Running")
	u.wantSaid("differs-migrate-1 Started")
	u.wantReplaced(before)

	u.must(u.up(strings.Replace(shop, "first", "second", 1), UpOptions{}))
	u.wantReplaced(before, "db")
	if secrets := u.objects(kindSecret); len(secrets) != 2 {
		t.Errorf("the Secrets are %v, want the old one too, for `rollout undo`", secrets)
	}

	before = u.ids()
	changed := strings.NewReplacer("first", "second", `"1"`, `"2"`).Replace(shop)
	u.must(u.up(changed, UpOptions{NoRecreate: true}))
	u.wantReplaced(before)
	u.must(u.up(changed, UpOptions{}))
	u.wantReplaced(before, "web")

	before = u.ids()
	u.must(u.up(changed, UpOptions{Services: []string{"db"}, ForceRecreate: true}))
	u.wantReplaced(before, "db")
	u.must(u.up(changed, UpOptions{Services: []string{"db"}}))
	u.wantNoWrites()
}

func TestUpPrunesSecretsThatNoTemplateNames(t *testing.T) {
	t.Parallel()
	u := newUser(t, "pruned")
	const file = `services: {a: {image: a, environment: {PASSWORD: %s}}}`
	u.must(u.up(fmt.Sprintf(file, "one"), UpOptions{}))
	old := u.look().objects.of(kindReplicaSet)[0].GetName()
	u.must(u.up(fmt.Sprintf(file, "two"), UpOptions{}))
	u.must(admin.AppsV1().ReplicaSets(u.name).Delete(t.Context(), old, metav1.DeleteOptions{}))
	u.must(u.up(fmt.Sprintf(file, "two"), UpOptions{}))
	if secrets := u.objects(kindSecret); len(secrets) != 1 {
		t.Errorf("the Secrets are %v, want one", secrets)
	}
}

func TestUpKeepsAServiceThatKubectlHasExposed(t *testing.T) {
	t.Parallel()
	u := newUser(t, "exposed")
	const file = `services: {a: {image: a}}`
	u.must(u.up(file, UpOptions{}))
	own := &v1.Service{Spec: v1.ServiceSpec{Ports: []v1.ServicePort{{Port: 80}}}}
	own.Name, own.Labels = "own", u.look().objects.of(kindDeployment)[0].GetLabels()
	services := admin.CoreV1().Services(u.name)
	_, err := services.Create(t.Context(), own, metav1.CreateOptions{FieldManager: "kubectl-expose"})
	u.must(err)
	u.must(u.up(file, UpOptions{}))
	_, err = services.Get(t.Context(), own.Name, metav1.GetOptions{})
	u.must(err)
}

func TestUpUndoesEditsButNotRestarts(t *testing.T) {
	t.Parallel()
	u := newUser(t, "edited")
	const file = `services: {a: {image: a}}`
	edit := func(patch string) {
		_, err := admin.AppsV1().Deployments(u.name).Patch(t.Context(), "a", types.StrategicMergePatchType, []byte(patch),
			metav1.PatchOptions{FieldManager: "somebody"})
		u.must(err)
	}
	u.must(u.up(file, UpOptions{}))
	edit(`{"spec": {"template": {"metadata": {"annotations": {"` + restartedAnnotation + `": "now"}}}}}`)
	u.must(u.up(file, UpOptions{}))
	u.wantNoWrites()
	edit(`{"spec": {"template": {"metadata": {"annotations": {"rookery.io/image-digests": "{}"}}}}}`)
	u.must(u.up(file, UpOptions{}))
	u.wantNoWrites()
	edit(`{"spec": {"template": {"spec": {"containers": [{"name": "a", "env": [{"name": "STRAY", "value": "1"}]}]}}}}`)
	u.must(u.up(file, UpOptions{}))
	if template := jsonOf(u.look().running("a").Template); strings.Contains(template, "STRAY") {
		t.Errorf("a variable that the file lacks has stayed: %s", template)
	} else if !strings.Contains(template, "image-digests") {
		t.Errorf("a newer image was undone: %s", template)
	}
	u.must(u.up(file, UpOptions{}))
	u.wantNoWrites()
}

func TestUpLeavesOtherServicesAlone(t *testing.T) {
	t.Parallel()
	u := newUser(t, "alone")
	const file = `
services:
  a: {image: a, depends_on: [b]}
  b: {image: b}
  c: {image: c, ports: ["7001:80"]}
  debug: {image: d, profiles: [debug], networks: [other]}
networks: {other: }`
	u.must(u.up(file, UpOptions{Services: []string{"a"}, NoDeps: true}))
	u.wantStates("a running")
	u.must(u.up(file, UpOptions{Services: []string{"a"}}))
	u.wantStates("a running, b running")
	u.must(u.up(file, UpOptions{}, "debug"))
	all := u.objects(kindService, kindPolicy)
	u.must(u.up(file, UpOptions{RemoveOrphans: true}))
	u.wantStates("a running, b running, c running, debug running")
	if now := u.objects(kindService, kindPolicy); !slices.Equal(now, all) {
		t.Errorf("without the profile there are %v, want %v", now, all)
	}

	renamed := strings.Replace(file, "  c:", "  e:", 1)
	u.fails(u.up(renamed, UpOptions{}), "7001/tcp is still published by service c", "--remove-orphans")
	u.wantSaid("found orphan containers of c")
	u.wantNoWrites()
	u.must(u.up(renamed, UpOptions{RemoveOrphans: true}))
	u.wantStates("a running, b running, debug running, e running")
	if now := u.objects(kindService); slices.Contains(now, "service/c") {
		t.Errorf("the orphan's Service has stayed: %v", now)
	}
}

func TestUpReplacesWhatCannotBeChanged(t *testing.T) {
	t.Parallel()
	u := newUser(t, "kinds")
	for _, deploy := range []string{"{}", "{endpoint_mode: dnsrr, replicas: 2}", "{mode: global}", "{replicas: 2}", "{}"} {
		file := `services: {a: {image: a, deploy: ` + deploy + `}}`
		u.must(u.up(file, UpOptions{}))
		if workloads := u.objects(workloadKinds()...); len(workloads) != 1 {
			t.Fatalf("with %s there are %v", deploy, workloads)
		}
		u.must(u.up(file, UpOptions{}))
		u.wantNoWrites()
	}
}

func TestServiceThatLeavesASharedPodEndsFirst(t *testing.T) {
	t.Parallel()
	u := newUser(t, "splits")
	u.must(u.up(`services: {vpn: {image: v}, app: {image: a, pid: "service:vpn"}}`, UpOptions{}))
	u.must(u.up(`services: {vpn: {image: v}, app: {image: a}}`, UpOptions{}))
	u.wantSaid("splits-app-1 Stopped", "splits-app-1 Created")
	u.wantStates("app running, vpn running")
}

func TestAPodOfAnEarlierVersionIsSplitByAnEdit(t *testing.T) {
	t.Parallel()
	u := newUser(t, "guests")
	const file = `services: {vpn: {image: v}, a: {image: %s, network_mode: "service:vpn"}, b: {image: b, network_mode: "service:vpn"}}`
	earlier := func(_ context.Context, plan *compose.Plan) error {
		*plan = *translate.Translate(u.model(fmt.Sprintf(file, "a")), compose.Site{})
		return nil
	}
	for _, step := range []struct {
		image     string
		options   UpOptions
		workloads int
	}{
		{"a", UpOptions{Amend: earlier}, 1},
		{"a", UpOptions{}, 1},
		{"a2", UpOptions{NoRecreate: true}, 1},
		{"a2", UpOptions{Services: []string{"a"}, NoDeps: true}, 3},
	} {
		u.must(u.up(fmt.Sprintf(file, step.image), step.options))
		if u.wantStates("a running, b running, vpn running"); len(u.look().workloads) != step.workloads {
			t.Fatalf("after %+v there are %d workloads", step, len(u.look().workloads))
		}
	}
	before := u.look().running("vpn").Pods[0].UID
	if u.must(u.up(fmt.Sprintf(file, "a3"), UpOptions{})); u.look().running("vpn").Pods[0].UID != before {
		t.Error("an edit of a guest has replaced the owner")
	}
}

func TestUpSaysWhyItFails(t *testing.T) {
	t.Parallel()
	const waits = `
services:
  a: {image: a, command: %s, healthcheck: {test: x}}
  b: {image: b, depends_on: {a: {condition: %s}}}`
	for i, tt := range []struct{ command, condition, want string }{
		{"unhealthy", "service_healthy", "dependency failed to start: container fails0-a-1 is unhealthy: connection refused"},
		{"exit 3", "service_healthy", "dependency failed to start: container fails1-a-1 exited (3)"},
		{"exit 4", "service_completed_successfully", `service "a" didn't complete successfully: exit 4`},
	} {
		u := newUser(t, fmt.Sprint("fails", i))
		u.fails(u.up(fmt.Sprintf(waits, tt.command, tt.condition), UpOptions{}), tt.want)
		u.must(u.up(fmt.Sprintf(waits, tt.command, tt.condition+", required: false"), UpOptions{}))
	}
	u := newUser(t, "fails-wait")
	u.must(u.up(`services: {a: {image: a, command: unhealthy}}`, UpOptions{}))
	u.fails(u.up(`services: {a: {image: a, command: unhealthy}}`, UpOptions{Wait: Wait{Healthy: true}}), "is unhealthy")
}

// Whatever write an `up` or a `down` dies before, the next one finishes the job.
func TestInterruptedVerbsAreFinished(t *testing.T) {
	t.Parallel()
	kinds := append(workloadKinds(), kindService, kindPolicy, kindSecret, kindClaim)
	whole := newUser(t, "whole")
	whole.must(whole.up(shop, UpOptions{}))
	steps, want := len(whole.writes), len(whole.objects(kinds...))
	for step := 1; step <= steps; step++ {
		if testing.Short() && step%3 != 1 {
			continue
		}
		t.Run(fmt.Sprint(step), func(t *testing.T) {
			t.Parallel()
			u := newUser(t, fmt.Sprint("killed", step))
			twice := func(verb func() error) {
				u.budget = step
				if err := verb(); err != nil && !strings.Contains(err.Error(), "killed") {
					t.Fatal(err)
				}
				u.budget = -1
				u.must(verb())
			}
			twice(func() error { return u.up(shop, UpOptions{}) })
			u.wantStates(shopIsUp)
			if got := u.objects(kinds...); len(got) != want {
				t.Errorf("there are %v, want %d objects", got, want)
			}
			twice(func() error { return u.down(DownOptions{Volumes: true}) })
			if left := u.objects(append(kinds, kindPod)...); len(left) > 0 {
				t.Errorf("down has left %v", left)
			}
			// A controller whose cache still has the Deployment may make an empty one again, for the garbage collector.
			poll.Until(t, patience, "no ReplicaSet is left", func() bool { return len(u.objects(kindReplicaSet)) == 0 })
		})
	}
}
