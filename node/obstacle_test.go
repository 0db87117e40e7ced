package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/volume"
)

func (w *world) expectStart(outlook health.Outlook, reason, why string) {
	w.t.Helper()
	pod := w.pod("a")
	o := podoptions.ReportOf(pod, "a").Obstacle
	if start := health.OfStart(pod, "a"); start.Outlook != outlook || o.Reason != reason || !strings.Contains(start.Why, why) {
		w.t.Fatalf("%+v by %+v, want %d, %q and %q", start, o, outlook, reason, why)
	}
}

func TestWhatDockerFailsAtOnceBlocksAtOnce(t *testing.T) {
	for reason, spec := range map[string]string{
		"ErrImageNeverPull":          `initContainers: [{name: i, image: "example.org/other:1", imagePullPolicy: Never}], containers: [{name: a, image: "localhost/hello:1"}]`,
		"CreateContainerConfigError": `containers: [{name: a, image: "localhost/hello:1", envFrom: [{configMapRef: {name: c}}]}]`,
		podoptions.FailedMount:       `volumes: [{name: v, hostPath: {path: /no/such, type: File}}], containers: [{name: a, image: "localhost/hello:1"}]`,
	} {
		inWorld(t, func(w *world) {
			w.create("metadata: {name: a}\nspec: {" + spec + "}")
			w.expectStart(health.Stuck, reason, "")
		})
	}
}

func TestAMissingSecretBlocksSoon(t *testing.T) {
	inWorld(t, func(w *world) {
		w.create(`{metadata: {name: a}, spec: {volumes: [{name: v, secret: {secretName: s}}], containers: [{name: a, image: "localhost/hello:1"}]}}`)
		w.expectStart(health.OnItsWay, podoptions.FailedMount, `secret "s" not found`)
		w.sleep(2 * arrivalTime)
		w.expectStart(health.Stuck, podoptions.FailedMount, `secret "s" not found`)
	})
}

func TestAnOrderHasABlockedPodTriedAtOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	inWorld(t, func(w *world) {
		w.create(strings.Replace(withOptions("a", noRestart), "spec: {", "spec: {volumes: [{name: v, hostPath: {path: "+path+", type: File}}], ", 1))
		w.sleep(10 * time.Minute)
		pod := w.pod("a")
		pod.Annotations[podoptions.OrderPrefix+"a"] = podoptions.Order{ID: "1", Verb: podoptions.VerbStart}.String()
		if start := health.OfStart(pod, "a"); start.Outlook == health.Stuck {
			t.Errorf("a report from before the order counts: %+v", start)
		}
		err := os.WriteFile(path, nil, 0o600)
		if _, failed := w.client.CoreV1().Pods(pod.Namespace).Update(t.Context(), pod, metav1.UpdateOptions{}); err != nil || failed != nil {
			t.Fatal(err, failed)
		}
		w.settle()
		w.expect("a", "Running ready=True a:running")
		w.expectStart(health.OnItsWay, "", "")
	})
}

// noSandboxes is an engine that fails to make them, after a while.
type noSandboxes struct {
	runtime.Runtime
	after time.Duration
	err   error
}

func (n noSandboxes) RunSandbox(ctx context.Context, _ runtime.SandboxSpec) (runtime.Sandbox, error) {
	select {
	case <-ctx.Done():
	case <-time.After(n.after):
	}
	return runtime.Sandbox{}, n.err
}

func TestThePeerJudgesHowLongToTry(t *testing.T) {
	for _, tt := range []struct {
		engine      noSandboxes
		reason, why string
		early, late health.Outlook
	}{
		{noSandboxes{err: errors.New("odd")}, podoptions.FailedSandbox, "odd", health.OnItsWay, health.Stuck},
		{noSandboxes{err: volume.UnderWay("it moves")}, "", "it moves", health.OnItsWay, health.OnItsWay},
		{noSandboxes{after: time.Hour}, "", "", health.Unreported, health.OnItsWay},
	} {
		inWorld(t, func(w *world) {
			w.wrap = func(r runtime.Runtime) runtime.Runtime { tt.engine.Runtime = r; return tt.engine }
			w.reboot()
			w.create(withOptions("a", noRestart))
			w.sleep(retryTime / 2)
			w.expectStart(tt.early, tt.reason, tt.why)
			w.sleep(retryTime)
			w.expectStart(tt.late, tt.reason, tt.why)
		})
	}
}
