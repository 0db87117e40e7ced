package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/test/sim/internal/machine"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// composed makes a Deployment that of a Compose service, whose pods have their number in the variable REPLICA.
func composed(manifest, container string) string {
	const number = `{name: REPLICA, valueFrom: {fieldRef: {fieldPath: "metadata.annotations['` + replica.NumberAnnotation + `']"}}}`
	options := fmt.Sprintf(`{"containers": {%q: {"restart": {"policy": "always"}}}}`, container)
	if container == "" { // a Job
		options = "{}"
	}
	return strings.NewReplacer(
		"    metadata: {labels:", fmt.Sprintf("    metadata: {annotations: {%s: '%s'}, labels:", podoptions.Annotation, options),
		"  replicas:", "  strategy: {type: Recreate}\n  replicas:",
		"{name: web, image:", "{name: web, env: ["+number+"], image:",
		"env: [{name: CLAIMS", "env: ["+number+", {name: CLAIMS",
	).Replace(manifest)
}

// unit is a container by Docker's identity.
type unit struct {
	app    string
	number int
}

func (u unit) containers(s *Site) (all []*machine.Container) {
	for _, p := range s.Peers {
		all = append(all, slices.DeleteFunc(p.Containers(u.app), func(c *machine.Container) bool {
			return c.Env["REPLICA"] != strconv.Itoa(u.number) || c.Frozen()
		})...)
	}
	return all
}

// pod returns that of the unit, once its peer has done what the verb wants and no other pod has its number.
func (u unit) pod(s *Site, verb podoptions.Verb) (pod *v1.Pod) {
	want := map[podoptions.Verb][]string{"stop": {"exited", "created"}, "kill": {"exited", "created"}, "pause": {"paused"}}[verb]
	s.Await(3*time.Minute, fmt.Sprintf("%v to obey %s", u, verb), func() error {
		pods, err := s.Serving()[0].Pods(u.app)
		pods = slices.DeleteFunc(pods, func(p v1.Pod) bool { return replica.Number(&p) != u.number || p.Status.Phase == v1.PodFailed })
		if err != nil || len(pods) != 1 {
			return cmp.Or(err, error(lateError(s.describe)))
		}
		pod = &pods[0]
		state, working := podoptions.StateOf(pod, pod.Spec.Containers[0].Name), len(u.containers(s))
		if state.Pending != "" || verb.Halts() && (working > 0 || !slices.Contains(want, state.Status)) ||
			!verb.Halts() && (working != 1 || state.Status != "running") {
			return fmt.Errorf("%d processes work, and its state is %+v", working, state)
		}
		return nil
	})
	return pod
}

// What a user has stopped or paused does not work again until she says so, whatever happens to its pod or its machine.
// All else runs, under its number. The records check the writes of notes.
func TestOrdersHold(t *testing.T) {
	forSeeds(t, 2, 200, func(t *testing.T, seed uint64) {
		w := NewWalk(seed)
		Run(t, pick(w, []int{3, 3, 3, 1}), func(s *Site) {
			last := map[unit]podoptions.Verb{{notes, 1}: "start", {web, 1}: "start", {web, 2}: "start"}
			units := []unit{{notes, 1}, {notes, 1}, {web, 1}, {web, 2}}
			apply := func() {
				w.version++
				s.Must(s.Peers[0].Apply("both", composed(Service(notes, w.version), "service")+"\n---\n"+composed(Web(web, 2, w.version), "web")))
			}
			apply()
			s.AwaitWrite(notes, time.Minute)
			var halted sync.Map
			go func() {
				for range time.Tick(200 * time.Millisecond) {
					for u, verb := range halted.Range {
						if working := u.(unit).containers(s); len(working) > 0 {
							s.Fatalf("%s works on %s after %s", working[0].Pod, working[0].Machine, verb)
						}
					}
				}
			}()
			for range 6 {
				u := pick(w, units)
				verbs := []podoptions.Verb{"stop", "kill", "pause", "restart"}
				if last[u] == "pause" {
					verbs = []podoptions.Verb{"unpause", "unpause", "stop", "restart"}
				} else if last[u].Stops() {
					verbs = []podoptions.Verb{"start", "restart", "stop"}
				}
				before, verb := u.pod(s, last[u]), pick(w, verbs)
				halted.Delete(u)
				s.Must(pick(w, s.Peers).Order(verb, before.Name))
				if after := u.pod(s, verb); after.UID != before.UID && u.app == web {
					s.Fatalf("%s has replaced the pod", verb)
				}
				if last[u] = verb; verb.Halts() {
					halted.Store(u, verb)
				}
				strike(w, s, u.pod(s, verb), apply)
				for u := range maps.Keys(last) {
					u.pod(s, last[u])
				}
			}
			for u, verb := range last {
				halted.Delete(u)
				if verb.Halts() {
					s.Must(s.Peers[0].Order("restart", u.pod(s, verb).Name))
				}
			}
			s.AwaitWrite(notes, time.Minute)
			s.Peers[0].AwaitReplicas(web, 2, time.Minute)
		})
	})
}

// strike has something happen to a pod, and returns when all peers serve again.
func strike(w *Walk, s *Site, pod *v1.Pod, update func()) {
	host, away := s.Peer(pod.Spec.NodeName), pick(w, []time.Duration{time.Second, 8 * time.Second, 2 * time.Minute})
	pick(w, []func(){
		host.ShutDown, host.CutPower, host.Crash, host.Unplug, s.Blackout, update,
		func() { s.Must(host.DeletePod(pod.Name)) },
		func() {
			if len(s.Peers) > 1 {
				s.Must(host.Drain(host.Name))
			}
		},
	})()
	time.Sleep(away)
	for _, p := range s.Peers {
		p.Repair()
	}
	for _, p := range s.Peers {
		p.AwaitServing()
	}
	s.Await(time.Minute, "the peer to take pods", func() error { return s.Leader().Uncordon(host.Name) })
	time.Sleep(time.Minute)
}

func TestAStoppedReplicaThatIsScaledAwayComesBackNew(t *testing.T) {
	Run(t, 1, func(s *Site) {
		p, second := s.Peers[0], unit{web, 2}
		scale := func(n int) { s.Must(p.Apply("web", composed(Web(web, n, 1), "web"))) }
		scale(2)
		s.Must(p.Order("stop", second.pod(s, "start").Name))
		second.pod(s, "stop")
		scale(1)
		time.Sleep(5 * time.Second)
		scale(2)
		second.pod(s, "start")
	})
}

func TestTheVolumeOfAStoppedServiceFailsOver(t *testing.T) {
	Run(t, 3, func(s *Site) {
		s.Must(s.Peers[0].Apply("notes", composed(Service(notes, 1), "service")))
		primary, u := s.AwaitWrite(notes, time.Minute), unit{notes, 1}
		s.AwaitProtected()
		s.Must(primary.Order("stop", u.pod(s, "start").Name))
		u.pod(s, "stop")
		time.Sleep(30 * time.Second)
		primary.CutPower()
		other := s.Others(primary)[0]
		s.Await(time.Minute, "another primary", func() error {
			all, err := ask(other, func(ctx context.Context, c *Client) ([]inventory.Volume, error) { return c.Admin.Volumes(ctx) })
			if err == nil && all[0].Peer == primary.Name {
				err = fmt.Errorf("it is %+v", all[0])
			}
			return err
		})
		s.Must(other.Order("start", u.pod(s, "stop").Name))
		s.AwaitWrite(notes, time.Minute)
	})
}

func TestAPausedJobStaysSoInItsNextPod(t *testing.T) {
	Run(t, 1, func(s *Site) {
		p, u := s.Peers[0], unit{"migrate", 1}
		s.Must(p.Apply("migrate", composed(migration, "")))
		s.Must(p.Order("pause", u.pod(s, "start").Name))
		u.pod(s, "pause")
		p.CutPower()
		p.Start()
		p.AwaitServing()
		time.Sleep(time.Minute)
		s.Must(p.Order("unpause", u.pod(s, "pause").Name))
		u.pod(s, "start")
	})
}

// wantedState returns the label with the wanted state of the first container of web.
func wantedState(s *Site) podoptions.Verb {
	d, err := ask(s.Peers[0], func(ctx context.Context, c *Client) (*appsv1.Deployment, error) {
		return c.Kube.AppsV1().Deployments(namespace).Get(ctx, web, metav1.GetOptions{})
	})
	s.Must(err)
	return podoptions.Verb(d.Labels[replica.HaltedLabel("web", 1)])
}

// The pod agrees with its workload as soon as both requests have returned, without the leader's repair.
func TestOrdersAtTheSameTimeLeaveOneState(t *testing.T) {
	Run(t, 3, func(s *Site) {
		u, w := unit{web, 1}, NewWalk(1)
		s.Must(s.Peers[0].Apply("web", composed(Web(web, 1, 1), "web")))
		name := u.pod(s, "start").Name
		for range 30 {
			var both sync.WaitGroup
			for _, verb := range []podoptions.Verb{"stop", pick(w, []podoptions.Verb{"restart", "start"})} {
				p := pick(w, s.Peers)
				both.Go(func() { s.Must(p.Order(verb, name)) })
			}
			both.Wait()
			pod, err := ask(s.Peers[0], func(ctx context.Context, c *Client) (*v1.Pod, error) {
				return c.Kube.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
			})
			s.Must(err)
			wanted := wantedState(s)
			if order := podoptions.OrderOf(pod, "web"); !order.Verb.LeavesAs(wanted) {
				s.Fatalf("the pod has the order %s, and its Deployment the label %q", order, wanted)
			}
			u.pod(s, wanted)
		}
	})
}

// A request may end after its first write.
func TestAContainerFollowsItsWantedState(t *testing.T) {
	Run(t, 1, func(s *Site) {
		p, u := s.Peers[0], unit{web, 1}
		s.Must(p.Apply("web", composed(Web(web, 1, 1), "web")))
		before := u.pod(s, "start")
		for _, verb := range []podoptions.Verb{"stop", "", "pause", "", "pause", "stop"} {
			value := "null"
			if verb != "" {
				value = strconv.Quote(string(verb))
			}
			s.Must(p.Do(func(ctx context.Context, c *Client) error {
				patch := fmt.Appendf(nil, `{"metadata": {"labels": {%q: %s}}}`, replica.HaltedLabel("web", 1), value)
				_, err := c.Kube.AppsV1().Deployments(namespace).Patch(ctx, web, types.MergePatchType, patch, metav1.PatchOptions{})
				return err
			}))
			if u.pod(s, verb).UID != before.UID {
				s.Fatalf("the label %q has replaced the pod", verb)
			}
		}
	})
}

// During an update two pods have one number. An order is for one of them.
func TestStoppingOneVersionLeavesTheOtherRunning(t *testing.T) {
	Run(t, 1, func(s *Site) {
		p := s.Peers[0]
		apply := func(version int) {
			manifest := strings.Replace(composed(Web(web, 1, version), "web"), "strategy: {type: Recreate}", "minReadySeconds: 500", 1)
			s.Must(p.Apply("web", manifest))
			time.Sleep(20 * time.Second)
		}
		apply(1)
		time.Sleep(500 * time.Second)
		apply(2)
		pods, err := p.Pods(web)
		s.Must(err)
		if len(pods) != 2 {
			s.Fatalf("the update has %d pods, want 2", len(pods))
		}
		for i, pod := range pods {
			s.Must(p.Order("stop", pod.Name))
			time.Sleep(time.Minute)
			if running := p.Containers(web); len(running) != 1 || running[0].Pod != pods[1-i].Name {
				s.Fatalf("%d containers run after the stop of %s, want that of %s", len(running), pod.Name, pods[1-i].Name)
			}
			s.Must(p.Order("start", pod.Name))
			time.Sleep(20 * time.Second)
		}
	})
}
