package deploy

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/capabilities"
	"k8s.io/kubernetes/pkg/serviceaccount"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/control/apiserver/authentication"
	"github.com/rundigitalplatform/rookery/control/controller"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const patience = time.Minute

// server is the real API with the real controllers, shared by all tests. Its one node is played by [agent].
var (
	server *apiserver.Server
	admin  kubernetes.Interface
)

func TestMain(m *testing.M) {
	if err := startCluster(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

type oneMember struct{}

func (oneMember) Snapshot() map[string]controller.Member {
	return map[string]controller.Member{"a": {Liveness: controller.Alive}}
}
func (oneMember) Subscribe() (<-chan struct{}, func()) { return nil, func() {} }

func startCluster(ctx context.Context) error {
	quiet := slog.New(slog.DiscardHandler)
	klog.SetSlogLogger(quiet)
	capabilities.Setup(true, 0)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err = errors.Join(err, utilfeature.DefaultMutableFeatureGate.SetFromMap(controller.Features())); err != nil {
		return err
	}
	keys := authentication.FixedKeys(key)
	if server, err = apiserver.New(apiserver.Config{Store: raftstore.NewMemory(), Logger: quiet, TokenKeys: keys}); err != nil {
		return err
	}
	go func() { panic(server.Run(ctx)) }()
	admin = kubernetes.NewForConfigOrDie(server.ClientConfig("admin", "system:masters"))
	if err := poll.Retry(ctx, patience, 10*time.Millisecond, server.Ready); err != nil {
		return err
	}
	if err := server.Bootstrap(ctx); err != nil {
		return err
	}
	_, err = admin.CoreV1().Nodes().Create(ctx, &v1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: "a"},
		Status: v1.NodeStatus{
			Conditions: []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}},
		},
	}, metav1.CreateOptions{})
	go func() {
		panic(controller.Run(ctx, controller.Config{
			ClientConfig: server.ClientConfig, Informers: server.Informers(), StartInformers: server.StartInformers,
			Members: oneMember{}, RootCA: []byte("none"), CAFile: "none", CAKeyFile: "none", Logger: quiet, Kinds: server,
			Tokens: keys.Generator(serviceaccount.LegacyIssuer),
		}))
	}()
	go agent(ctx)
	return err
}

// agent binds, runs and ends pods; those with the host name "dead" are lost instead. What it fails at, it
// tries again in the next round.
func agent(ctx context.Context) {
	for range time.Tick(20 * time.Millisecond) {
		list, err := admin.CoreV1().Pods("").List(ctx, metav1.ListOptions{})
		if err != nil {
			continue
		}
		for _, pod := range list.Items {
			switch pods := admin.CoreV1().Pods(pod.Namespace); {
			case pod.DeletionTimestamp != nil && pod.Spec.Hostname == "dead":
				if !podoptions.Lost(&pod) {
					lost := v1.PodCondition{Type: podoptions.LostCondition, Status: v1.ConditionTrue}
					pod.Status.Conditions = append(pod.Status.Conditions, lost)
					_, _ = pods.UpdateStatus(ctx, &pod, metav1.UpdateOptions{})
				}
			case pod.DeletionTimestamp != nil:
				_ = pods.Delete(ctx, pod.Name, *metav1.NewDeleteOptions(0))
			case len(pod.Spec.SchedulingGates) > 0:
			case pod.Spec.NodeName == "" && !fits(&pod, list.Items):
				if len(pod.Status.Conditions) > 0 && pod.Status.Conditions[0].Reason == v1.PodReasonUnschedulable {
					continue
				}
				pod.Status.Conditions = []v1.PodCondition{{Type: v1.PodScheduled, Status: v1.ConditionFalse,
					Reason: v1.PodReasonUnschedulable, Message: "0/1 nodes are available: untolerated taint. preemption: no"}}
				_, _ = pods.UpdateStatus(ctx, &pod, metav1.UpdateOptions{})
			case pod.Spec.NodeName == "":
				binding := &v1.Binding{ObjectMeta: metav1.ObjectMeta{Name: pod.Name}, Target: v1.ObjectReference{Name: "a"}}
				_ = pods.Bind(ctx, binding, metav1.CreateOptions{})
			case pod.Status.Phase == v1.PodPending && lacksNetwork(&pod, list.Items):
			case pod.Spec.Hostname == "dead" && podoptions.Stopped(&pod):
				pod.Status.Conditions = []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionFalse, Reason: "NodeStatusUnknown"}}
				_, _ = pods.UpdateStatus(ctx, &pod, metav1.UpdateOptions{})
			case pod.Status.Phase == v1.PodPending, !hasEnded(&pod) && slices.ContainsFunc(pod.Spec.Containers, func(c v1.Container) bool {
				return podoptions.StateOf(&pod, c.Name).Pending != ""
			}):
				play(&pod)
				_, _ = pods.UpdateStatus(ctx, &pod, metav1.UpdateOptions{})
			}
		}
	}
}

// lacksNetwork reports whether a pod is a guest whose network owner has no pod.
func lacksNetwork(pod *v1.Pod, all []v1.Pod) bool {
	return podoptions.IsGuest(pod) && !slices.ContainsFunc(all, func(other v1.Pod) bool { return podoptions.Joins(pod, &other) })
}

// fits is false for a pod that is pinned to the peer "away", and for all but one of replicas that have to spread.
func fits(pod *v1.Pod, all []v1.Pod) bool {
	first := slices.IndexFunc(all, func(other v1.Pod) bool { return other.Namespace == pod.Namespace })
	placed := slices.ContainsFunc(all, func(other v1.Pod) bool {
		return other.Namespace == pod.Namespace && other.Spec.NodeName != ""
	})
	return !strings.Contains(jsonOf(pod.Spec.Affinity), "away") &&
		(pod.Spec.TopologySpreadConstraints == nil || !placed && all[first].UID == pod.UID)
}

// play gives a pod the status that its containers' commands ask for: `exit N`, `unhealthy`, `blocked` until it is
// ordered, or anything else to run. A container that is ordered to start has another run, and one that is ordered to
// stop exits with 143.
func play(pod *v1.Pod) {
	before := pod.DeepCopy()
	pod.Status.Phase, pod.Status.ContainerStatuses, pod.Status.Conditions = v1.PodRunning, nil, nil
	ready := v1.ConditionTrue
	for _, c := range pod.Spec.Containers {
		status := v1.ContainerStatus{Name: c.Name, ContainerID: "test://" + string(pod.UID) + c.Name, Ready: true}
		order, args := podoptions.OrderOf(pod, c.Name), c.Args
		if order.Verb == podoptions.VerbStart || order.Verb == podoptions.VerbRestart {
			status.ContainerID += order.ID
		} else if status.ContainerID = cmp.Or(container.StatusOf(before, c.Name).ContainerID, status.ContainerID); order.Verb.Stops() {
			args = []string{"exit", "143"}
		}
		report := podoptions.Report{Order: order.ID, Paused: order.Verb == podoptions.VerbPause}
		if slices.Contains(args, "blocked") && order.ID == "" {
			report.Obstacle = podoptions.Obstacle{Reason: podoptions.FailedMount, Message: "no such path", Blocked: true}
		}
		pod.Status.Conditions = append(pod.Status.Conditions, v1.PodCondition{
			Type: podoptions.ReportCondition(c.Name), Status: v1.ConditionTrue, Message: report.String(),
		})
		if report.Obstacle.Blocked {
			continue
		}
		status.Started = new(true)
		status.State.Running = &v1.ContainerStateRunning{StartedAt: metav1.Now()}
		told := v1.PodCondition{Type: podoptions.StateCondition(c.Name), Status: v1.ConditionTrue, Reason: podoptions.Healthy}
		switch words := append(args, ""); words[0] {
		case "exit":
			code, _ := strconv.Atoi(words[1])
			status.State.Running, status.Started = nil, new(false)
			status.State.Terminated = &v1.ContainerStateTerminated{ExitCode: int32(code), FinishedAt: metav1.Now()}
			if told.Reason = podoptions.Exited; pod.Spec.RestartPolicy == v1.RestartPolicyNever {
				pod.Status.Phase = map[bool]v1.PodPhase{true: v1.PodSucceeded, false: v1.PodFailed}[code == 0]
			}
		case "unhealthy":
			told.Reason, told.Message = podoptions.Unhealthy, "connection refused"
		}
		if told.Reason != podoptions.Healthy {
			ready, told.Status, status.Ready = v1.ConditionFalse, v1.ConditionFalse, false
		}
		pod.Status.ContainerStatuses = append(pod.Status.ContainerStatuses, status)
		pod.Status.Conditions = append(pod.Status.Conditions, told)
	}
	pod.Status.Conditions = append(pod.Status.Conditions, v1.PodCondition{Type: v1.PodReady, Status: ready})
}

// user runs verbs on one project, and notes what they say and write.
type user struct {
	t        *testing.T
	name     string
	dir      string
	client   Client
	next     http.RoundTripper
	island   bool // its peer has no quorum
	noOrders bool // its role does not allow them

	mu     sync.Mutex
	said   []string
	writes []string
	// budget is how many writes get through before the user's process dies; negative: all.
	budget int
}

// newUser is an administrator, unless an identity is given.
func newUser(t *testing.T, project string, identity ...string) *user {
	if len(identity) == 0 {
		identity = []string{"admin", "system:masters"}
	}
	u := &user{t: t, name: project, dir: t.TempDir(), budget: -1}
	config := server.ClientConfig(identity[0], identity[1:]...)
	u.next, config.Transport, config.WarningHandler = config.Transport, u, nil
	u.client = Client{Config: config, Report: u}
	return u
}

// RoundTrip implements http.RoundTripper. No peers can be asked here, as for a user who is no administrator.
func (u *user) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.HasPrefix(r.URL.Path, "/rookery/") {
		return &http.Response{StatusCode: http.StatusForbidden, Body: io.NopCloser(strings.NewReader(""))}, nil
	}
	if u.noOrders && strings.HasSuffix(r.URL.Path, "/start") {
		return &http.Response{StatusCode: http.StatusForbidden, Body: io.NopCloser(strings.NewReader(""))}, nil
	}
	if r.Method != http.MethodGet && !r.URL.Query().Has("dryRun") {
		u.mu.Lock()
		dead := u.budget == 0
		if !dead {
			u.budget, u.writes = u.budget-1, append(u.writes, r.Method+" "+r.URL.Path)
		}
		if u.mu.Unlock(); dead {
			return nil, errors.New("killed")
		}
	}
	response, err := u.next.RoundTrip(r)
	if err == nil && u.island {
		response.Header.Add("Warning", `299 rookery "answered from this peer's last known state: no quorum"`)
	}
	return response, err
}

func (u *user) Progress(kind, name, status string) { u.say(kind + " " + name + " " + status) }
func (u *user) Finding(f compose.Finding)          { u.say(f.String()) }

func (u *user) say(line string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.said = append(u.said, line)
}

func (u *user) must(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatalf("%v\nafter:\n%s", err, strings.Join(u.said, "\n"))
	}
}

func (u *user) fails(err error, words ...string) {
	u.t.Helper()
	for _, word := range words {
		if err == nil || !strings.Contains(err.Error(), word) {
			u.t.Fatalf("got %v, want an error with %q", err, word)
		}
	}
}

func (u *user) model(file string, profiles ...string) *types.Project {
	u.t.Helper()
	path := filepath.Join(u.dir, "compose.yaml")
	u.must(os.WriteFile(path, []byte(file), 0o600))
	model, _, err := load.Project(u.t.Context(), load.Options{Files: []string{path}, Name: u.name, Profiles: profiles})
	u.must(err)
	return model
}

// do runs one verb, and forgets what the one before has said and written.
func (u *user) do(verb func(context.Context, *Project) error) error {
	u.said, u.writes = nil, nil
	ctx, cancel := context.WithTimeout(u.t.Context(), patience)
	defer cancel()
	p, err := u.client.Open(ctx, u.name)
	if err != nil {
		return err
	}
	return verb(ctx, p)
}

func (u *user) up(file string, o UpOptions, profiles ...string) error {
	return u.do(func(ctx context.Context, p *Project) error { return p.Up(ctx, u.model(file, profiles...), o) })
}

func (u *user) down(o DownOptions) error {
	return u.do(func(ctx context.Context, p *Project) error { return p.Down(ctx, o) })
}

// look reads the cluster as an administrator, without counting as a verb.
func (u *user) look(kinds ...string) *snapshot {
	u.t.Helper()
	p, err := newUser(u.t, u.name).client.Open(u.t.Context(), u.name)
	u.must(err)
	s, err := p.snapshot(u.t.Context(), kinds...)
	u.must(err)
	return s
}

// wantStates compares the containers with a text such as "db running, web exited".
func (u *user) wantStates(want string) {
	u.t.Helper()
	var states []string
	for _, c := range u.look().containers(nil) {
		states = append(states, c.Service+" "+c.State)
	}
	if got := strings.Join(states, ", "); got != want {
		u.t.Fatalf("the containers are %q, want %q", got, want)
	}
}

// ids are those of the containers, by service, and of their runs, by "run of SERVICE".
func (u *user) ids() map[string]string {
	ids := map[string]string{}
	for _, c := range u.look().containers(nil) {
		ids[c.Service] += c.ID
		ids[runOf+c.Service] += c.Run
	}
	return ids
}

const runOf = "run of "

// wantRestarted checks that no container was replaced, and which services have had another run.
func (u *user) wantRestarted(before map[string]string, services ...string) {
	u.t.Helper()
	u.wantReplaced(before)
	for key, run := range u.ids() {
		if service, is := strings.CutPrefix(key, runOf); is && (run != before[key]) != slices.Contains(services, service) {
			u.t.Fatalf("%s has had another run: %v", service, run != before[key])
		}
	}
}

// wantReplaced checks which services have other containers than before.
func (u *user) wantReplaced(before map[string]string, services ...string) {
	u.t.Helper()
	for service, id := range u.ids() {
		if want := slices.Contains(services, service); !strings.HasPrefix(service, runOf) && (id != before[service]) != want {
			u.t.Fatalf("%s has a new container: %v, want %v", service, !want, want)
		}
	}
}

// objects are the names of the project's of these kinds.
func (u *user) objects(kinds ...string) (names []string) {
	for _, o := range u.look(kinds...).objects.of(kinds...) {
		if o.GetLabels()[compose.ProjectLabel] != "" {
			names = append(names, keyOf(o).String())
		}
	}
	return names
}

// wantSaid checks that lines with these texts were reported in this order.
func (u *user) wantSaid(texts ...string) {
	u.t.Helper()
	rest := u.said
	for _, text := range texts {
		i := slices.IndexFunc(rest, func(line string) bool { return strings.Contains(line, text) })
		if i < 0 {
			u.t.Fatalf("%q is missing, or too early, in:\n%s", text, strings.Join(u.said, "\n"))
		}
		rest = rest[i+1:]
	}
}

func (u *user) wantNoWrites() {
	u.t.Helper()
	if len(u.writes) > 0 {
		u.t.Fatalf("it has written: %q", u.writes)
	}
}
