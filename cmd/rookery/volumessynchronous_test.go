package main

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/promote"
)

// volumeThatIs reads words: a synchrony that is in force, its copy, and what else is so.
func volumeThatIs(words string) inventory.Volume {
	v := inventory.Volume{Name: "pv", Claim: "shop/data", Kind: volume.KindReplicated, Peer: "h1"}
	for word := range strings.FieldsSeq(words) {
		switch word {
		case "true", "strict":
			v.Synchronous = word
		case "copy", "mirror":
			v.Copies = []inventory.Copy{{Peer: "h2", At: new(time.Now()), Synchronous: word == "mirror"}}
		case "local":
			v.Kind = word
		case "grouped":
			v.SynchronousWith, v.Group = "shop/log", []string{"shop/log"}
		case "direct", "unable":
			v.NeedsDirect = word == "unable"
			v.Direct = &inventory.Obstacle{What: "would wait", Do: "restart it"}
		case "pinned":
			v.Unfenced = true
		case "stuck":
			v.Uncopyable = &inventory.Obstacle{What: "is too large"}
		}
	}
	return v
}

func TestSwitchSynchrony(t *testing.T) {
	for name, c := range map[string]struct {
		wanted           lifecycle.Synchrony
		states           string // of the volume, one after the other
		annotation, says string
	}{
		"on":                {"true", "copy, copy, true copy, true mirror", "true", "are restarted.\nshop/data is synchronous: a failover to h2 loses nothing"},
		"a folder is open":  {"true", "copy, held, held, held, true mirror", "true", "restarted.\n! vim has it\n  \nshop/data is synchronous"},
		"on, alone":         {"true", ", true", "true", "no copy is in sync: only h1 has its latest writes"},
		"strict":            {"strict", "true mirror, true mirror, strict mirror", "strict", "is strictly synchronous: a failover"},
		"relaxed":           {"true", "strict copy, strict copy, true copy stuck", "true", "is synchronous, but no copy is in sync: only h1"},
		"strict, alone":     {"strict", "", "", "has no peer for a copy"},
		"off":               {"", "true mirror, true mirror, copy", "false", "is asynchronous"},
		"off, in vain":      {"", "true mirror grouped", "false", "is synchronous, as shop/log is"},
		"off for all":       {"", "true mirror grouped, true mirror grouped, copy", "false", "is asynchronous"},
		"off, while in use": {"", "copy direct, copy direct, copy", "false", "is asynchronous"},
		"in vain, in use":   {"", "copy direct grouped", "false", "shop/data would wait. What to do: restart it."},
		"a strict group":    {"true", "strict mirror grouped", "true", "is strictly synchronous, as shop/log is"},
		"not in force":      {"true", "copy", "true", "is still asynchronous. The request stands"},
		"no copy":           {"true", "copy, true copy stuck, true mirror", "true", "no copy is in sync yet. The request stands"},
		"no FUSE":           {"true", "copy unable", "", "its pods would not start again"},
		"local":             {"true", "local", "", "claim shop/data is not replicated"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				claim := &v1.PersistentVolumeClaim{}
				claim.Namespace, claim.Name, claim.Spec.VolumeName = "shop", "data", "pv"
				var out strings.Builder
				states := strings.Split(c.states, ",")
				log := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "log"}}
				s := synchronySwitch{api: fake.NewSimpleClientset(claim, log), namespace: "shop", claim: "data", out: &out}
				s.group = name == "off for all"
				s.list = func(context.Context, string) ([]inventory.Volume, error) {
					defer func() { states = states[min(1, len(states)-1):] }()
					return []inventory.Volume{volumeThatIs(states[0])}, nil
				}
				s.status = func(context.Context) (adminapi.Status, error) {
					return adminapi.Status{Problems: []adminwire.Problem{
						{ID: "peer/h1/folder/" + map[bool]string{true: "shop", false: "shopping"}[states[0] == " held"] + "/log/bind", What: "vim has it"},
					}}, nil
				}
				v, err := s.find(t.Context())
				if err == nil {
					v, err = s.set(t.Context(), v, c.wanted, time.Minute)
				}
				said := fmt.Sprint(err)
				if err == nil {
					said = out.String() + describeSynchrony(v)
				}
				log, _ = s.api.CoreV1().PersistentVolumeClaims("shop").Get(t.Context(), "log", metav1.GetOptions{})
				if _, changed := log.Annotations[volume.SynchronousAnnotation]; changed != s.group {
					t.Errorf("the other claim has the annotations %v", log.Annotations)
				}
				claim, _ = s.api.CoreV1().PersistentVolumeClaims("shop").Get(t.Context(), "data", metav1.GetOptions{})
				if has := claim.Annotations[volume.SynchronousAnnotation]; has != c.annotation || !strings.Contains(said, c.says) {
					t.Errorf("the annotation is %q, want %q. It said %q, want %q", has, c.annotation, said, c.says)
				}
			})
		})
	}
}

// The default can leave a volume without a failover, so the command shows the state that follows.
func TestResetSynchrony(t *testing.T) {
	for states, want := range map[string]string{
		"copy, copy, copy direct": "shop/data would wait. What to do: restart it.",
		"true mirror":             "shop/data is synchronous: a failover to h2 loses nothing that was synced.",
		"true mirror pinned":      "shop/data is synchronous: a failover to h2 loses nothing that was synced. A copy takes over only by `rookery volumes promote`.",
	} {
		synctest.Test(t, func(t *testing.T) {
			claim := &v1.PersistentVolumeClaim{Spec: v1.PersistentVolumeClaimSpec{VolumeName: "pv"}, ObjectMeta: metav1.ObjectMeta{
				Namespace: "shop", Name: "data", Annotations: map[string]string{volume.SynchronousAnnotation: "false"},
			}}
			left := strings.Split(states, ",")
			s := synchronySwitch{api: fake.NewSimpleClientset(claim), namespace: "shop", claim: "data", out: new(strings.Builder)}
			s.list = func(context.Context, string) ([]inventory.Volume, error) {
				left = left[min(1, len(left)-1):]
				return []inventory.Volume{volumeThatIs(left[0])}, nil
			}
			v, err := s.reset(t.Context(), volumeThatIs(left[0]))
			claim, _ = s.api.CoreV1().PersistentVolumeClaims("shop").Get(t.Context(), "data", metav1.GetOptions{})
			if said := describeSynchrony(v); err != nil || len(claim.Annotations) > 0 || said != want {
				t.Errorf("%s: it says %q (%v), and the annotations are %v", states, said, err, claim.Annotations)
			}
		})
	}
}

func TestPrintSynchronousVolumes(t *testing.T) {
	var out strings.Builder
	err := printVolumes(&out, []inventory.Volume{volumeThatIs("true mirror"), volumeThatIs("strict")}, nil, time.Now())
	want := `CLAIM       VOLUME   KIND                   SIZE        PEER   COPIES
shop/data   pv       synchronous            unlimited   h1     h2: in sync
shop/data   pv       strictly synchronous   unlimited   h1     -

A failover to a copy that is in sync loses nothing that was synced.
`
	if err != nil || out.String() != want {
		t.Errorf("have\n%swant\n%s%v", out.String(), want, err)
	}
}

func TestDescribePromotionOfASynchronousVolume(t *testing.T) {
	for _, c := range []struct {
		state   string
		lenient bool
		ends    string
	}{
		{"mirror", false, "to h2, with every write that was synced.\n"},
		{"mirror", true, "its writes since then are missing.\n"},
		{"copy", false, "ago).\nLater writes may be missing.\n"},
	} {
		var out strings.Builder
		costs := inventory.Promotion{Peer: "h1", Lenient: c.lenient, Volumes: []inventory.PromotedVolume{{Claim: "shop/data"}}}
		describePromotion(&out, promote.Plan{Promotion: costs, Chosen: volumeThatIs(c.state).Copies}, time.Now())
		if !strings.HasSuffix(out.String(), c.ends) {
			t.Errorf("%+v: %s", c, out.String())
		}
	}
}

func TestAPromotionNamesFoldersThatStillTakeWrites(t *testing.T) {
	var out strings.Builder
	costs := inventory.Promotion{Peer: "h1", Unpaused: []string{"/srv/notes"}, Volumes: []inventory.PromotedVolume{{Claim: "shop/data"}}}
	describePromotion(&out, promote.Plan{Promotion: costs, Chosen: volumeThatIs("copy").Copies}, time.Now())
	if !strings.Contains(out.String(), "If h1 is still on, its programs can go on writing to /srv/notes") {
		t.Error(out.String())
	}
}
