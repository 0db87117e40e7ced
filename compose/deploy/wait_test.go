package deploy

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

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
