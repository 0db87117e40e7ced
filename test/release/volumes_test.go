package release

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

const localClaim = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: local, namespace: idle}
spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
`

// TestVolumesFromBeforeEpochs updates a cluster with volumes one peer after the other. The ledger "busy" writes all the
// time, and is moved, failed over and snapshotted while versions are mixed. The ledger "idle" has no pod meanwhile, so
// that its volumes, copies, snapshot and kept changes are at the end what the earlier program has made.
func TestVolumesFromBeforeEpochs(t *testing.T) {
	labtest.Soak(t)
	c := earlierCluster(t, build(t, beforeEpochs))
	idle := openAccount(t, c, "idle")
	diverged := idle.failOver(t)
	if len(diverged.Records) == 0 {
		t.Fatal("the crash has lost nothing, so nothing is kept")
	}
	labtest.Shows(t, c.Lab, patience, "h1", "rookery -n idle get events", "ChangesKept")
	idle.stop(t)
	idle.copied(t)
	early := idle.snapshot(t, "early")
	c.Apply(t, "h1", localClaim)
	c.OnClaim(t, "h1", "idle", "local", "echo monday >day && sync day")
	busy := openAccount(t, c, "busy")

	// One follower, then the leader: so either program may lead peers of the other.
	rest := followers(t, c)
	order := []string{rest[0], c.Leader(t), rest[1]}
	var snapshots []snapshot
	for i, peer := range order {
		busy.move(t, peer)
		stop(t, c, peer)
		if err := c.Install(peer, ""); err != nil {
			t.Fatal(err)
		}
		boot(t, c, peer)
		t.Logf("%v have today's program, and %s leads", order[:i+1], c.Leader(t))
		busy.whole(t, "the update of "+peer)
		busy.copied(t)
		if i < len(order)-1 {
			snapshots = append(snapshots, whileMixed(t, busy, peer, order[len(order)-1], i == 0))
		}
	}

	busy.stop(t)
	c.Sh(t, "h1", "rookery -n busy scale statefulset/ledger --replicas 1")
	busy.whole(t, "the update")
	for _, s := range snapshots {
		busy.opens(t, s, s.name+"-again")
	}
	busy.stop(t)
	idle.opens(t, early, "from-early")
	if day := c.OnClaim(t, "h1", "idle", "local", "cat day"); !slices.Equal(day, []string{"monday"}) {
		labtest.Lost(t, "the local volume has %q", day)
	}
	copiesOpen(t, idle)
	keptOpens(t, idle, diverged)
	labtest.Eventually(t, patience, func() error {
		s, err := c.Status(t.Context(), "h1")
		if err == nil && len(s.Troubles()) > 0 {
			err = fmt.Errorf("status says %q", s.Troubles())
		}
		return err
	})
}

// whileMixed moves a ledger between peers of both programs, crashes one of them under it, and takes a snapshot.
func whileMixed(t *testing.T, a *account, updated, earlier string, crashEarlier bool) snapshot {
	t.Helper()
	a.move(t, earlier)
	a.opens(t, a.snapshot(t, "on-"+earlier+"-beside-"+updated), "from-"+earlier+"-beside-"+updated)
	a.move(t, updated)
	s := a.snapshot(t, "on-"+updated)
	a.opens(t, s, "from-"+updated)
	if crashEarlier {
		a.move(t, earlier)
	}
	a.failOver(t)
	return s
}

// copiesOpen starts a ledger that has had no pod since before the update, without its primary.
func copiesOpen(t *testing.T, a *account) {
	t.Helper()
	primary := a.copied(t)
	if err := a.c.Crash(t.Context(), primary); err != nil {
		t.Fatal(err)
	}
	other := map[bool]string{true: "h2", false: "h1"}[primary == "h1"]
	labtest.Shows(t, a.c.Lab, patience, other, "rookery get node "+primary, "NotReady")
	a.c.Sh(t, other, "rookery -n "+a.Namespace+" scale statefulset/ledger --replicas 1")
	a.whole(t, "the crash of its idle primary")
	boot(t, a.c, primary)
}

// keptOpens makes a claim of what the earlier program has kept.
func keptOpens(t *testing.T, a *account, diverged ledger.Loss) {
	t.Helper()
	defer labtest.NoRetry(t)
	var id string
	labtest.Eventually(t, time.Minute, func() error {
		all, err := a.c.Kept(t.Context(), "h1", a.Namespace)
		for _, k := range all {
			if k.Claim == a.Namespace+"/data" && k.Reason == "diverged" && slices.Contains(k.Peers, diverged.Before.Peer) {
				id = k.ID
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("the changes on %s are not listed as kept: %+v", diverged.Before.Peer, all))
	})
	a.c.Sh(t, "h1", "rookery volumes restore "+id+" --claim data --as from-kept")
	a.has(t, "from-kept", diverged.Last().Line)
}

// earlierCluster is one of three peers with that program, and these lines in their configuration.
func earlierCluster(t *testing.T, program string, settings ...string) *labtest.Cluster {
	t.Helper()
	options := lab.Options{Peers: 3, Blank: true, VolumeDisks: true, Env: []string{earlierThresholds}}
	c := &labtest.Cluster{Lab: labtest.Start(t, "earlier", options)}
	labtest.NeedsControllers(t, c.Lab, "memory", "cpu") // earlier versions start no pod without
	for _, h := range c.Peers() {
		// The lab gives these settings to today's program only, since the first release refuses them.
		dir := c.HostDir(h.Name)
		config, err := os.ReadFile(filepath.Join(dir, "rookery.yaml"))
		if err == nil {
			config = fmt.Appendf(config, "pod-logs-dir: %[1]s/logs/pods\ntpm: %[1]s/tpm\n%s\n", dir, strings.Join(settings, "\n"))
			err = errors.Join(os.WriteFile(filepath.Join(dir, "rookery.yaml"), config, 0o600), c.Install(h.Name, program))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Form(t.Context(), nil, func(s string) { t.Log("lab:", s) }, true); err != nil {
		t.Fatal(err)
	}
	return c
}

// boot starts a peer with the program that it has, and waits until all are Ready.
func boot(t *testing.T, c *labtest.Cluster, name string) {
	t.Helper()
	labtest.Eventually(t, 10*time.Second, func() error { return c.Start(t.Context(), name) }) // the one before may linger
	labtest.Shows(t, c.Lab, patience, name, "rookery get --raw /readyz", "ok")
	c.AllReady(t, patience)
}
