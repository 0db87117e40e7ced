package wholesite

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/volume"
)

// restored is a site that was restored on h4 at 12:00, as it is at 12:01. It has a volume and an image.
func restored() (*Plan, observed) {
	b := &backup.Backup{Info: backup.Info{
		Volumes: []backup.Volume{{Name: "pv", Claim: "shop/data"}},
		Images:  &backup.Images{Saved: true, List: []backup.Image{{Names: []string{"localhost/web:1"}}}},
	}}
	began := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	return &Plan{Contents: &restore.Contents{Backup: b}}, observed{
		self: "h4", began: began, now: began.Add(time.Minute), images: []string{"localhost/web:1"},
		volumes: []v1.PersistentVolume{{ObjectMeta: metav1.ObjectMeta{Name: "pv"}}},
	}
}

// add gives the site a StatefulSet with pods, each the fields of one in YAML.
func (s *observed) add(t *testing.T, name string, pods ...string) {
	set := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, UID: types.UID(name)}}
	s.workloads = append(s.workloads, health.WorkloadOf(set))
	for _, fields := range pods {
		pod := &v1.Pod{}
		if err := yaml.UnmarshalStrict([]byte("{"+fields+"}"), pod); err != nil {
			t.Fatal(err)
		}
		pod.Namespace, pod.OwnerReferences = "shop", []metav1.OwnerReference{{UID: set.UID, Controller: new(true)}}
		s.pods = append(s.pods, pod)
	}
}

func readySince(clock string) string {
	return `status: {conditions: [{type: Ready, status: "True"}], ` +
		`containerStatuses: [{name: c, state: {running: {startedAt: "2026-01-01T` + clock + `Z"}}}]}`
}

func waitsWith(reason, message string) string {
	return fmt.Sprintf("status: {containerStatuses: [{name: c, state: {waiting: {reason: %s, message: %s}}}]}", reason, message)
}

func TestOutcomeOfAWorkload(t *testing.T) {
	const unplaced = `status: {conditions: [{type: PodScheduled, status: "False", reason: Unschedulable}]}`
	const crashed = `status: {containerStatuses: [{name: c, restartCount: 3, state: {waiting: {reason: CrashLoopBackOff}}, ` +
		`lastState: {terminated: {exitCode: 1, finishedAt: "2026-01-01T12:00:50Z"}}}]}`
	held, follows := waitsWith("HeldBack", "no share"), waitsWith("ContainerCreating", "waits for db")
	for name, c := range map[string]struct {
		pods, other []string
		want        state
	}{
		"ready":                      {pods: []string{readySince("12:00:30")}, want: ready},
		"one replica of two":         {pods: []string{unplaced, readySince("12:00:30")}, want: ready},
		"it may still crash":         {pods: []string{readySince("12:00:55")}, want: starting},
		"its probe has passed":       {pods: []string{"spec: {containers: [{name: c, readinessProbe: {}}]}, " + readySince("12:00:55")}, want: ready},
		"ready in the backup":        {pods: []string{"spec: {nodeName: h4}, " + readySince("03:00:00")}, want: starting},
		"ready on a real machine":    {pods: []string{"spec: {nodeName: h1}, " + readySince("12:00:30")}, want: starting},
		"pinned to another machine":  {pods: []string{unplaced}, want: obstructed},
		"without its image":          {pods: []string{waitsWith("ImagePullBackOff", "x")}, want: obstructed},
		"crashing":                   {pods: []string{crashed}, want: failed},
		"without its files":          {pods: []string{"spec: {volumes: [{persistentVolumeClaim: {claimName: lost}}]}"}, want: failed},
		"on a share":                 {pods: []string{held}, want: heldBack},
		"behind one on a share":      {pods: []string{follows}, other: []string{held}, want: heldBack},
		"behind one that is crashed": {pods: []string{follows}, other: []string{crashed}, want: dependent},
	} {
		_, s := restored()
		s.unfilled = []string{"shop/lost"}
		if s.add(t, "web", c.pods...); c.other != nil {
			s.add(t, "db", c.other...)
		}
		if got := s.outcomes(nil)[0]; got.state != c.want || (got.why == "") != (c.want == ready) {
			t.Errorf("%s: %+v, want state %d", name, got, c.want)
		}
	}
}

func TestVerdict(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*Plan, *observed)
		says    string
		missing int
		waits   bool
	}{
		"all is back": {change: func(*Plan, *observed) {}, says: "1 of 1 have their files Images 1 of 1 are loaded Workloads 1 of 1"},
		"a share": {says: "Held back statefulset shop/films: container c cannot start: no share", change: func(p *Plan, s *observed) {
			p.OnShares = []string{"shop/films"}
			s.add(t, "films", waitsWith("HeldBack", "no share"))
		}},
		"no room": {missing: 1, says: "claim shop/data: its volume was not filled", change: func(_ *Plan, s *observed) {
			s.volumes[0].Annotations = map[string]string{volume.AwaitsAnnotation: volume.AwaitsFiles}
		}},
		"damage":        {missing: 1, says: "not in the backup: cut", change: func(p *Plan, _ *observed) { p.Volumes[0].Lacks = "cut" }},
		"unsaved files": {missing: 1, says: "1 of 2 have", change: func(p *Plan, _ *observed) { p.Unsaved = []string{"shop/x"} }},
		"no image":      {missing: 1, says: "localhost/web:1: it was not loaded", change: func(_ *Plan, s *observed) { s.images = nil }},
		"no keys":       {missing: 1, says: "the Secrets shop/pw", change: func(p *Plan, _ *observed) { p.Locked = []string{"shop/pw"} }},
		"a bare pod": {missing: 1, says: "pod shop/bare: it has no controller", change: func(p *Plan, _ *observed) {
			p.noteBarePod(&v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "bare"}, Status: v1.PodStatus{Phase: v1.PodRunning}})
		}},
		"a slow start": {missing: 1, waits: true, says: "1 of 2 are ready", change: func(_ *Plan, s *observed) { s.add(t, "db") }},
	} {
		p, s := restored()
		s.add(t, "web", readySince("12:00:30"))
		c.change(p, &s)
		var out strings.Builder
		v := p.verdict(s)
		if v.Describe(&out); len(v.Missing) != c.missing || v.starting != c.waits || v.stuck == c.waits ||
			!strings.Contains(strings.Join(strings.Fields(out.String()), " "), c.says) {
			t.Errorf("%s: %+v\n%s", name, v, &out)
		}
	}
}
