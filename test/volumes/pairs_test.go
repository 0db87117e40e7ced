package volumes

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation"
)

// pairWorkload has no host path, so it can be rebalanced. Its pod takes some seconds to end.
const pairWorkload = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - name: db
        image: localhost/busybox:1
        command: [sh, -c, 'trap "sleep 2; exit" TERM; sleep 99999 & wait']
        volumeMounts: [{name: data, mountPath: /data}, {name: log, mountPath: /log}]
        readinessProbe: {exec: {command: ["true"]}, periodSeconds: 60}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Mi}}}
  - metadata: {name: log}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Mi}}}`

// TestPairsOfOperations begins one operation on a claim and kills its command, begins a second one, and kills the leader
// at each step. Then the pod runs, nothing is left locked or ordered, and both its volumes have the last write, or
// have gone back together while that write is in a restore point. An odd ROOKERY_SEED swaps each pair.
func TestPairsOfOperations(t *testing.T) {
	t.Parallel()
	backups := t.TempDir()
	s := &site{Cluster: &labtest.Cluster{Lab: labtest.Start(t, "pairs", lab.Options{Peers: 3, VolumeDisks: true, Flags: []string{
		"--rebalance-after", "off", "--network", "vxlan", "--backup-to", backups,
	}})}}
	s.Sh(t, "h1", "rookery image load "+filepath.Join(s.Bin, "busybox.tar"))
	s.Apply(t, "h1", pairWorkload)
	t.Run("backup", func(t *testing.T) { newPair(t, s).backupAndBack(backups) })

	seed, _ := strconv.Atoi(os.Getenv("ROOKERY_SEED"))
	kinds := []string{"restore", "undo", "move", "rebalance", "promote", "drain"}
	var all [][2]string
	for i, first := range kinds {
		for _, second := range slices.Backward(kinds[i:]) {
			all = append(all, [][2]string{{first, second}, {second, first}}[seed%2])
		}
	}
	for _, two := range labtest.Few(1, all...) {
		if !t.Run(two[0]+"+"+two[1], func(t *testing.T) { newPair(t, s).run(two) }) {
			return
		}
	}
}

type pair struct {
	*trial
	earlier       map[string]bool // operations
	home          string
	before, after string // the checkpoint
}

func newPair(t *testing.T, s *site) *pair {
	r := &trial{site: s, t: t, began: ledger.Now(), told: map[string]bool{}, away: map[string]string{}}
	r.ledger.Namespace = "default"
	t.Cleanup(func() {
		if t.Failed() || testing.Verbose() {
			t.Log(strings.Join(r.story, "\n"))
		}
	})
	return &pair{trial: r, earlier: map[string]bool{}, before: "before-" + rand.Text()[:6], after: "after-" + rand.Text()[:6]}
}

func (p *pair) until(what func() error) {
	p.t.Helper()
	p.must(retry(patience, 500*time.Millisecond, what))
}

func (p *pair) inPod(script string) (out string) {
	p.until(func() (err error) {
		if state := p.state(); state.stopping || !state.running {
			return errors.New("the pod does not run")
		}
		out, err = p.Run(p.t.Context(), p.present()[0], "rookery", "exec", "db-0", "--", "sh", "-c", script)
		return err
	})
	return strings.Join(strings.Fields(out), " ")
}

func (p *pair) write(word string) {
	p.inPod("echo " + word + " | tee /data/f >/log/f; sync /data/f /log/f")
}

func (p *pair) has(word string) {
	p.t.Helper()
	defer labtest.NoRetry(p.t)
	if got := p.inPod("cat /data/f /log/f"); got != word+" "+word {
		p.lost("the volumes have %q, want %s", got, word)
	}
}

// pairState is what tells the steps of an operation apart. It is zero if it cannot be read.
type pairState struct {
	ordered, stopping, running bool
	home                       string
	epochs                     int
}

func (p *pair) state() (s pairState) {
	ctx, cancel := p.briefly()
	defer cancel()
	core := p.On(p.t, p.present()[0]).CoreV1()
	if pod, err := core.Pods("default").Get(ctx, "db-0", metav1.GetOptions{}); err == nil {
		s.stopping, s.running = pod.DeletionTimestamp != nil, pod.Status.Phase == v1.PodRunning
	}
	pvs, err := core.PersistentVolumes().List(ctx, metav1.ListOptions{})
	for i := 0; err == nil && i < len(pvs.Items); i++ {
		r := volume.RecordOf(&pvs.Items[i], nil)
		s.ordered, s.home, s.epochs = s.ordered || r.Target+r.Promote+r.Restore.Name != "", r.Primary(), s.epochs+r.Epoch().Number
	}
	return s
}

// get reads a path of the API.
func (p *pair) get(path string, into any) {
	p.until(func() error {
		ctx, cancel := p.briefly()
		defer cancel()
		body, err := p.On(p.t, p.present()[0]).Discovery().RESTClient().Get().AbsPath(path).DoRaw(ctx)
		return cmp.Or(err, json.Unmarshal(body, into))
	})
}

// operations are those of this pair. An undo runs from its request on, though it is listed only once it has its lock.
func (p *pair) operations() (all []operation.Status, running bool) {
	var checkpoints struct{ Items []*checkpoint.Checkpoint }
	p.get("/apis/rookery.io/v1/checkpoints", &checkpoints)
	p.get("/rookery/v1/storage/tasks", &all)
	all = slices.DeleteFunc(all, func(op operation.Status) bool { return p.earlier[op.ID] })
	return all, slices.ContainsFunc(checkpoints.Items, (*checkpoint.Checkpoint).Undoing) ||
		slices.ContainsFunc(all, func(op operation.Status) bool { return op.Ended == nil })
}

// points are the names of those of a kind, the newest first.
func (p *pair) points(kind string) (names []string) {
	var list struct{ Items []struct{ Name, Kind string } }
	p.get("/rookery/v1/restore-points", &list)
	for _, point := range list.Items {
		if point.Kind == kind {
			names = append(names, point.Name)
		}
	}
	return names
}

func (p *pair) backupAndBack(dir string) {
	p.write(p.before)
	p.until(func() error { _, err := p.rookery("h1", patience, "backup schedule --show-key"); return err })
	p.do("backup save %s", dir)
	p.write(p.after)
	p.do("volumes restore statefulset/db --at now --yes")
	p.has(p.before)
	if kept := p.do("volumes"); strings.Contains(kept, "rookery-restore") {
		p.violated("staged files are left:\n%s", kept)
	}
	p.do("volumes restore data-db-0 --from %s --yes", p.points("kept")[0])
	p.has(p.after)
}

func (p *pair) run(kinds [2]string) {
	p.prepare(kinds[:])
	first, start := p.begin(kinds[0]), p.state()
	p.must(retry(patience, 50*time.Millisecond, func() error {
		if all, _ := p.operations(); len(all) == 0 {
			return errors.New("no operation is stored")
		}
		return nil
	}))
	first(true)
	second := p.begin(kinds[1])
	p.killLeaderAtEachStep(start)
	p.bringBack(except(p.present()...)...)
	second(false)
	p.judge(kinds[:])
}

func (p *pair) prepare(kinds []string) {
	for _, name := range p.points("kept") {
		p.until(func() error { _, err := p.rookery("h1", patience, "volumes discard --yes "+name); return err })
	}
	if p.write(p.before); slices.Contains(kinds, "restore") || slices.Contains(kinds, "undo") {
		p.do("delete checkpoints --all")
		p.do("set env statefulset/db PAIR=%s", p.after)
		p.do("rollout status statefulset/db")
	}
	p.write(p.after)
	written := time.Now()
	if p.home = p.state().home; slices.Contains(kinds, "rebalance") {
		p.do(`run ballast --image localhost/hello:1 --overrides {"spec":{"nodeName":%q}} -- serve`, p.home)
		labtest.Shows(p.t, p.Lab, patience, "h1", "rookery rebalance --dry-run", "its volume moves with it")
	}
	if slices.Contains(kinds, "promote") {
		p.do("annotate pvc --all rookery.io/failover=wait")
	}
	p.until(func() error { // so that a failover loses nothing
		all, err := p.Volumes(p.t.Context(), "h1", "default")
		for _, v := range all {
			err = errors.Join(err, v.Copied(written))
		}
		return err
	})
	all, _ := p.operations()
	for _, op := range all {
		p.earlier[op.ID] = true
	}
}

// begin starts a command, which may be refused. end kills it or waits for it.
func (p *pair) begin(kind string) (end func(kill bool)) {
	line := map[string]string{
		"move": "volumes move data-db-0 " + except(p.home)[0], "promote": "volumes promote data-db-0 --yes",
		"undo": "rollout undo --with-data statefulset/db --yes", "rebalance": "rebalance --yes",
		"drain": "drain --pod-selector app=db --timeout 90s " + p.home,
	}[kind]
	if kind == "restore" {
		line = "volumes restore statefulset/db --yes --from " + p.points("checkpoint")[0]
	}
	if kind == "promote" && len(p.away) == 0 {
		p.takeAway(crash, p.home)
		_ = retry(failoverTime, time.Second, func() error { // it does not wait if the first operation was quicker
			all, err := p.Volumes(p.t.Context(), p.present()[0], "default")
			if status, _ := p.status(); err != nil || all[0].Waits == "" || !status.Quorum {
				return errors.New("not yet")
			}
			return nil
		})
	}
	host, pid, done := except(p.home)[1], filepath.Join(p.t.TempDir(), "pid"), make(chan struct{})
	p.say("%s# rookery %s", host, line)
	go func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(p.t.Context(), 2*patience)
		defer cancel()
		out, err := p.Run(ctx, host, "sh", "-c", "echo $$ >$0; exec rookery "+line, pid)
		p.say("the %s has said: %s%v", kind, out, err)
	}()
	return func(kill bool) {
		if kill {
			p.Must(p.t, host, "sh", "-c", "kill -9 $(cat $0) || true", pid)
		}
		<-done
	}
}

// killLeaderAtEachStep returns when no operation runs, or none gets any further for a while.
func (p *pair) killLeaderAtEachStep(start pairState) {
	time.Sleep(time.Second) // the second command has asked
	killed := map[string]bool{}
	for last := time.Now(); time.Since(last) < failoverTime; time.Sleep(100 * time.Millisecond) {
		if _, running := p.operations(); !running {
			return
		}
		now := p.state()
		step := fmt.Sprintf("ordered %t, stopping %t, switched %t", now.ordered, now.stopping, now.epochs > start.epochs)
		if killed[step] {
			continue
		}
		var status struct{ Leader string }
		if p.get("/rookery/v1/status", &status); slices.Contains(p.present(), status.Leader) {
			p.say("%s", step)
			p.takeAway(kill, status.Leader)
			p.bringBack(status.Leader)
			killed[step], last = true, time.Now()
		}
	}
}

func (p *pair) judge(kinds []string) {
	p.until(func() error {
		if all, running := p.operations(); running || p.state().ordered {
			return fmt.Errorf("something is left: %+v, %+v", p.state(), all)
		}
		return p.nodesReady()
	})
	all, _ := p.operations()
	want := p.after
	for _, op := range all {
		p.say("ENDED: %s: %q", op.Title, op.Error)
		replaces := op.Kind == operation.Restore || op.Kind == operation.Undo
		if replaces && op.Error == "" {
			want = p.before
		} else if op.Error != "" {
			_, _ = p.rookery("h1", patience, "operations wait "+op.ID) // it fails, and so leaves the status
		}
	}
	if first := all[len(all)-1]; first.Error != "" && !first.Kind.Relocates() && kinds[1] != "promote" {
		p.violated("%s has not outlived its leader: %s", first.Title, first.Error) // a move ends if one of its peers does
	}
	p.do("uncordon h1 h2 h3")
	p.do("delete pod ballast --ignore-not-found --grace-period 1")
	p.do("annotate pvc --all rookery.io/failover-")
	if p.has(want); want != p.after {
		defer labtest.NoRetry(p.t)
		p.until(func() error {
			if len(p.points("kept")) == 0 {
				return errors.New("what was replaced is not kept")
			}
			return nil
		})
		kept := p.points("kept")
		p.do("volumes restore %s --yes", kept[len(kept)-1])
		p.has(p.after)
	}
}
