package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/test/sim/internal/machine"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// A peer without a quorum runs its pods, also after a boot. It restarts what crashes, answers DNS, balances to what it
// reaches, and refuses writes at once.
func TestAnIslandKeepsLiving(t *testing.T) {
	Run(t, 3, func(s *Site) {
		island := s.Peers[2]
		s.Must(island.Apply(web, Web(web, 3, 1)))
		pods := island.AwaitReplicas(web, 3, time.Minute)
		time.Sleep(5 * time.Second)
		s.Blackout()
		island.Start()
		runs := func() error { return is(len(island.Containers(web)), 1) }
		s.Await(30*time.Second, "the island's pod", runs)
		island.CrashContainer(web)
		s.Await(30*time.Second, "its restart", runs)

		addrs, err := island.Resolve("web.default.svc.cluster.local")
		s.Must(err)
		s.Must(is(len(addrs), 1))
		for _, pod := range pods {
			s.Must(is(island.Balances(pod), pod.Spec.NodeName == island.Name))
		}
		began := time.Now()
		if err := island.Apply(web, Web(web, 1, 1)); err == nil || time.Since(began) > 2*time.Second {
			s.Fatalf("a write without a quorum has returned %v after %s", err, time.Since(began))
		}
		s.Peers[0].Start()
		island.AwaitReplicas(web, 3, 2*awaited)
	})
}

func TestAnIdleSiteWritesNothing(t *testing.T) {
	Run(t, 3, func(s *Site) {
		s.Must(s.Peers[0].Apply(web, Web(web, 3, 1)))
		time.Sleep(2 * time.Minute)
		images := func() (all []machine.Image) {
			synctest.Wait()
			for _, p := range s.Peers {
				image, err := p.machine.Capture()
				s.Must(err)
				all = append(all, image)
			}
			return all
		}
		before := images()
		time.Sleep(10 * time.Minute)
		for i, after := range images() {
			if changed := after.Differences(before[i]); len(changed) > 0 {
				s.Fatalf("an idle peer has written %v", changed)
			}
		}
	})
}

// Clients write through all peers while daemons are stopped or killed and machines lose their power, the leader most of
// all. Each acknowledged write is on every peer afterwards. No stop may fail or hang.
func TestAcknowledgedWritesSurvive(t *testing.T) {
	Run(t, 3, func(s *Site) {
		fate := rand.New(rand.NewPCG(1, 0))
		s.Must(s.Peers[0].Apply(web, Web(web, 3, 0)))
		var acknowledged sync.Map
		for round := range 12 {
			victim := s.Leader()
			if round%4 == 3 {
				victim = s.Others(victim)[0]
			}
			s.Must(victim.Apply("an update", Web(web, 3, round+1)))
			var writers sync.WaitGroup
			ctx, cancel := context.WithCancel(context.Background())
			for _, p := range s.Peers {
				configMaps := p.daemon.client.Kube.CoreV1().ConfigMaps(namespace)
				writers.Go(func() {
					for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
						made, err := configMaps.Create(ctx, &v1.ConfigMap{ObjectMeta: metav1.ObjectMeta{GenerateName: "w-"}}, metav1.CreateOptions{})
						if err == nil {
							acknowledged.Store(made.Name, nil)
						}
					}
				})
			}
			time.Sleep(time.Duration(fate.IntN(int(time.Second))))
			began := time.Now()
			[]func(){victim.Stop, victim.Crash, s.Blackout}[round%3]()
			s.Must(is(time.Since(began) < 5*time.Second, true))
			time.Sleep(time.Second)
			cancel()
			writers.Wait()
			for _, p := range s.Peers {
				p.Start()
			}
			for _, p := range s.Peers {
				p.AwaitServing()
			}
		}
		s.Peers[0].AwaitReplicas(web, 3, time.Minute)
		s.AwaitHealthy() // so all have the same state
		all, err := ask(s.Peers[0], func(ctx context.Context, c *Client) (*v1.ConfigMapList, error) {
			return c.Kube.CoreV1().ConfigMaps(namespace).List(ctx, metav1.ListOptions{})
		})
		s.Must(err)
		s.Must(is(len(all.Items) > 100, true))
		for name := range acknowledged.Range {
			if !slices.ContainsFunc(all.Items, func(c v1.ConfigMap) bool { return c.Name == name }) {
				s.Fatalf("the acknowledged write %s is lost", name)
			}
		}
	})
}

// With users' defaults, a single peer keeps its service running on a full disk, and says what is wrong.
func TestAFullDiskStopsNothingThatCannotMove(t *testing.T) {
	Run(t, 1, func(s *Site) {
		only := s.Peers[0]
		s.Must(only.Apply("notes and web", Service(notes, 1)+"\n---\n"+Web(web, 1, 1)))
		s.AwaitWrite(notes, time.Minute)
		only.AwaitReplicas(web, 1, time.Minute)
		before := only.machine.Containers()
		only.FillDisk()
		time.Sleep(3 * time.Minute)
		only.CheckStatus()
		for _, c := range before {
			if !slices.Contains(only.machine.Containers(), c) {
				s.Fatalf("%s was stopped, although it can run nowhere else", c.Pod)
			}
		}
		s.AwaitWrite(notes, 2*writeEvery)
		only.Repair()
		s.AwaitHealthy()
	})
}

func TestALeaderWithAFullDiskHandsOver(t *testing.T) {
	Run(t, 3, func(s *Site) {
		full := s.Leader()
		full.FillDisk()
		s.Await(30*time.Second, "another leader", func() error { return is(s.Leader() != full, true) })
		s.Must(full.Apply(web, Web(web, 3, 1)))
		full.AwaitReplicas(web, 3, time.Minute)
		time.Sleep(noticed)
		s.Leader().CheckStatus()
	})
}

// With one peer down, a leader with a full disk can hand over to nobody, and nothing can fail over. So it keeps its pods.
func TestALeaderWithAFullDiskKeepsWhatCannotFailOver(t *testing.T) {
	Run(t, 3, func(s *Site) {
		full := s.Leader()
		withNotes(s, full)
		before := full.Containers(notes)
		s.Others(full)[0].CutPower()
		time.Sleep(calm)
		full.FillDisk()
		time.Sleep(3 * time.Minute)
		full.CheckStatus()
		s.Must(is(slices.Equal(full.Containers(notes), before), true))
		s.AwaitWrite(notes, 2*writeEvery)
	})
}

// A leader with a full disk records no failover, so `status` must not advise one.
func TestAFullLeaderIsFreedBeforeAFailover(t *testing.T) {
	Run(t, 3, func(s *Site) {
		full := s.Leader()
		primary := s.Others(full)[0]
		withNotes(s, primary)
		primary.Unplug()
		full.FillDisk()
		time.Sleep(noticed)
		full.awaitProblem("No volume fails over while the disk of the leader")
		s.Must(is(full.FollowAdvice(), false))
		full.Repair()
		s.AwaitWrite(notes, 2*time.Minute)
	})
}

func TestRebootsAreNoCrashes(t *testing.T) {
	Run(t, 1, func(s *Site) {
		only := s.Peers[0]
		s.Must(only.Apply(web, Web(web, 1, 0)))
		for range 4 {
			time.Sleep(2 * time.Minute)
			only.ShutDown()
			time.Sleep(20 * time.Second)
			only.Start()
		}
		time.Sleep(time.Minute)
		status, err := only.Status()
		s.Must(firstProblem(status.Problems, err))
	})
}

// The container ends, and has its new sandbox, within one second, which is all that the API's times tell.
func TestARestartForSynchronyIsNoCrash(t *testing.T) {
	Run(t, 1, func(s *Site) {
		only := s.Peers[0]
		s.Must(only.Apply(db, Database(db, 1)))
		for range 2 {
			time.Sleep(time.Minute)
			only.ShutDown()
			only.Start()
		}
		time.Sleep(time.Until(time.Now().Add(time.Minute).Truncate(time.Second)))
		s.Must(only.Synchronize(lifecycle.Synchronous, dbClaim))
		time.Sleep(time.Minute)
		status, err := only.Status()
		s.Must(firstProblem(status.Problems, err))
	})
}

// Updates and reboots are no problems: none is raised, so nobody gets an alert.
func TestAHealthySiteIsQuiet(t *testing.T) {
	Run(t, 3, func(s *Site) {
		for i, p := range s.Peers {
			s.Must(p.Apply("an update", Web(web, 3, i)+"\n---\n"+Service(notes, i)))
			time.Sleep(time.Minute)
			p.ShutDown()
			time.Sleep(40 * time.Second)
			p.Start()
			time.Sleep(time.Minute)
		}
		s.AwaitHealthy()
		raised, err := ask(s.Leader(), func(ctx context.Context, c *Client) ([]adminwire.Problem, error) { return c.Admin.ProblemHistory(ctx) })
		s.Must(firstProblem(raised, err))
	})
}

// The simulated disk keeps what was synced, by whichever call, and of the rest what the kernel has written back.
func TestAPowerCutLosesWhatWasNotSynced(t *testing.T) {
	Run(t, 1, func(s *Site) {
		only := s.Peers[0]
		path := func(name string) string { return filepath.Join(only.machine.DataDir(), name) }
		s.Must(os.WriteFile(path("old"), []byte("written back"), 0o600))
		time.Sleep(40 * time.Second)
		s.Must(durable.Replace(path("synced"), []byte("synced")))
		s.Must(durable.Replace(path("changed"), []byte("before")))
		s.Must(os.WriteFile(path("changed"), []byte("after"), 0o600))
		s.Must(os.WriteFile(path("new"), []byte("lost"), 0o600))
		only.CutPower()
		for name, want := range map[string]string{"old": "written back", "synced": "synced", "changed": "before", "new": ""} {
			got, err := os.ReadFile(path(name))
			s.Must(err)
			s.Must(is(fmt.Sprintf("%s: %s", name, got), name+": "+want))
		}
	})
}
