package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
)

func TestStopStartAndRestart(t *testing.T) {
	t.Parallel()
	u := newUser(t, "stops")
	file := strings.Replace(shop, "services:", `services:
  agent: {image: a, deploy: {mode: global}, depends_on: {db: {condition: service_started, restart: true}}}`, 1)
	const isUp = "agent running, " + shopIsUp
	stop := func(ctx context.Context, p *Project) error { return p.Stop(ctx, nil, nil) }
	u.must(u.up(file, UpOptions{}))

	before := u.ids()
	u.must(u.do(stop))
	u.wantSaid("web-1 Stopped", "db-1 Stopping") // although the Job between them has ended
	u.wantStates("agent exited, db exited, migrate exited, web exited")
	u.must(u.do(func(ctx context.Context, p *Project) error {
		return p.Start(ctx, Scope{Named: []string{"web"}}, Wait{})
	}))
	u.wantStates("agent exited, " + shopIsUp)
	u.must(u.do(stop))
	u.must(u.up(file, UpOptions{}))
	u.wantStates(isUp)
	u.wantRestarted(before, "agent", "db", "migrate", "web")
	restart := func(alone bool, service string, restarted ...string) {
		t.Helper()
		before := u.ids()
		u.must(u.do(func(ctx context.Context, p *Project) error {
			return p.Restart(ctx, Scope{Named: []string{service}}, alone, nil)
		}))
		u.wantStates(isUp)
		u.wantRestarted(before, restarted...)
	}
	restart(false, "db", "db", "agent")
	restart(true, "db", "db")
	restart(false, "migrate", "migrate")
	before = u.ids()
	u.must(u.up(file, UpOptions{}))
	u.wantRestarted(before, "migrate")

	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Pause(ctx, []string{"db"}) }))
	u.wantStates("agent running, db paused, migrate exited, web running")
	u.fails(u.do(func(ctx context.Context, p *Project) error { return p.Pause(ctx, nil) }), "already paused")
	u.fails(u.up(file, UpOptions{}), "is paused: unpause it")
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Kill(ctx, nil, "SIGKILL") }))
	u.wantStates("agent exited, db exited, migrate exited, web exited")
}

func TestScalingLeavesTheOthersAlone(t *testing.T) {
	t.Parallel()
	u := newUser(t, "scales")
	up := func(replicas int, o UpOptions) (ids []string) {
		t.Helper()
		u.must(u.up(fmt.Sprintf(`services: {a: {image: a, volumes: [/anonymous], scale: %d}}`, replicas), o))
		for i, c := range u.look().containers(nil) {
			claims := len(health.Claims(&c.Pod.Spec))
			if ids = append(ids, c.ID); c.Number != i+1 || c.State != container.Running || claims != 1 {
				t.Fatalf("with %d replicas, %s is %s and has %d claims", replicas, c.Name, c.State, claims)
			}
		}
		return ids
	}
	one, three := up(1, UpOptions{}), up(3, UpOptions{})
	first := u.look().containers(nil)[0]
	u.must(u.do(func(ctx context.Context, p *Project) error { // Kubernetes would remove the one that is not ready
		_, err := p.order(ctx, first, podoptions.VerbStop, dockerwire.OrderRequest{})
		return err
	}))
	two, four := up(2, UpOptions{}), up(4, UpOptions{NoRecreate: true})
	if one[0] != three[0] || !slices.Equal(two, three[:2]) || len(four) != 4 || !slices.Equal(two, four[:2]) || four[2] == three[2] {
		t.Errorf("the IDs were %.6s, %.6s, %.6s and %.6s", one, three, two, four)
	}
}

// An earlier version has stopped a service by scaling it to 0.
func TestAServiceWithoutPodsStartsWithItsLayers(t *testing.T) {
	t.Parallel()
	u := newUser(t, "earlier")
	u.must(u.up(`services: {a: {image: a}}`, UpOptions{}))
	kept := keptlayers.List(u.look().workloads[0].Pods)
	u.must(u.do(func(ctx context.Context, p *Project) error {
		w := u.look().workloads[0]
		return errors.Join(p.patch(ctx, w.key(), kept, "metadata", "annotations", keptlayers.Annotation), p.patch(ctx, w.key(), 0, "spec", "replicas"),
			p.until(ctx, func(s *snapshot) (bool, error) { return len(s.workloads[0].Pods) == 0, nil }))
	}))
	u.wantStates("a exited")
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Start(ctx, Scope{}, Wait{}) }))
	if u.wantStates("a running"); u.look().workloads[0].Annotations[keptlayers.Annotation] != kept {
		t.Error("it has lost its writable layers")
	}
}

func TestAnOperatorOnlyStartsAndStops(t *testing.T) {
	t.Parallel()
	owner, u := newUser(t, "operated"), newUser(t, "operated", "olga")
	const file = `volumes: {data: }
services:
  a: {image: a, volumes: ["data:/data"], depends_on: {job: {condition: service_completed_successfully}}}
  job: {image: j, command: exit 0}
  late: {image: l}`
	owner.must(owner.up(file, UpOptions{Services: []string{"a"}}))
	owner.must(owner.up(file, UpOptions{NoStart: true}))
	before := owner.look().containers([]string{"job"})[0]
	_, err := admin.RbacV1().RoleBindings(u.name).Create(t.Context(), &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "olga"}, Subjects: []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: "olga"}},
		RoleRef: rbacv1.RoleRef{Kind: "ClusterRole", Name: carried.OperatorRole},
	}, metav1.CreateOptions{})
	u.must(err)
	u.must(poll.Retry(t.Context(), patience, 10*time.Millisecond, func() error {
		return u.do(func(ctx context.Context, p *Project) error { return p.Stop(ctx, nil, nil) })
	}))
	u.wantStates("a exited, job exited, late created")
	u.must(u.do(func(ctx context.Context, p *Project) error {
		return errors.Join(p.WarnOfEdits(ctx, u.model(file), nil), p.Start(ctx, Scope{}, Wait{}))
	}))
	job := u.look().containers([]string{"job"})[0]
	if job.ID != before.ID || job.Pod == before.Pod || job.Pod.Annotations[keptlayers.Annotation] != keptlayers.List([]*v1.Pod{before.Pod}) {
		t.Errorf("the Job has run as %+v, and then as %+v", before, job)
	}
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Restart(ctx, Scope{}, false, nil) }))
	for name, verb := range map[string]func(context.Context, *Project) error{
		"kill":  func(ctx context.Context, p *Project) error { return p.Kill(ctx, nil, "HUP") },
		"pause": func(ctx context.Context, p *Project) error { return p.Pause(ctx, nil) },
		"down":  func(ctx context.Context, p *Project) error { return p.Down(ctx, DownOptions{Volumes: true}) },
		"up":    func(ctx context.Context, p *Project) error { return p.Up(ctx, u.model(file), UpOptions{}) },
	} {
		if err := u.do(verb); !apierrors.IsForbidden(err) {
			t.Errorf("%s: got %v, want a refusal", name, err)
		}
	}
	u.wantStates("a running, job exited, late running")
}

// An earlier version has given a Job an emptyDir for an anonymous volume, as today only several replicas have.
func TestAJobKeepsItsAnonymousVolumesAsTheyAre(t *testing.T) {
	t.Parallel()
	u := newUser(t, "scratch")
	const file = `services: {a: {image: a, command: exit 0, volumes: [/data], deploy: {mode: replicated-job, replicas: %d}, labels: [%s]}}`
	for _, c := range []struct {
		replicas, claims int
		label            string
	}{{2, 0, "first"}, {1, 0, "first"}, {1, 1, "edited"}} {
		u.must(u.up(fmt.Sprintf(file, c.replicas, c.label), UpOptions{}))
		if claims := health.Claims(&u.look().workloads[0].Template.Spec); len(claims) != c.claims {
			t.Errorf("%+v: its claims are %v", c, claims)
		}
	}
}

func TestUpStartsWorkloadsForAUserWhoMayGiveNoOrders(t *testing.T) {
	t.Parallel()
	u := newUser(t, "no-orders")
	u.noOrders = true
	for _, o := range []UpOptions{{NoStart: true}, {}, {}} { // the last runs the migration again
		u.must(u.up(shop, o))
	}
	u.wantStates(shopIsUp)
}

func TestCreateStartsNothing(t *testing.T) {
	t.Parallel()
	u := newUser(t, "creates")
	u.must(u.up(shop, UpOptions{}))
	u.must(u.up(shop, UpOptions{NoStart: true, ForceRecreate: true, Services: []string{"web"}}))
	created, s := u.look().containers([]string{"web"})[0], u.look()
	if created.Pod != nil || !s.running("migrate").Finished || !s.running("db").isActive() {
		t.Errorf("after create, the containers are %+v", s.containers(nil))
	}
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Start(ctx, Scope{}, Wait{}) }))
	u.wantStates(shopIsUp)
	if id := u.look().containers([]string{"web"})[0].ID; id != created.ID {
		t.Errorf("web was created as %.12s, and runs as %.12s", created.ID, id)
	}
}

func TestUpStartsWhatHasEndedOrWasOnlyCreated(t *testing.T) {
	t.Parallel()
	u := newUser(t, "ended")
	const file = `services: {a: {image: a, command: exit 0}, b: {image: b}}`
	u.must(u.up(file, UpOptions{NoStart: true}))
	if pods := u.objects(kindPod); len(pods) > 0 {
		t.Errorf("--no-start has started %v", pods)
	}
	u.must(u.up(file, UpOptions{}))
	before := u.ids()
	u.must(u.up(file, UpOptions{}))
	u.wantRestarted(before, "a")
	before = u.ids()
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Stop(ctx, []string{"a"}, nil) }))
	u.wantReplaced(before) // it keeps its log and its exit code
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Remove(ctx, nil, RemoveOptions{}) }))
	u.wantStates("b running")
}

func TestDownKeepsWhatDockerKeeps(t *testing.T) {
	t.Parallel()
	u := newUser(t, "keeps")
	const file = `
services:
  a: {image: a, volumes: ["named:/named", "/anonymous"]}
  b: {image: b, depends_on: [a]}
  debug: {image: d, profiles: [debug], volumes: ["debug:/d"]}
volumes: {named: , debug: }`
	earlier := strings.NewReplacer(`"/anonymous"`, `"/anonymous", "dropped:/dropped"`, "{named:", "{dropped: , named:")
	u.must(u.up(earlier.Replace(file), UpOptions{}, "debug"))
	for name, kind := range map[string]string{"directory": alias.Directory, "external": ""} {
		claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: name}}
		named, err := admin.CoreV1().PersistentVolumeClaims(u.name).Get(t.Context(), "named", metav1.GetOptions{})
		u.must(err)
		claim.Labels = map[string]string{compose.ProjectLabel: u.name, alias.KindLabel: kind}
		claim.Spec.AccessModes, claim.Spec.Resources = named.Spec.AccessModes, named.Spec.Resources
		_, err = admin.CoreV1().PersistentVolumeClaims(u.name).Create(t.Context(), claim, metav1.CreateOptions{})
		u.must(err)
	}
	wantClaims := func(want ...string) {
		t.Helper()
		got := strings.ReplaceAll(strings.Join(u.objects(kindClaim), " "), "persistentvolumeclaim/", "")
		if got != strings.Join(want, " ") {
			t.Fatalf("the claims are %s, want %v", got, want)
		}
	}
	all := u.objects(kindClaim)
	u.must(u.down(DownOptions{Model: u.model(file), Services: []string{"a"}}))
	u.wantStates("b running, debug running")
	u.must(u.down(DownOptions{Model: u.model(file), Services: []string{"b"}}))
	u.wantStates("debug running")
	if now := u.objects(kindClaim); !slices.Equal(now, all) || len(u.objects(kindPolicy)) == 0 {
		t.Fatalf("there are the claims %v of %v, and the policies %v", now, all, u.objects(kindPolicy))
	}
	u.must(u.down(DownOptions{Model: u.model(file), Volumes: true}))
	u.wantSaid("add --profile debug", "is kept, since service debug still uses it")
	wantClaims("debug", "directory", "dropped", "external")
	u.must(u.down(DownOptions{Volumes: true})) // without a file
	wantClaims("directory", "external")
	u.wantSaid("delete pvc directory`")
	left := u.objects(kindService, kindPolicy, kindConfigMap, kindPod)
	if !slices.Equal(left, []string{"configmap/" + recordName}) {
		t.Errorf("down has left %v", left)
	}
	projects, err := u.client.Projects(t.Context(), "")
	if err != nil || slices.ContainsFunc(projects, func(p Summary) bool { return p.Name == u.name }) {
		t.Errorf("the projects are %v: %v", projects, err)
	}
}

func TestRunMakesAPodBesideItsService(t *testing.T) {
	t.Parallel()
	u := newUser(t, "runs")
	model := u.model(`
services:
  db: {image: db}
  web: {image: web, depends_on: [db], volumes: ["data:/data", "/cache"], ports: ["7003:80"], environment: {TOKEN: x}}
  vpn: {image: vpn}
  behind: {image: b, network_mode: "service:vpn"}
  within: {image: b, pid: "service:vpn"}
volumes: {data: }`)
	run := func(o RunOptions) error {
		o.Detach = true
		return u.do(func(ctx context.Context, p *Project) error { _, err := p.Run(ctx, model, o); return err })
	}
	u.must(run(RunOptions{Service: model.Services["web"], Name: "once"}))
	u.wantStates("db running, web running")
	s := u.look(kindService)
	pod := s.oneOffs[0].Pods[0]
	if len(s.workloads) != 1 || pod.Labels[compose.ServiceLabel] == "web" || len(podoptions.Networks(pod.Labels)) != 1 {
		t.Errorf("there are %d workloads, and the pod has the labels %v", len(s.workloads), pod.Labels)
	}
	if claims := u.objects(kindClaim, kindSecret); len(claims) != 2 {
		t.Errorf("there are %v, want the named volume and the environment", claims)
	}
	u.must(u.do(func(ctx context.Context, p *Project) error {
		all, err := p.Containers(ctx, []string{"web"})
		if len(all) != 1 || all[0].Name != "once" || len(all[0].Ports) != 1 || all[0].Ports[0].First != 7003 {
			t.Errorf("the containers of web are %+v", all)
		}
		return err
	}))
	u.fails(run(RunOptions{Service: model.Services["web"], Name: "once"}), "is in use")
	u.fails(run(RunOptions{Service: model.Services["web"]}), "7003/tcp is still published")
	u.fails(run(RunOptions{Service: model.Services["behind"], NoDeps: true}), "cannot join the network of service vpn")
	u.must(run(RunOptions{Service: model.Services["behind"]}))
	u.fails(run(RunOptions{Service: model.Services["within"]}), "shares more than the network with vpn")
	u.wantNoWrites()
	u.must(u.down(DownOptions{Model: model}))
	if left := u.objects(kindPod, kindService, kindSecret); len(left) > 0 {
		t.Errorf("down has left %v", left)
	}
}
