package release

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

// bound is what the sudden loss of a primary may cost.
const bound = time.Minute

// account is a ledger on a cluster, with what its audits have excused so far.
type account struct {
	ledger.Ledger
	c      *labtest.Cluster
	losses int
	faults []string
}

func openAccount(t *testing.T, c *labtest.Cluster, namespace string) *account {
	t.Helper()
	return openAccountIn(t, c, namespace, "replicated")
}

func openAccountIn(t *testing.T, c *labtest.Cluster, namespace, class string) *account {
	t.Helper()
	a := &account{c: c, Ledger: ledger.Ledger{Namespace: namespace, Class: class, Dir: t.TempDir()}}
	c.Apply(t, "h1", a.Manifest())
	a.writes(t, "")
	a.copied(t)
	return a
}

func (a *account) journal(t *testing.T) *ledger.Journal {
	t.Helper()
	j, err := a.Read()
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// writes waits for an acknowledgement from now on, on another peer than not, and returns its writer.
func (a *account) writes(t *testing.T, not string) (w *ledger.Writer) {
	t.Helper()
	since := ledger.Now()
	labtest.Eventually(t, patience, func() error {
		if w = a.journal(t).Last(); !w.WroteAfter(since) || w.Peer == not {
			return fmt.Errorf("the pod of %s does not go on; it was last on %q", a.Namespace, w.Peer)
		}
		return nil
	})
	return w
}

// copied waits until both volumes have copies of all that was written until now, and returns their peer.
func (a *account) copied(t *testing.T) (primary string) {
	t.Helper()
	since := time.Now()
	labtest.Eventually(t, patience, func() error {
		all, err := a.c.Volumes(t.Context(), "h1", a.Namespace)
		found := 0
		for _, v := range all {
			if slices.Contains(ledger.Claims(), strings.TrimPrefix(v.Claim, a.Namespace+"/")) {
				primary, found, err = v.Peer, found+1, errors.Join(err, v.Copied(since))
			}
		}
		if err == nil && found != len(ledger.Claims()) {
			err = fmt.Errorf("the volumes of %s are %+v", a.Namespace, all)
		}
		return err
	})
	return primary
}

// becomesSynchronous restarts the pod, after which both volumes have to be synchronous.
func (a *account) becomesSynchronous(t *testing.T) {
	t.Helper()
	a.c.Sh(t, "h1", "rookery -n "+a.Namespace+" delete pod ledger-0")
	a.whole(t, "a restart of its pod")
	labtest.Eventually(t, patience, func() error {
		all, err := a.c.Volumes(t.Context(), "h1", a.Namespace)
		if slices.ContainsFunc(all, func(v labtest.Volume) bool { return v.Synchronous == "" }) {
			return fmt.Errorf("not all volumes are synchronous: %+v", all)
		}
		return err
	})
}

// audit returns the losses and the faults that are new.
func (a *account) audit(t *testing.T) (losses []ledger.Loss, faults []string) {
	t.Helper()
	losses, faults, err := a.journal(t).Audit()
	if err != nil {
		t.Fatal(err)
	}
	faults = slices.DeleteFunc(faults, func(f string) bool { return slices.Contains(a.faults, f) })
	losses, a.losses, a.faults = losses[a.losses:], len(losses), append(a.faults, faults...)
	return losses, faults
}

// whole wants the pod to write, and nothing to have been lost since the last audit.
func (a *account) whole(t *testing.T, after string) {
	t.Helper()
	a.writes(t, "")
	losses, faults := a.audit(t)
	if len(losses)+len(faults) > 0 {
		labtest.Lost(t, "%s, after %s: %v %q", a.Namespace, after, losses, faults)
	}
}

// move takes the pod and its volumes to a peer, by the command of that peer's program.
func (a *account) move(t *testing.T, to string) {
	t.Helper()
	from := a.writes(t, "").Peer
	if from == to {
		return
	}
	// The earlier program moves one claim at a time, and its scheduler may put the pod beside the other one.
	others := " --selector kubernetes.io/hostname!=" + to
	a.c.Sh(t, to, "rookery cordon"+others)
	defer a.c.Sh(t, to, "rookery uncordon"+others)
	for _, claim := range ledger.Claims() {
		a.c.Sh(t, to, fmt.Sprintf("rookery volumes move %s %s -n %s --timeout 2m", claim, to, a.Namespace))
	}
	if now := a.writes(t, from).Peer; now != to {
		t.Errorf("after a move from %s to %s the pod is on %s", from, to, now)
	}
	a.whole(t, "the move from "+from+" to "+to)
}

// failOver crashes the primary, starts it again when the pod is elsewhere, and returns what that has cost.
func (a *account) failOver(t *testing.T) (lost ledger.Loss) {
	t.Helper()
	primary := a.copied(t)
	time.Sleep(3 * time.Second) // there is something to lose
	if err := a.c.Crash(t.Context(), primary); err != nil {
		t.Fatal(err)
	}
	w := a.writes(t, primary)
	losses, faults := a.audit(t)
	for _, fault := range faults {
		// The earlier program copies each volume at a moment of its own.
		if !strings.HasPrefix(fault, "writer "+w.ID) || !strings.Contains(fault, "two moments") {
			labtest.Lost(t, "%s", fault)
		}
	}
	for _, lost = range losses {
		t.Log(lost)
		if lost.Span() > bound {
			labtest.Lost(t, "more than the bound: %s", lost)
		}
	}
	boot(t, a.c, primary)
	a.copied(t)
	return lost
}

func (a *account) stop(t *testing.T) {
	t.Helper()
	a.c.Sh(t, "h1", "rookery -n "+a.Namespace+" scale statefulset/ledger --replicas 0")
	a.c.Sh(t, "h1", "rookery -n "+a.Namespace+" wait --for=delete pod/ledger-0 --timeout=120s")
}

// snapshot is one of the claim "data", with a record that it must have.
type snapshot struct{ name, has string }

func (a *account) snapshot(t *testing.T, name string) snapshot {
	t.Helper()
	acked := a.journal(t).Last().Acked
	a.c.Apply(t, "h1", fmt.Sprintf(`
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata: {name: %s, namespace: %s}
spec: {source: {persistentVolumeClaimName: data}}`, name, a.Namespace))
	a.c.Must(t, "h1", "rookery", "-n", a.Namespace, "wait", "--for=jsonpath={.status.readyToUse}=true", "--timeout=120s",
		"volumesnapshot/"+name)
	return snapshot{name: name, has: acked[len(acked)-1].Line}
}

// opens wants a new claim to begin with a snapshot.
func (a *account) opens(t *testing.T, s snapshot, claim string) {
	t.Helper()
	a.c.Apply(t, "h1", fmt.Sprintf(`
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %s, namespace: %s}
spec:
  storageClassName: replicated
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: %d}}
  dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: %s}`,
		claim, a.Namespace, ledger.Size, s.name))
	a.has(t, claim, s.has)
}

// has wants the file "data" of a claim to have all records up to one.
func (a *account) has(t *testing.T, claim, record string) {
	t.Helper()
	defer labtest.NoRetry(t)
	lines := a.c.OnClaim(t, "h1", a.Namespace, claim, "cat data")
	if i := slices.Index(lines, record); !strings.HasPrefix(record, fmt.Sprint(i+1, " ")) {
		labtest.Lost(t, "claim %s lacks record %q or earlier ones: it has %q", claim, record, lines)
	}
}
