package delivery

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// How a version begins. One that gets past that serves.
const (
	works   = "true"
	crashes = "exit 1"
	ruins   = "echo ruined >>/d/log; sync /d/log; exit 1"
	hangs   = "echo ruined >>/d/log; sync /d/log; sleep 9999"
)

// neighbours are the applications of one Source in one namespace. till and notes have a volume each, and sign has none.
// Each appends records to its volume, and acknowledges them in a file outside of the cluster.
type neighbours struct {
	source
	repository repository
	acks       string
	good       map[string]string // the files of the last good commit
	versions   int
	// excused are the times of the records that may be missing.
	excused [][2]time.Time
}

func newNeighbours(t *testing.T, name string) *neighbours {
	n := &neighbours{acks: t.TempDir()}
	n.good = n.files(map[string]string{"till": works, "notes": works, "sign": works})
	n.repository = newRepository(t, name, n.good)
	spec := n.repository.follow("main")
	spec.Timeout = metav1.Duration{Duration: 2 * time.Minute}
	n.source = newSource(t, name, spec)
	n.reaches(n.push(nil))
	return n
}

// files are new versions of applications.
func (n *neighbours) files(starts map[string]string) map[string]string {
	files := map[string]string{}
	for app, start := range starts {
		n.versions++
		volume, claim := "emptyDir: {}", ""
		if app != "sign" {
			volume = "persistentVolumeClaim: {claimName: " + app + "}"
			claim = "---\n" + strings.Replace(notesClaim, "name: data", "name: "+app, 1)
		}
		script := start + `; touch /ready; while r=$(date +%s); echo $r >>/d/log && sync /d/log; do echo $r >>/acks/` + app + `; sleep 1; done`
		files[app+".yaml"] = fmt.Sprintf(`apiVersion: apps/v1
kind: Deployment
metadata: {name: %[1]s}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: %[1]s}}
  template:
    metadata: {labels: {app: %[1]s, version: v%[2]d}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: localhost/busybox:1
        command: [sh, -c, %[3]q]
        startupProbe: {exec: {command: [test, -f, /ready]}, periodSeconds: 2, timeoutSeconds: 10, failureThreshold: 999}
        volumeMounts: [{name: d, mountPath: /d}, {name: acks, mountPath: /acks}]
      volumes: [{name: d, %[4]s}, {name: acks, hostPath: {path: %[5]q}}]
%[6]s
`, app, n.versions, script, volume, n.acks, claim)
	}
	return files
}

// push commits the good files with some others in their place.
func (n *neighbours) push(changed map[string]string) string {
	n.versions++
	files := map[string]string{"README.md": strconv.Itoa(n.versions)}
	maps.Copy(files, n.good)
	maps.Copy(files, changed)
	return n.repository.push("main", files)
}

func (n *neighbours) watched(commit string) delivery.Status {
	n.t.Helper()
	return n.await("the start of "+commit, func(s delivery.Status) bool {
		return s.Update != nil && s.Update.ID == commit && s.Update.Phase != delivery.Preparing || s.Current.ID == commit
	})
}

// judged waits until a commit is good or undone.
func (n *neighbours) judged(commit string) (s delivery.Status) {
	n.t.Helper()
	labtest.Eventually(n.t, 3*labtest.Patience, func() error {
		object, err := n.get()
		if err != nil {
			return err
		}
		if s = object.Status; s.Update != nil || s.Current.ID != commit && (s.Rejected == nil || s.Rejected.ID != commit) {
			return fmt.Errorf("%s has no verdict: %v", commit, s.Conditions)
		}
		return nil
	})
	return s
}

func (n *neighbours) rookery(args ...string) string {
	n.t.Helper()
	return cluster.Must(n.t, "h1", append([]string{"rookery", "-n", n.name}, args...)...)
}

// check fails if an acknowledged record is missing, and returns how often the volume was ruined.
func (n *neighbours) check(app string) (ruined int) {
	n.t.Helper()
	defer labtest.NoRetry(n.t)
	acks, err := os.ReadFile(filepath.Join(n.acks, app))
	if err != nil {
		n.t.Fatal(err)
	}
	var log string
	labtest.Eventually(n.t, labtest.Patience, func() (err error) {
		log, err = cluster.Run(n.t.Context(), "h1", "rookery", "-n", n.name, "exec", "deploy/"+app, "--", "cat", "/d/log")
		return err
	})
	for record := range strings.FieldsSeq(string(acks)) {
		second, _ := strconv.ParseInt(record, 10, 64)
		covers := func(span [2]time.Time) bool { return span[0].Unix() <= second && second <= span[1].Unix() }
		if !strings.Contains(log, record) && !slices.ContainsFunc(n.excused, covers) {
			labtest.Lost(n.t, "%s has lost its record of %s", app, time.Unix(second, 0).Format(time.TimeOnly))
			n.t.FailNow()
		}
	}
	return strings.Count(log, "ruined")
}

// One commit ruins notes, updates sign and leaves till alone. A revert ends it, and only the data of notes goes back.
func TestOnlyTheFailedApplicationGoesBack(t *testing.T) {
	t.Parallel()
	n := newNeighbours(t, "neighbours")
	pod := func() string { return n.rookery("get", "pods", "-l", "app=till", "-o", "name") }
	till := pod()
	bad := n.watched(n.push(n.files(map[string]string{"notes": hangs, "sign": works}))).Update
	labtest.Shows(t, cluster.Lab, labtest.Patience, "h1", "rookery -n neighbours exec deploy/notes -- cat /d/log", "ruined")
	n.judged(n.push(nil))
	if n.check("notes")+n.check("till") > 0 || pod() != till {
		t.Errorf("the data is ruined, or pod %s was replaced", till)
	}

	restore := "rookery volumes restore checkpoint/" + bad.Checkpoints[0].Name + " --claim neighbours/till"
	site{&cluster, t, n.name, "h1"}.says("rookery status", restore)
	contains(t, cluster.Sh(t, "h1", restore+" --yes"), "Claim neighbours/till goes back", "brings back what was replaced")
	n.check("notes")
	n.excused = [][2]time.Time{{bad.Applied.Time, time.Now()}}
	if n.check("till"); pod() == till {
		labtest.Lost(t, "pod %s has run through its restore", till)
	}
}

// TestNeighboursWalk takes the applications through good and bad commits, reverts and crashes. No acknowledged record is
// missing but within the bound of a failover. Ruined data stays only if a fault has left the leader in doubt.
func TestNeighboursWalk(t *testing.T) {
	labtest.Soak(t)
	cluster.AllReady(t, labtest.Patience)
	seed, _ := strconv.ParseUint(os.Getenv("ROOKERY_SEED"), 10, 64)
	random, n, ruined := rand.New(rand.NewPCG(seed, 0)), newNeighbours(t, "walk"), 0
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	for step := range 10 {
		starts := map[string]string{}
		for range 1 + random.IntN(3) {
			starts[pick("till", "notes", "sign")] = pick(works, works, works, crashes, ruins, hangs)
		}
		fault, host, reverts := pick("", "", "kill", "crash"), pick("h1", "h2", "h3"), random.IntN(2) == 0
		t.Logf("seed %d, step %d: %q, fault %q, revert %v", seed, step, starts, fault, reverts)
		files := n.files(starts)
		commit := n.push(files)
		n.watched(commit)
		backoff.Sleep(t.Context(), time.Duration(random.IntN(30_000))*time.Millisecond) // the moment of what follows
		if reverts {
			commit, files = n.push(nil), nil
		}
		n.inject(fault, host)
		if n.judged(commit).Current.ID == commit {
			maps.Copy(n.good, files)
		}
		before := ruined
		if ruined = n.check("till") + n.check("notes"); ruined > before && fault == "" {
			t.Fatal("ruined data has not gone back")
		} else if ruined > before {
			t.Log("ruined data was left for a person")
			site{&cluster, t, n.name, "h1"}.says("rookery status", "volumes restore checkpoint/")
		}
	}
}

// inject kills the leader's daemon, or crashes a host for long enough that its volumes fail over, and starts it again.
func (n *neighbours) inject(fault, host string) {
	t, ctx := n.t, n.t.Context()
	var err error
	switch fault {
	case "":
		return
	case "kill":
		host = cluster.Leader(t)
		err = cluster.Kill(ctx, host)
	case "crash":
		err = cluster.Crash(ctx, host)
		n.excused = append(n.excused, [2]time.Time{time.Now().Add(-time.Minute), time.Now()})
		backoff.Sleep(ctx, 25*time.Second)
	}
	if err == nil {
		err = cluster.Start(ctx, host)
	}
	if err != nil {
		t.Fatal(err)
	}
	cluster.AllReady(t, labtest.Patience)
}
