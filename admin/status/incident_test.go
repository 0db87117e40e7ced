package status

import (
	"cmp"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// placed reads "APP@PEER" for each pod. "?" after it: it is not ready. ":AGE": it has a volume, which has come from
// h1 with a copy of that age if it is elsewhere, and with a journal if "!" follows.
func placed(t *testing.T, text string) (o Objects) {
	for word := range strings.FieldsSeq(text) {
		word, age, stores := strings.Cut(word, ":")
		word, unready := strings.CutSuffix(word, "?")
		app, peer, _ := strings.Cut(word, "@")
		o.StatefulSets = append(o.StatefulSets, parse[appsv1.StatefulSet](`{metadata: {namespace: shop, name: %s}}`, app))
		o.Pods = append(o.Pods, parse[corev1.Pod](`
metadata: {namespace: shop, uid: %q, ownerReferences: [{kind: StatefulSet, name: %s, controller: true}]}
spec: {nodeName: %q, volumes: [{persistentVolumeClaim: {claimName: %[2]s}}]}
status: {conditions: [{type: Ready, status: %[4]q, lastTransitionTime: %q}]}`,
			word, app, peer, map[bool]string{false: "True", true: "False"}[unready], noon.Format(time.RFC3339)))
		if !stores {
			continue
		}
		r := lifecycle.Record{Made: true, State: lifecycle.State{History: []lifecycle.Epoch{{Number: 1, Primary: "h1"}}}}
		age, lossless := strings.CutSuffix(age, "!")
		if d, err := time.ParseDuration(age); err == nil {
			from := lifecycle.Position{Epoch: 1, Snapshot: volume.NewSnapshot(noon.Add(-d), volume.Snapshot{}).ID}
			r.History = append(r.History, lifecycle.Epoch{Number: 2, Primary: peer, From: from, Lossless: lossless})
		}
		pv := parse[corev1.PersistentVolume](`{metadata: {name: %s}, spec: {claimRef: {namespace: shop, name: %[1]s}}}`, app)
		pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{
			Driver: volume.Driver, VolumeHandle: app, VolumeAttributes: map[string]string{"kind": volume.KindReplicated},
		}
		if err := volume.WriteRecord(pv, r); err != nil {
			t.Fatal(err)
		}
		o.Volumes = append(o.Volumes, pv)
	}
	return o
}

func TestIncidents(t *testing.T) {
	const (
		dead, alive = "h1:voter:away h2:leader h3:voter", "h1:voter h2:leader h3:voter"
		risk        = " Until h1 is back, a second failure would stop the site."
		blog, data  = "statefulset/shop/blog", "volume/shop/blog"
	)
	for name, c := range map[string]struct {
		peers, before, now, story, follows string
		fault                              fitness.Ability
		patience                           time.Duration
	}{
		"all is well": {peers: alive, before: "blog@h1", now: "blog@h1"},
		"all is saved": {before: "blog@h1: notes@h1: web@h1 db@h3", now: "blog@h2:7s notes@h2:3s web@h3 db@h3",
			story: "h1 is down. All 4 applications run; blog and notes moved to h2 and lost at most 7 s of writes; " +
				"web moved to h3." + risk, follows: blog + " " + data},
		"a synchronous volume": {before: "till@h1:", now: "till@h2:7s!",
			story: "h1 is down. The one application runs; till moved to h2." + risk},
		"an idle volume": {before: "idle@h1:", now: "idle@h2:720h",
			story: "h1 is down. The one application runs; idle moved to h2 and lost at most 20 s of writes." + risk},
		"copied since the report": {before: "idle@h1:", now: "idle@h2:9s",
			story: "h1 is down. The one application runs; idle moved to h2 and lost at most 9 s of writes." + risk},
		"only another copy was current": {before: "idle@h1:", now: "idle@h3:3h",
			story: "h1 is down. The one application runs; idle moved to h3 and lost at most the writes after " +
				noon.Add(-3*time.Hour).UTC().Format("2006-01-02 15:04:05 UTC.") + risk},
		"it had moved before": {before: "blog@h2:7s", now: "blog@h2:7s", story: "h1 is down. The one application runs." + risk},
		"the past is unknown": {now: "blog@h2:7s", story: "h1 is down. The one application runs." + risk},
		"a replica is left": {before: "blog@h1 blog@h2", now: "blog@? blog@h2", follows: blog,
			story: "h1 is down. The one application runs." + risk},
		"on its way": {before: "blog@h1 db@h3", now: "blog@h2? db@h3", follows: blog, patience: busyTime,
			story: "h1 is down. 1 of 2 applications runs; blog is not ready." + risk},
		"it was broken before": {before: "blog@h1? db@h3", now: "blog@h2? db@h3",
			story: "h1 is down. 1 of 2 applications runs; blog is not ready." + risk},
		"nowhere to go": {before: "blog@h1: db@h1", now: "blog@h1: db@?", follows: blog + " " + data, patience: settleTime,
			story: "h1 is down. No application is known to run; db is not running; blog is still on a failed machine." + risk},
		"voters to spare": {peers: dead + " h4:voter h5:voter", before: "a@h1 b@h1 c@h1 d@h1 e@h1 f@h1",
			now:   "a@h4 b@h4 c@h4 d@h4 e@h4 f@h2",
			story: "h1 is down. All 6 applications run; a, b, c and 2 more moved to h4; f moved to h2."},
		"unfit, and votes": {peers: alive, fault: fitness.Containers, before: "blog@h1", now: "blog@h2", follows: blog,
			story: "h1 cannot do its work: it is ill. The one application runs; blog moved to h2."},
		"a dying disk": {peers: alive, fault: fitness.Disk,
			story: "h1 cannot do its work: it is ill. Until h1 is repaired, a second failure would stop the site."},
		"unfit, then dead": {fault: fitness.Disk, story: "h1 is down; before that, it is ill." + risk, follows: "peer/h1/away"},
	} {
		peers, was, now := peersOf(cmp.Or(c.peers, dead)), placed(t, c.before), placed(t, c.now)
		if c.fault != "" {
			peers[0].Fault, peers[0].Fitness = fitness.Fault{Ability: c.fault, Cause: "it is ill"}, fitness.Unfit
		}
		last := LastWorking{}.With(peersOf(alive), Snapshot{Pods: was.Pods, Volumes: was.Volumes}).
			With(peers, Snapshot{Pods: now.Pods, Volumes: now.Volumes}).
			WithCopies(map[string]CopyTimes{"h1": {"idle": {"h2": noon.Add(-20 * time.Second)}}})
		found := append(Facts{Status: adminapi.Status{Peers: peers}}.peers(), adminwire.Problem{ID: blog}, adminwire.Problem{ID: data})
		var cause adminwire.Problem
		var follows []string
		for _, p := range Incidents(found, peers, now, last) {
			if p.Story != "" {
				cause = p
			} else if p.Cause != "" {
				follows = append(follows, p.ID)
			}
		}
		if cause.Story != c.story || strings.Join(follows, " ") != c.follows || c.fault == "" && cause.Patience != c.patience {
			t.Errorf("%s: after %s, with %q:\n got %s\nwant %s", name, cause.Patience, follows, cause.Story, c.story)
		}
	}
}

func TestStandstill(t *testing.T) {
	s := adminapi.Status{Peers: peersOf("h1:voter:away h2:voter h3:voter"), Missing: []string{"h1", "h3"}}
	found := Facts{Status: s}.quorum()
	Standstill(found, s, placed(t, "blog@h3 notes@h2 web@h2"), func(pod *corev1.Pod) bool { return pod.UID != "web@h2" })
	const want = "h1 and h3 do not answer, so there is no quorum and nothing can be changed. 1 of 3 applications runs; " +
		"notes is paused until the quorum is back, so as not to run twice; blog is still on a failed machine."
	if found[0].Story != want {
		t.Error(found[0].Story)
	}
}

func TestEnding(t *testing.T) {
	for id, want := range map[string]string{
		"peer/h1/away": "h1 is back after 4 min.", "peer/h1/unfit": "h1 works again after 4 min.",
		adminwire.QuorumID: "The quorum is back after 4 min.", "peer/h2/unfit": "", "peer/h2/away": "", "peer/h1/dns": "",
		"peer/h9/away": "h9 has been removed from the cluster after 4 min.",
	} {
		p := adminwire.Problem{ID: id, Since: noon, Ended: noon.Add(250 * time.Second)}
		if got := Ending(p, peersOf("h1:leader h2:voter:away")).What; got != want {
			t.Errorf("%s: %q, want %q", id, got, want)
		}
	}
}

func TestAnUndoIsNoOutage(t *testing.T) {
	for phase, want := range map[checkpoint.Phase]bool{checkpoint.Taken: true, checkpoint.Restoring: false, checkpoint.Held: false} {
		o := site()
		unready(o, time.Hour)
		o.Checkpoints = append(o.Checkpoints, parse[checkpoint.Checkpoint](
			`{metadata: {namespace: shop}, spec: {workloads: [{kind: Deployment, name: web}]}, status: {phase: %s}}`, phase))
		if p := o.Problems()[0]; p.ID != "deployment/shop/web" || (p.Severity == adminwire.Critical) != want {
			t.Errorf("%s: %+v", phase, p)
		}
	}
}

func TestNoFailoverIsAdvisedWithoutAQuorum(t *testing.T) {
	found := []adminwire.Problem{{Do: "promote", Failover: true}, {Do: "delete the pod", Failover: true}, {Do: "free space to fail over"}}
	if WithoutQuorum(found); found[0].Cause != adminwire.QuorumID || found[1].Do != found[0].Do || found[2].Cause != "" {
		t.Errorf("%+v", found)
	}
}
