package node

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/memory"
)

// withOptions is the manifest of a pod whose one container, of the same name, has these options.
func withOptions(name, options string, annotations ...string) string {
	return fmt.Sprintf(`
metadata: {name: %[1]s, annotations: {rookery.io/options: '{"containers": {"%[1]s": %[2]s}}', %[3]s}}
spec: {containers: [{name: %[1]s, image: "localhost/hello:1"}]}`, name, options, strings.Join(annotations, ", "))
}

// exitsInTurn is a program that ends with these codes in turn, each after a moment, and then runs until it is stopped.
func exitsInTurn(codes ...int) func(context.Context, memory.Process) int {
	var runs atomic.Int32
	return func(ctx context.Context, p memory.Process) int {
		n := int(runs.Add(1))
		if n > len(codes) || codes[n-1] < 0 {
			return untilStopped(ctx, p)
		}
		time.Sleep(50 * time.Millisecond)
		return codes[n-1]
	}
}

func (w *world) reboot() {
	w.stop()
	w.machine.Crash()
	w.start()
}

func (w *world) state(name string) podoptions.State { return podoptions.StateOf(w.pod(name), name) }

const noRestart = `{"restart": {"policy": "no"}}`

func TestRestartPoliciesOfDocker(t *testing.T) {
	for _, tt := range []struct {
		restart string
		codes   []int
		want    string
	}{
		{`{"policy": "no"}`, []int{0}, "Running ready=False a:Completed(0)"},
		{`{"policy": "no"}`, []int{3}, "Running ready=False a:Error(3)"},
		{`{"policy": "on-failure"}`, []int{1, 1, 0}, "Running ready=False a:Completed(0)*2"},
		{`{"policy": "on-failure", "maxAttempts": 2}`, []int{1, 2, 3, 4}, "Running ready=False a:Error(3)*2"},
		{`{"policy": "always"}`, []int{0, 1, 0, 1, 0}, "Running ready=True a:running*5"}, // a kubelet takes 150 s
		{`{"policy": "always"}`, slices.Repeat([]int{1}, 99), "Running ready=False a:CrashLoopBackOff*6"},
		{`{"policy": "always", "delay": "4s"}`, []int{1, 1, 1}, "Running ready=False a:CrashLoopBackOff*2"},
	} {
		t.Run(tt.restart, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.script["a"] = exitsInTurn(tt.codes...)
				w.create(withOptions("a", `{"restart": `+tt.restart+`}`))
				w.sleep(10 * time.Second)
				w.expect("a", tt.want)
				if stays := !strings.Contains(tt.want, "running") && !strings.Contains(tt.want, "Crash"); w.state("a").Final != stays {
					t.Errorf("state: %+v", w.state("a"))
				}
			})
		})
	}
}

// What has ended by itself stays so, and what was interrupted runs again, though it fails at first.
func TestOnlyTheInterruptedStartAgain(t *testing.T) {
	for name, interrupt := range map[string]func(w *world){
		"power loss": (*world).reboot,
		"shutdown": func(w *world) {
			w.agent.Shutdown(context.Background(), 20*time.Second, 10*time.Second)
			w.reboot()
		},
		"sandboxes die": func(w *world) {
			for _, s := range w.sandboxes() {
				if err := w.machine.KillSandbox(s.ID); err != nil {
					w.t.Fatal(err)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.script["seed"], w.script["broken"], w.script["web"] = exitsInTurn(0), exitsInTurn(2), exitsInTurn(-1, 1, 1, 1, 1, 1, 1, 1, 1)
				for _, name := range []string{"seed", "broken", "web"} {
					w.create(withOptions(name, noRestart))
				}
				w.sleep(time.Minute)
				interrupt(w)
				w.sleep(12 * time.Second)
				w.expect("seed", "Running ready=False seed:Completed(0)")
				w.expect("broken", "Running ready=False broken:Error(2)")
				w.expect("web", "Running ready=True web:running*9")
				if !podoptions.Done(w.pod("seed")) || podoptions.Done(w.pod("broken")) {
					t.Error("seed alone is done")
				}

				w.sleep(2 * time.Minute)
				w.kill("web", 5)
				w.sleep(time.Minute)
				w.expect("web", "Running ready=False web:Error(5)*9")
			})
		})
	}
}

// kill ends the running container of that name.
func (w *world) kill(name string, code int) {
	for _, s := range w.sandboxes() {
		for _, c := range s.Containers {
			if c.State == runtime.Running && c.Labels["io.kubernetes.container.name"] == name {
				if err := w.machine.Kill(c.ID, code, false); err != nil {
					w.t.Fatal(err)
				}
			}
		}
	}
}

func TestAFencedContainerStartsAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		lease := &permission{turn: 1, held: true, covers: true, changed: func() { w.agent.OnceChanged() }}
		w.stop()
		w.once = lease
		w.start()
		w.create(withOptions("db", noRestart))
		w.sleep(time.Minute)
		lease.set(1, false, true)
		w.kill("db", 137)
		w.sleep(time.Minute)
		lease.set(2, true, true)
		w.sleep(10 * time.Second)
		w.expect("db", "Running ready=True db:running*1")
	})
}

func TestAPodThatTakesOver(t *testing.T) {
	inWorld(t, func(w *world) {
		w.script["web"], w.script["hopeless"] = exitsInTurn(1, 1), exitsInTurn(slices.Repeat([]int{1}, 999)...)
		w.create(withOptions("web", noRestart, `rookery.io/resumes: "{}"`))
		w.create(withOptions("hopeless", noRestart, `rookery.io/resumes: "{}"`))
		w.create(withOptions("seed", noRestart, `rookery.io/resumes: '{"seed": 0}'`))
		w.sleep(5 * time.Minute)
		w.expect("web", "Running ready=True web:running*2")
		w.expect("seed", "Running ready=False seed:Completed(0)")
		log := httptest.NewRecorder()
		w.agent.Handler().ServeHTTP(log, httptest.NewRequest("GET", "/containerLogs/default/seed/seed", nil))
		if log.Code != http.StatusOK || log.Body.Len() > 0 {
			t.Errorf("the log of what ended elsewhere: %d %s", log.Code, log.Body)
		}
		if strings.Contains(w.notes(), "seed") || !w.state("seed").Stays || !w.state("hopeless").Stays {
			t.Errorf("seed: %+v, hopeless: %+v", w.state("seed"), w.state("hopeless"))
		}
	})
}

func TestAJobsPodIsDisruptedByAPowerLoss(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create(strings.Replace(withOptions("job", `{"healthcheck": {}}`), "spec: {", "spec: {restartPolicy: Never, ", 1))
		w.sleep(time.Minute)
		w.reboot()
		w.sleep(10 * time.Second)
		status := w.pod("job").Status
		disrupted := slices.ContainsFunc(status.Conditions, func(c v1.PodCondition) bool { return c.Type == v1.DisruptionTarget })
		if status.Phase != v1.PodFailed || !disrupted {
			t.Errorf("%s, %+v", status.Phase, status.Conditions)
		}
	})
}

// A failure while another pod of the namespace was missing is not the container's own.
func TestAFailureInAnOutageIsRetried(t *testing.T) {
	inWorld(t, func(w *world) {
		w.script["hopeless"] = exitsInTurn(append([]int{-1}, slices.Repeat([]int{1}, 999)...)...)
		for _, name := range []string{"earlier", "web", "done", "hopeless", "later"} {
			w.create(withOptions(name, noRestart))
		}
		w.kill("earlier", 1)
		w.sleep(2 * time.Minute)
		w.kill("web", 1)
		w.kill("hopeless", 1)
		w.kill("done", 0)
		w.sleep(10 * time.Second)
		db := &v1.Pod{Spec: v1.PodSpec{NodeName: "p2"}, ObjectMeta: metav1.ObjectMeta{
			Name: "db", Namespace: "default", UID: "db", CreationTimestamp: metav1.Now(),
			Annotations: map[string]string{podoptions.ResumesAnnotation: "{}"},
		}}
		if err := w.client.Tracker().Add(db); err != nil {
			t.Fatal(err)
		}
		w.sleep(time.Hour) // it waits for its machine
		w.expect("web", "Running ready=False web:Error(1)")

		db.Status = v1.PodStatus{Phase: v1.PodRunning, StartTime: new(metav1.Now())}
		if err := w.client.Tracker().Update(v1.SchemeGroupVersion.WithResource("pods"), db, "default"); err != nil {
			t.Fatal(err)
		}
		w.sleep(time.Second)
		w.expect("web", "Running ready=True web:running*1")
		w.sleep(4 * time.Minute)
		w.kill("later", 1)
		w.sleep(10 * time.Minute)
		for _, name := range []string{"earlier", "done", "hopeless", "later"} {
			if ran := w.pod(name).Status.ContainerStatuses[0].RestartCount; !w.state(name).Stays || (ran > 0) != (name == "hopeless") {
				t.Errorf("%s: %+v after %d restarts", name, w.state(name), ran)
			}
		}
	})
}

func TestRestartsLeaveNothingInMemory(t *testing.T) {
	inWorld(t, func(w *world) {
		w.script["a"] = exitsInTurn(slices.Repeat([]int{0}, 999)...)
		w.create(withOptions("a", `{"restart": {"policy": "always", "delay": "1s"}}`))
		w.sleep(time.Minute)
		w.agent.worker("uid-a").call(func(s *podState) {
			if len(s.notices) > 5 || len(s.attempts) > 5 {
				t.Errorf("%d events and %d containers are remembered", len(s.notices), len(s.attempts))
			}
		})
	})
}
