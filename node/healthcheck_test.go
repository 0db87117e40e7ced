package node

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/runtime"
)

// execsEndWith has all commands in containers end with the code that it returns.
func (w *world) execsEndWith(first int32) *atomic.Int32 {
	code := &atomic.Int32{}
	code.Store(first)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.exec = func(string, []string) int { return int(code.Load()) }
	return code
}

func TestHealthcheck(t *testing.T) {
	inWorld(t, func(w *world) {
		code := w.execsEndWith(1)
		after := func(d time.Duration, health, summary string) {
			t.Helper()
			w.sleep(d)
			if have := w.state("db").Health; have != health {
				t.Errorf("health is %q, want %q", have, health)
			}
			w.expect("db", summary)
		}
		const unready, ready = "Running ready=False db:running", "Running ready=True db:running"
		w.create(withOptions("db", `{"healthcheck": {"test": ["CMD", "check", "$(X)"], "interval": "10s", "retries": 2,
  "startPeriod": "20s", "startInterval": "3s"}}`))
		after(time.Second, "starting", unready)
		if strings.Contains(w.notes(), "exec") {
			t.Error("a first start is checked early")
		}
		after(28*time.Second, "starting", unready) // only the failure at 21 s counts
		if n := strings.Count(w.notes(), "exec db check $(X)"); n != 7 {
			t.Errorf("%d checks: %s", n, w.notes())
		}
		after(3*time.Second, "unhealthy", unready)
		w.stop()
		w.start()
		after(time.Second, "unhealthy", unready)
		if output := w.state("db").Output; output != "exit code 1" {
			t.Errorf("output: %q", output)
		}
		code.Store(0)
		after(10*time.Second, "healthy", ready)
		w.client.ClearActions()
		w.stop()
		w.start()
		w.sleep(time.Minute)
		for _, action := range w.client.Actions() {
			if action.GetResource().Resource == "pods" && action.GetSubresource() == "status" {
				t.Errorf("a healthy pod's status is written: %v", action)
			}
		}

		w.kill("db", 1) // one that has run before is checked early
		after(time.Second, "healthy", ready+"*1")
	})
}

func TestHealthcheckOfTheImage(t *testing.T) {
	inWorld(t, func(w *world) {
		w.machine.AddImage(runtime.Image{
			Names: []string{"localhost/checked:1"}, Shell: []string{"bash", "-ec"},
			Healthcheck: &runtime.Healthcheck{Test: []string{"CMD-SHELL", "curl me"}, Interval: time.Minute},
		})
		for name, options := range map[string]string{
			"own": `{"healthcheck": {}}`, "faster": `{"healthcheck": {"interval": "1s"}}`,
			"off": `{"healthcheck": {"test": ["NONE"]}}`, "plain": `{}`,
		} {
			w.create(strings.Replace(withOptions("x"+name, options), "hello:1", "checked:1", 1))
		}
		w.sleep(5 * time.Second)
		for name, want := range map[string]string{"xown": "starting", "xfaster": "healthy", "xoff": "", "xplain": ""} {
			if have := w.state(name); have.Health != want || have.Status != "running" {
				t.Errorf("%s: %+v, want %q", name, have, want)
			}
		}
		if !strings.Contains(w.notes(), "exec xfaster bash -ec curl me") {
			t.Error(w.notes())
		}
	})
}

func TestDependenciesWithinAPod(t *testing.T) {
	inWorld(t, func(w *world) {
		code := w.execsEndWith(1)
		w.script["seed"] = exitsInTurn(0)
		w.create(`
metadata:
  name: app
  annotations:
    rookery.io/options: |
      {"containers": {
        "vpn": {"healthcheck": {"test": ["CMD", "up"], "interval": "1s"}},
        "seed": {"restart": {"policy": "no"}, "dependsOn": [{"container": "vpn", "condition": "healthy"}]},
        "app": {"dependsOn": [{"container": "seed", "condition": "completed"}]}}}
spec:
  containers:
  - {name: app, image: "localhost/hello:1"}
  - {name: seed, image: "localhost/hello:1"}
  - {name: vpn, image: "localhost/hello:1"}`)
		w.sleep(time.Minute)
		w.expect("app", "Pending ready=False app:ContainerCreating seed:ContainerCreating vpn:running")
		if waits := podoptions.Waits(w.pod("app")); waits != "waits for container seed to complete" {
			t.Errorf("it %q", waits)
		}
		code.Store(0)
		w.sleep(2 * time.Second)
		w.expect("app", "Running ready=True app:running seed:Completed(0) vpn:running")
		if !strings.Contains(w.notes(), "end seed 0\nstart app") {
			t.Error(w.notes())
		}
		code.Store(1)
		w.reboot()
		w.sleep(2 * time.Second)
		if waits := podoptions.Waits(w.pod("app")); waits != "waits for container vpn to be healthy" {
			t.Errorf("behind a completed container, it %q", waits)
		}
		code.Store(0)
		w.sleep(5 * time.Second)
		w.expect("app", "Running ready=True app:running*1 seed:Completed(0) vpn:running*1")
	})
}

func TestHooksOfOptions(t *testing.T) {
	inWorld(t, func(w *world) {
		const hooks = `{"postStart": [{"command": ["one"]}, {"command": ["two"]}], "preStop": [{"command": ["bye"]}]}`
		w.create(withOptions("a", hooks))
		w.delete("a", 30)
		if want := "exec a one\nexec a two\nexec a bye\nend a 0"; !strings.HasSuffix(strings.Replace(w.notes(), "start a\n", "", 1), want) {
			t.Errorf("have %q, want %q", w.notes(), want)
		}
		w.execsEndWith(9)
		w.create(withOptions("b", hooks))
		w.sleep(time.Minute)
		w.expect("b", "Running ready=False b:running")
		if state := w.state("b"); state.Health != "unhealthy" || !strings.Contains(state.Output, "exited with status 9") {
			t.Errorf("%+v", state)
		}
	})
}
