package deploy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/test/poll"
)

func TestUpDoesNotWaitForSpareReplicas(t *testing.T) {
	t.Parallel()
	u := newUser(t, "spare")
	u.must(u.up(`services: {a: {image: a, deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}}}`, UpOptions{}))
	u.wantSaid("waits, and the other replicas run")
}

func TestUpEndsWhenItsUpdatePauses(t *testing.T) {
	t.Parallel()
	u := newUser(t, "pauses")
	const file = `services: {a: {image: a, command: %s, scale: 2}}`
	u.must(u.up(fmt.Sprintf(file, "serve"), UpOptions{}))
	u.fails(u.up(fmt.Sprintf(file, "unhealthy"), UpOptions{}), "its update pauses", "is unhealthy: connection refused")
}

func TestPinnedContainerNamesItsPeer(t *testing.T) {
	t.Parallel()
	u := newUser(t, "pinned")
	const file = `services: {a: {image: a, deploy: {placement: {constraints: [node.hostname == away]}}}}`
	u.fails(u.up(file, UpOptions{Wait: Wait{Timeout: time.Millisecond}}), "not healthy after")
	poll.Until(t, patience, "ps names the peer", func() bool {
		return u.look().containers(nil)[0].Reason == "waits for away, to which it is pinned: see `rookery status`"
	})
}

// The warning is still there while a pod that has got its sandbox pulls a large image.
func TestOnlyAPodWithoutASandboxEndsTheWaitByItsWarning(t *testing.T) {
	for _, c := range []struct {
		reason  string
		sandbox v1.ConditionStatus
		ends    bool
	}{
		{"FailedCreatePodSandBox", v1.ConditionFalse, true},
		{"FailedCreatePodSandBox", v1.ConditionTrue, false},
		{"FailedMount", v1.ConditionFalse, false},
	} {
		pod := &v1.Pod{Status: v1.PodStatus{Conditions: []v1.PodCondition{{Type: v1.PodReadyToStartContainers, Status: c.sandbox}}}}
		if o := eventObstacle(pod, v1.Event{Reason: c.reason, Message: "why"}); o.text != "why" || (o.patience > 0) != c.ends {
			t.Errorf("%+v: %+v", c, o)
		}
	}
}

func TestEditedFilesAreToldOf(t *testing.T) {
	t.Parallel()
	u := newUser(t, "edits")
	const file = `services: {a: {image: a, volumes: ["./a.conf:/a.conf:ro"]}, b: {image: b, volumes: ["./b.conf:/b.conf:ro"]}}`
	write := func(name, text string) { u.must(os.WriteFile(filepath.Join(u.dir, name), []byte(text), 0o644)) }
	write("a.conf", "1")
	write("b.conf", "1")
	u.must(u.up(file, UpOptions{}))
	write("b.conf", "2")
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.WarnOfEdits(ctx, u.model(file), nil) }))
	if u.wantSaid("services.b: still has /b.conf as it was"); len(u.said) != 1 {
		t.Errorf("it has said %q", u.said)
	}
}

func TestProjectOfAnotherDirectoryIsToldOf(t *testing.T) {
	t.Parallel()
	const file = `services: {a: {image: a}}`
	u, namesake := newUser(t, "namesake"), newUser(t, "namesake")
	u.must(u.up(file, UpOptions{}))
	namesake.must(namesake.up(file, UpOptions{}))
	namesake.wantSaid("was last brought up from " + u.dir)
}

func TestNotesAreMergedAndToldOnce(t *testing.T) {
	t.Parallel()
	u := newUser(t, "notes")
	const file = `services: {a: {image: a, volumes: ["/srv:/srv:ro"]}, b: {image: %s, volumes: ["/srv:/srv:ro"]}}`
	u.must(u.up(fmt.Sprintf(file, "b"), UpOptions{}))
	u.wantSaid("services.a.volumes, services.b.volumes: it is not known")
	u.must(u.up(fmt.Sprintf(file, "c"), UpOptions{}))
	if u.wantSaid("services.b.volumes: it is not known"); strings.Contains(fmt.Sprint(u.said), "services.a") {
		t.Errorf("it has said %q", u.said)
	}
}

func TestCommandsThatCannotStartHaveDockersCodes(t *testing.T) {
	const api = "Internal error occurred: error executing command in container: any words about 0a1b: "
	for cause, code := range map[string]int{"executable file `x` not found in $PATH": 127, "Permission denied": 126} {
		got, _ := errors.AsType[*ExitError](execError(errors.New(api+cause), "run x"))
		if got == nil || *got != (ExitError{code, "run x: " + cause}) {
			t.Errorf("%s gives %+v", cause, got)
		}
	}
}

func TestCompletedJobOutlastsItsPod(t *testing.T) {
	t.Parallel()
	u := newUser(t, "drained")
	u.must(u.up(`services: {a: {image: a, command: exit 0, deploy: {mode: replicated-job}}}`, UpOptions{Wait: Wait{Healthy: true}}))
	u.must(admin.CoreV1().Pods(u.name).DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}))
	poll.Until(t, patience, "it has the time of its end", func() bool {
		c := u.look().containers(nil)[0]
		return c.Pod == "" && c.State == Exited && !c.Since.IsZero()
	})
}

func TestNoVerbWaitsForADeadPeer(t *testing.T) {
	t.Parallel()
	u := newUser(t, "lost")
	const file = `services: {a: {image: a, hostname: dead}, b: {image: b, hostname: dead, volumes: [/data]}}`
	u.must(u.up(file, UpOptions{}))
	u.must(u.up(file, UpOptions{Services: []string{"a"}, ForceRecreate: true}))
	u.wantStates("a running, b running")
	u.must(u.do(func(ctx context.Context, p *Project) error { return p.Stop(ctx, []string{"a"}, nil) }))
	u.wantSaid("its peer a is unreachable", "lost-a-1 Stopped")
	u.must(u.down(DownOptions{}))
	if u.wantStates(""); !testing.Short() { // it outwaits fencing
		u.must(u.down(DownOptions{Volumes: true}))
		u.wantSaid("disappears only when its peer is back")
	}
}

func TestForceRecreateReplacesPodsOfAnEarlierTemplate(t *testing.T) {
	t.Parallel()
	u := newUser(t, "forced")
	const file = `services: {a: {image: a, command: %s, deploy: {update_config: {order: start-first}}}}`
	u.must(u.up(fmt.Sprintf(file, "serve"), UpOptions{}))
	old := u.ids()["a"]
	u.must(u.up(fmt.Sprintf(file, "unhealthy"), UpOptions{}))
	u.must(u.up(fmt.Sprintf(file, "serve"), UpOptions{ForceRecreate: true}))
	if now := u.look().running("a").currentContainers(); now[0].ID == old {
		t.Error("the first container is still the current one")
	}
}

func TestALatePodIsSaidToWaitForItsVolumesOnlyIfItMay(t *testing.T) {
	claim := []v1.Volume{{VolumeSource: v1.VolumeSource{PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}}
	for _, c := range []struct {
		spec    v1.PodSpec
		sandbox v1.ConditionStatus
		waits   bool
	}{
		{v1.PodSpec{NodeName: "h1", Volumes: claim}, v1.ConditionFalse, true},
		{v1.PodSpec{NodeName: "h1", Volumes: claim}, v1.ConditionTrue, false},
		{v1.PodSpec{NodeName: "h1"}, v1.ConditionFalse, false},
		{v1.PodSpec{Volumes: claim}, v1.ConditionFalse, false},
	} {
		status := v1.PodStatus{Conditions: []v1.PodCondition{{Type: v1.PodReadyToStartContainers, Status: c.sandbox}}}
		if o := volumeObstacle(&v1.Pod{Spec: c.spec, Status: status}); (o.text != "") != c.waits || o.patience > 0 {
			t.Errorf("%+v: %+v", c, o)
		}
	}
}
