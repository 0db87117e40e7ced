package develop

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/rundigitalplatform/rookery/apps/compose/deploy"
	"github.com/rundigitalplatform/rookery/apps/compose/load"
)

// bench is a project's directory, and containers that only tell what is done to them.
type bench struct {
	t       *testing.T
	dir     string
	done    chan string
	stopped atomic.Bool
}

func (w *bench) Sync(_ context.Context, service string, files map[string]string) error {
	if w.stopped.Load() {
		return deploy.ErrNotRunning
	}
	w.done <- fmt.Sprint("sync ", service, " ", slices.Sorted(maps.Keys(files)))
	return nil
}

func (w *bench) Exec(_ context.Context, service string, hook types.ServiceHook) error {
	w.done <- fmt.Sprint("exec ", service, " ", hook.Command)
	return nil
}

func (w *bench) Restart(_ context.Context, services []string) error {
	w.done <- fmt.Sprint("restart ", services)
	return nil
}

func (w *bench) Rebuild(_ context.Context, services []string) error {
	w.done <- fmt.Sprint("rebuild ", services)
	return nil
}

func (w *bench) sh(script string) {
	w.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = w.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		w.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

func (w *bench) want(actions ...string) {
	w.t.Helper()
	for _, want := range actions {
		select {
		case got := <-w.done:
			if got != want {
				w.t.Fatalf("got %q, want %q", got, want)
			}
		case <-time.After(time.Minute):
			w.t.Fatalf("got nothing, want %q", want)
		}
	}
}

func listen(t *testing.T, service, before string) (*bench, *Watcher, error) {
	w := &bench{t: t, dir: t.TempDir(), done: make(chan string, 100)}
	w.sh(before)
	model, _, err := load.Project(t.Context(), load.Options{
		Files: []string{"-"}, Directory: w.dir, Name: "p", Stdin: strings.NewReader("services: {web: " + service + "}"),
	})
	if err != nil {
		t.Fatal(err)
	}
	watcher, err := Listen(model, Options{
		Services: []string{"web"}, Resolve: func(path string) (string, error) { return path, nil },
		Warn: func(line string) { t.Log(line) }, Debug: func(string) {},
		Say: func(line string) {
			if line == "Watch enabled" {
				w.done <- "enabled"
			}
		},
	})
	return w, watcher, err
}

func watch(t *testing.T, service, before string) *bench {
	t.Parallel()
	w, watcher, err := listen(t, service, before)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- watcher.Run(t.Context(), w) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil || watcher.Close() != nil {
			t.Errorf("the watch has ended with %v", err)
		}
	})
	return w
}

func TestDirectoriesMayComeMoveAndGo(t *testing.T) {
	w := watch(t, "{image: a, develop: {watch: [{action: sync, path: a/src, target: /app}]}}", "mkdir -p new/d; touch new/d/f")
	w.want("enabled")
	w.sh("mkdir a; mv new a/src")
	w.want("sync web [/app /app/d /app/d/f]")
	w.sh("mv a/src a/old; mkdir a/src; mv a/old a/src/e")
	w.want("sync web [/app /app/e /app/e/d /app/e/d/f]")
	w.sh("echo x >a/src/e/d/f")
	w.want("sync web [/app/e/d/f]")
	w.sh("rm -r a/src/e/d")
	w.want("sync web [/app/e/d /app/e/d/f]")
}

func TestWhatIsIgnored(t *testing.T) {
	w := watch(t, `{build: ., volumes: ["./data:/data"], develop: {watch: [
		{action: sync, path: ., target: /app, initial_sync: true, ignore: ["*.log", ./lib, "!lib/keep"]},
		{action: sync, path: ., target: /only, initial_sync: true, include: "*.go"}]}}`,
		`mkdir lib tmp data .git; printf 'tmp\n.dockerignore' >.dockerignore
		touch a.go a.log .a.go.swp lib/keep lib/other tmp/f data/f .git/HEAD`)
	w.want("sync web [/app /app/a.go /app/lib/keep /only/a.go]", "enabled")
	w.sh("touch b.log b~ lib/new tmp/g data/g .git/index lib/keep")
	w.want("sync web [/app/lib/keep]")
}

func TestTheFormerKeyOfInitialSync(t *testing.T) {
	const service = `{build: ., develop: {watch: [{action: sync, path: src, target: /app, x-initialSync: true}]}}`
	watch(t, service, "mkdir src; touch src/a").
		want("sync web [/app /app/a]", "enabled")
}

const allActions = `{build: ., develop: {watch: [
	{action: sync+exec, path: code, target: /code, exec: {command: reload}},
	{action: sync+restart, path: conf, target: /etc/conf}, {action: rebuild, path: go.mod}, {action: restart, path: flag}]}}`

func TestActionsOfOneBatchRunOnceAndInOrder(t *testing.T) {
	w := watch(t, allActions, "mkdir code")
	w.want("enabled")
	w.sh("touch code/a code/b conf flag go.mod")
	w.want("rebuild [web]", "sync web [/code/a /code/b /etc/conf]", "restart [web]", "exec web [reload]")
	w.sh("touch flag")
	w.want("restart [web]")
}

func TestChangesWaitForAContainerThatRuns(t *testing.T) {
	w := watch(t, allActions, "mkdir code")
	w.want("enabled")
	w.stopped.Store(true)
	w.sh("touch code/a conf")
	w.want("restart [web]")
	w.stopped.Store(false)
	w.want("sync web [/code/a /etc/conf]", "restart [web]", "exec web [reload]")
}

func TestRulesThatCannotWork(t *testing.T) {
	for rule, want := range map[string]string{
		"{action: rebuild, path: .}":                   "needs the key build",
		"{action: sync+exec, path: ., target: /a}":     "needs exec.command",
		`{action: restart, path: ., ignore: "[a"}`:     "ignore: ",
		"{action: sync, path: data/src, target: /src}": "none of the selected services",
	} {
		_, _, err := listen(t, `{image: a, volumes: ["./data:/data"], develop: {watch: [`+rule+`]}}`, ":")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", rule, err, want)
		}
	}
}
