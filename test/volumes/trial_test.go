package volumes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/internal/halfdead"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

const (
	// patience is for what must happen, on a machine that runs many labs.
	patience = 2 * time.Minute
	// bound is what a sudden loss may cost: the default of rookery.io/max-lag.
	bound = time.Minute
	// interval is how often volumes are copied.
	interval = 10 * time.Second
	// failoverTime is by when a failover has happened if it is going to: the lease of 13 s, and a pod's start.
	failoverTime = 20 * time.Second
)

// trial is one ledger on a site, with the story of what is done to it.
type trial struct {
	*site
	t      *testing.T
	ledger ledger.Ledger
	began  time.Duration
	client *halfdead.Client // nil unless the lab is fragile

	mu      sync.Mutex
	story   []string
	told    map[string]bool   // violations
	away    map[string]string // the verb by which a peer is
	stopped bool              // the ledger is scaled to 0
	scaled  time.Time         // when it was last scaled
}

// newTrial starts a ledger, and waits until it writes and has copies.
func newTrial(t *testing.T, s *site, namespace string) *trial {
	t.Helper()
	r := &trial{site: s, t: t, began: ledger.Now(), told: map[string]bool{}, away: map[string]string{},
		ledger: ledger.Ledger{Namespace: namespace, Class: s.class(), Dir: t.TempDir(), Serves: s.Fragile}}
	t.Cleanup(func() {
		if t.Failed() || testing.Verbose() {
			t.Logf("the story of %s, on %s:\n%s", namespace, s.layout, strings.Join(r.story, "\n"))
		}
	})
	s.Apply(t, "h1", r.ledger.Manifest())
	var since time.Time
	if s.Fragile {
		r.client = halfdead.StartClient(t.Context(), s.Lab)
		t.Cleanup(r.client.Stop)
		_, err := r.writes(patience, "")
		r.must(err)
		since = time.Now() // the copies need the file that is to rot
	}
	r.settle(since)
	return r
}

func (r *trial) say(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.story = append(r.story, fmt.Sprintf("%6.1f  ", (ledger.Now()-r.began).Seconds())+fmt.Sprintf(format, args...))
}

// violated fails the test, once for each text, and lets it go on.
func (r *trial) violated(format string, args ...any) {
	r.t.Helper()
	if text := fmt.Sprintf(format, args...); r.news(text) {
		r.t.Error(text)
	}
}

// lost is as violated, for what must not be tried again until it goes well.
func (r *trial) lost(format string, args ...any) {
	r.t.Helper()
	if text := fmt.Sprintf(format, args...); r.news(text) {
		labtest.Lost(r.t, "%s: %s", r.ledger.Namespace, text)
	}
}

func (r *trial) news(violation string) bool {
	r.mu.Lock()
	told := r.told[violation]
	r.told[violation] = true
	r.mu.Unlock()
	if !told {
		r.say("VIOLATED: %s", violation)
	}
	return !told
}

// must ends the test on an error, with what the journal and the cluster say.
func (r *trial) must(err error) {
	r.t.Helper()
	if err == nil {
		return
	}
	r.say("FAILED: %v", err)
	out, _ := r.Run(r.t.Context(), r.present()[0], "timeout", "30", "sh", "-c", // what cannot be had says why
		`rookery status; rookery volumes; rookery -n $0 get pods -o wide; rookery -n $0 events | tail -n 25`,
		r.ledger.Namespace)
	r.say("the cluster says:\n%s", out)
	r.t.Fatal(err)
}

// retry asks until there is no error or the time is up, and returns the last answer.
func retry(within, every time.Duration, what func() error) error {
	return poll.Retry(context.Background(), within, every, what)
}

// present are the peers that run and are connected; all if none is.
func (r *trial) present() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.away) == len(peers()) {
		return peers()
	}
	return except(slices.Collect(maps.Keys(r.away))...)
}

func (r *trial) isStopped() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stopped
}

// rookery runs a command line, split at spaces, on a peer.
func (r *trial) rookery(host string, within time.Duration, line string) (string, error) {
	r.say("%s# rookery %s", host, line)
	argv := append([]string{"timeout", fmt.Sprint(within.Seconds()), "rookery"}, strings.Fields(line)...)
	return r.Run(r.t.Context(), host, argv...)
}

// do runs a command line that has to succeed on a peer that is present.
func (r *trial) do(format string, args ...any) string {
	r.t.Helper()
	out, err := r.rookery(r.present()[0], patience, fmt.Sprintf(format, args...))
	r.must(err)
	return out
}

// patch merges a patch into an object, again until there is a quorum that takes it.
func (r *trial) patch(path, patch string) {
	r.t.Helper()
	r.must(retry(patience, time.Second, func() error {
		ctx, cancel := r.briefly()
		defer cancel()
		api := r.On(r.t, r.present()[0]).Discovery().RESTClient()
		return api.Patch(types.MergePatchType).AbsPath(path).Body([]byte(patch)).Do(ctx).Error()
	}))
}

func (r *trial) claimPath(name string) string {
	return "/api/v1/namespaces/" + r.ledger.Namespace + "/persistentvolumeclaims/" + name
}

// briefly is the context of one request, which may meet a peer that has just been lost.
func (r *trial) briefly() (context.Context, context.CancelFunc) {
	return context.WithTimeout(r.t.Context(), 10*time.Second)
}

func (r *trial) journal() *ledger.Journal {
	r.t.Helper()
	j, err := r.ledger.Read()
	r.must(err)
	return j
}

// volumes are the ledger's two.
func (r *trial) volumes() ([]labtest.Volume, error) {
	ctx, cancel := r.briefly()
	defer cancel()
	all, err := r.Volumes(ctx, r.present()[0], r.ledger.Namespace)
	all = slices.DeleteFunc(all, func(v labtest.Volume) bool {
		return !slices.Contains(ledger.Claims(), strings.TrimPrefix(v.Claim, r.ledger.Namespace+"/"))
	})
	if err == nil && len(all) != len(ledger.Claims()) {
		err = fmt.Errorf("the ledger's volumes are %+v", all)
	}
	return all, err
}

func (r *trial) status() (labtest.Status, error) {
	ctx, cancel := r.briefly()
	defer cancel()
	return r.Status(ctx, r.present()[0])
}

// writes waits for an acknowledgement from now on, on another peer than not, and returns its writer.
func (r *trial) writes(within time.Duration, not string) (w *ledger.Writer, err error) {
	since := ledger.Now()
	err = retry(within, 250*time.Millisecond, func() error {
		if w = r.journal().Last(); !w.WroteAfter(since) || w.Peer == not {
			return fmt.Errorf("the pod does not go on; it was last on %q", w.Peer)
		}
		return nil
	})
	return w, err
}

// settle waits until the pod writes, its volumes are with it and have copies newer than since, and status is content.
func (r *trial) settle(since time.Time) {
	r.t.Helper()
	began := ledger.Now()
	_, err := r.writes(patience, "")
	r.must(err)
	r.must(retry(patience, time.Second, func() error { return r.settled(began, since) }))
	r.say("all is well, on %s", r.journal().Last().Peer)
}

func (r *trial) settled(began time.Duration, since time.Time) error {
	all, err := r.volumes()
	if err != nil {
		return err
	}
	w := r.journal().Last()
	if !w.WroteAfter(max(began, ledger.Now()-2*time.Second)) {
		return errors.New("the pod has stopped writing")
	}
	for _, v := range all {
		if v.Peer != w.Peer {
			return fmt.Errorf("the pod writes on %s, and %s is on %s", w.Peer, v.Claim, v.Peer)
		}
		if err := v.Copied(since); err != nil {
			return err
		}
	}
	s, err := r.status()
	if err == nil && (!s.Quorum || len(s.Troubles()) > 0 || s.Pods.Ready < s.Pods.Total) {
		err = fmt.Errorf("status has quorum %t, pods %+v and the problems %q", s.Quorum, s.Pods, s.Troubles())
	}
	if r.client != nil {
		err = errors.Join(err, r.client.Steady(0))
	}
	return errors.Join(err, r.nodesReady())
}

// nodesReady is nil if each peer takes pods. Status gives one that has just started some seconds for that.
func (r *trial) nodesReady() error {
	ctx, cancel := r.briefly()
	defer cancel()
	nodes, err := r.On(r.t, r.present()[0]).CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	ready := func(c v1.NodeCondition) bool { return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue }
	for _, node := range nodes.Items {
		if slices.Contains(r.present(), node.Name) && !slices.ContainsFunc(node.Status.Conditions, ready) {
			return fmt.Errorf("%s is not Ready", node.Name)
		}
	}
	return nil
}

// audit returns all losses so far, and fails the test for what nothing excuses.
func (r *trial) audit() []ledger.Loss {
	r.t.Helper()
	losses, faults, err := r.journal().Audit()
	r.must(err)
	for _, fault := range faults {
		r.lost("%s", fault)
	}
	return losses
}

// clear deletes the ledger's claims and all that is kept of it, after which nothing may be wrong.
func (r *trial) clear() {
	r.t.Helper()
	if r.ledger.Serves { // the next ledger needs its address
		r.do("delete service ledger -n %s", r.ledger.Namespace)
	}
	r.deleteClaims()
	r.must(retry(patience, time.Second, func() error {
		kept, err := r.Kept(r.t.Context(), "h1", r.ledger.Namespace)
		if err != nil {
			return err
		}
		if len(kept) > 0 {
			return errors.Join(fmt.Errorf("%+v is still kept", kept), r.discard(kept))
		}
		s, err := r.status()
		if err == nil && len(s.Problems) > 0 {
			err = fmt.Errorf("with all data discarded, status says %+v", s.Problems)
		}
		return err
	}))
}

func (r *trial) discard(kept []labtest.Kept) (err error) {
	done := map[string]bool{} // an ID may have several volumes
	for _, k := range kept {
		if !done[k.ID] {
			_, failed := r.rookery("h1", patience, "volumes discard "+k.ID+" --yes")
			done[k.ID], err = true, errors.Join(err, failed)
		}
	}
	return err
}
