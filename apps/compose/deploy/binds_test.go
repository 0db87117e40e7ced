package deploy

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/api/compose"
)

func TestRunWritesToTheDirectoryOfThisMachine(t *testing.T) {
	t.Parallel()
	u := newUser(t, "backup")
	const file = "services: {db: {image: a, volumes: ['data:/data']}}\nvolumes: {data: }"
	u.must(u.up(file, UpOptions{}))
	o := RunOptions{Detach: true, Mounts: []string{"/backup"}}
	o.Service = u.model(strings.Replace(file, "'data:/data'", "'data:/data', './backup:/backup'", 1)).Services["db"]
	runOn := func(peer string) error {
		u.client.LocalPeer = peer
		return u.do(func(ctx context.Context, p *Project) error { _, err := p.Run(ctx, u.model(file), o); return err })
	}
	u.fails(runOn(""), "this machine is not a peer")
	u.fails(runOn("b"), "the volume data is in use on a")
	u.must(runOn("a"))
	pod := u.look().oneOffs[0]
	if !pod.writesIn(u.dir+"/backup") || !strings.Contains(jsonOf(pod.Template.Spec.Affinity), `"values":["a"]`) {
		t.Errorf("the pod is %s", jsonOf(pod.Template.Spec))
	}
}

func TestFilesThatAreMissingHereAreNotReplacedByNothing(t *testing.T) {
	t.Parallel()
	u := newUser(t, "lacking")
	const file = "services: {web: {image: a, volumes: ['./app.conf:/app.conf:ro', './absent:/absent:ro']}}"
	conf := filepath.Join(u.dir, "app.conf")
	u.must(os.WriteFile(conf, []byte("a"), 0o644))
	u.must(u.up(file, UpOptions{}))
	u.must(u.up(file, UpOptions{}))
	u.must(os.Remove(conf))
	u.fails(u.up(file, UpOptions{}), "rookery compose cp web:/app.conf "+conf)
	u.wantNoWrites()
}

func TestCopiesOfAReadOnlyDirectoryArePrunedButForTheLast(t *testing.T) {
	t.Parallel()
	u := newUser(t, "copies")
	u.client.Peers = noPeers{}
	film := filepath.Join(u.dir, "site", "film")
	u.must(os.Mkdir(filepath.Dir(film), 0o755))
	filled := func(_ context.Context, plan *compose.Plan) error { plan.Fills = nil; return nil }
	const file = "services: {web: {image: a, volumes: ['./site:/site:ro']}}"
	for i := range 3 {
		u.must(os.WriteFile(film, make([]byte, 5<<20+i), 0o644))
		u.must(u.up(file, UpOptions{BeforeStart: filled}))
	}
	claims := filter(u.look(kindClaim).objects.of(kindClaim), func(o *object) bool { return o.GetDeletionTimestamp() == nil })
	if len(claims) != 2 {
		t.Errorf("there are the claims %v", u.objects(kindClaim))
	}
	u.must(os.RemoveAll(filepath.Dir(film)))
	u.fails(u.up(file, UpOptions{}), "does not exist here")
	u.must(u.down(DownOptions{Volumes: true}))
	if left := u.objects(kindClaim); len(left) > 0 {
		t.Errorf("down -v has left %v", left)
	}
}
