package deploy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/execwire"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/internal/testing/poll"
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

func TestUpEndsWhenThePeerIsBlockedAndHasItTryAgain(t *testing.T) {
	t.Parallel()
	u := newUser(t, "blocked")
	const file = `services: {a: {image: a, command: blocked}}`
	u.fails(u.up(file, UpOptions{}), "blocked-a-1 does not start: no such path")
	u.must(u.up(file, UpOptions{}))
	u.wantStates("a running")
}

func TestUpEndsWhenNoPeerSuits(t *testing.T) {
	t.Parallel()
	u := newUser(t, "nowhere")
	const file = `services: {a: {image: a, deploy: {placement: {constraints: [node.hostname == away]}}}}`
	u.fails(u.up(file, UpOptions{}), "does not start: waits for away")
}

func TestUpEndsWhenItsUpdateIsHeldAndHasItCheckedAgain(t *testing.T) {
	t.Parallel()
	u := newUser(t, "onhold")
	const file = `{services: {a: {image: a, secrets: [s], volumes: [/data], command: %s}}, secrets: {s: {external: true}}}`
	secrets := admin.CoreV1().Secrets(u.name)
	provide := func() {
		secret := &v1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "s"}, Data: map[string][]byte{"s": nil}}
		_, err := secrets.Create(t.Context(), secret, metav1.CreateOptions{})
		u.must(err)
	}
	u.must(u.up(fmt.Sprintf(file, "one"), UpOptions{}))
	provide()
	withdraw := func(ctx context.Context, _ *compose.Plan) error {
		return secrets.Delete(ctx, "s", metav1.DeleteOptions{})
	}
	u.fails(u.up(fmt.Sprintf(file, "two"), UpOptions{BeforeStart: withdraw}), "its update is held")
	provide()
	u.must(u.up(fmt.Sprintf(file, "two"), UpOptions{}))
}

func TestOnlySilenceHasALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := (&Project{client: Client{Report: &user{}}}).starter(&snapshot{}, nil, Wait{})
		for i, outlook := range []health.Outlook{health.Unreported, health.OnItsWay, health.OnItsWay, health.Unreported, health.Unreported} {
			if err := s.await("step", "a", health.Start{Outlook: outlook}); (err != nil) != (i == 4) {
				t.Errorf("step %d: %v", i, err)
			}
			time.Sleep(2 * silence)
		}
	})
}

func TestAReplicaThatRunsDoesNotProlongTheWaitForAMissingOne(t *testing.T) {
	t.Parallel()
	u := newUser(t, "missing")
	u.must(u.up(`services: {a: {image: a}}`, UpOptions{}))
	s := u.look()
	w := s.workloads[0]
	w.View.Wanted, w.View.Observed, w.View.Refused = 2, true, "exceeded quota"
	synctest.Test(t, func(t *testing.T) {
		waiting := (&Project{client: Client{Report: &user{}}}).starter(s, nil, Wait{})
		u.must(waiting.checkWorkload(t.Context(), s, w))
		time.Sleep(2 * silence)
		u.fails(waiting.checkWorkload(t.Context(), s, w), "missing-a-2 does not start: exceeded quota")
	})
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
		got, _ := errors.AsType[*ExitError](execError(execwire.Failure(api+cause), "run x"))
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
		return c.PodName() == "" && c.State == container.Exited && !c.Since.IsZero()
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
	if now := u.look().running("a").CurrentContainers(); now[0].ID == old {
		t.Error("the first container is still the current one")
	}
}
