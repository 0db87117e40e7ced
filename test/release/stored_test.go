package release

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

// TestStoredSitesOpen starts today's program on the data of each release's stopped site.
func TestStoredSitesOpen(t *testing.T) {
	labtest.Soak(t)
	for _, commit := range []string{second, third, last} {
		t.Run(commit, func(t *testing.T) {
			c := earlierCluster(t, build(t, commit), "evict-after: 1m")
			settle(t, c)
			before := inventory(t, c.On(t, "h1"))
			replaceAll(t, c)
			siteIsWhole(t, c, before)
		})
	}
}

// TestTheFirstReleaseOpens does so for the first release. Then the data directory that a peer had before opens on a new
// machine, whose cluster is lost.
func TestTheFirstReleaseOpens(t *testing.T) {
	labtest.Soak(t)
	old, saved := build(t, first), filepath.Join(t.TempDir(), "rookery")
	var peer string
	var before map[string]object
	if !t.Run("in place", func(t *testing.T) {
		c := blank(t, "release")
		for _, h := range c.Peers() {
			if err := c.Install(h.Name, old); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.Form(t.Context(), []string{"--evict-after", "1m"}, func(s string) { t.Log("lab:", s) }, true); err != nil {
			t.Fatal(err)
		}
		settle(t, c)
		before = inventory(t, c.On(t, "h1"))
		peer = strings.TrimSpace(c.Sh(t, "h1", "rookery -n site get pod diary-0 -o jsonpath={.spec.nodeName}"))
		stop(t, c, peer)
		c.Must(t, lab.Client, "cp", "-a", filepath.Join(c.HostDir(peer), "rookery"), saved)
		boot(t, c, peer)
		replaceAll(t, c)
		siteIsWhole(t, c, before)
	}) {
		return
	}
	t.Run("on a new machine", func(t *testing.T) {
		c := blank(t, "alone")
		c.Must(t, lab.Client, "cp", "-a", saved, filepath.Join(c.HostDir(peer), "rookery"))
		t.Log(c.Sh(t, peer, "rookery recover --yes"))
		if err := c.Start(t.Context(), peer); err != nil {
			t.Fatal(err)
		}
		labtest.Shows(t, c.Lab, patience, peer, "rookery get --raw /readyz", "ok")
		whole(t, before, inventory(t, c.On(t, peer)))
		for _, image := range []string{"hello.tar", "busybox.tar"} {
			c.Sh(t, peer, "rookery image load "+c.Bin+"/"+image)
		}
		for _, h := range c.Peers() {
			if h.Name != peer {
				labtest.Shows(t, c.Lab, patience, peer, "rookery peers remove "+h.Name)
			}
		}
		ready(t, c, peer)
		diary(t, c, peer)
		labtest.Shows(t, c.Lab, patience, peer, "rookery status", "Nothing is wrong.")
	})
}

const localClaim = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: local, namespace: idle}
spec: {storageClassName: local, accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
`

// TestStoredVolumesOpen has today's program open the volumes, copies, snapshot and kept changes that an earlier one has
// made. The first of these releases has no epochs.
func TestStoredVolumesOpen(t *testing.T) {
	labtest.Soak(t)
	for _, commit := range []string{beforeEpochs, last} {
		t.Run(commit, func(t *testing.T) { volumesOpen(t, earlierCluster(t, build(t, commit))) })
	}
}

func volumesOpen(t *testing.T, c *labtest.Cluster) {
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

	replaceAll(t, c)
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

// replaceAll stops every peer, and then starts today's program on all of them.
func replaceAll(t *testing.T, c *labtest.Cluster) {
	t.Helper()
	for _, h := range c.Peers() {
		stop(t, c, h.Name)
	}
	for _, h := range c.Peers() {
		if err := c.Install(h.Name, ""); err != nil {
			t.Fatal(err)
		}
		labtest.Eventually(t, 10*time.Second, func() error { return c.Start(t.Context(), h.Name) }) // the old one may linger
	}
	for _, h := range c.Peers() {
		labtest.Shows(t, c.Lab, patience, h.Name, "rookery get --raw /readyz", "ok")
	}
	c.AllReady(t, patience)
}

// siteIsWhole wants every peer to have the objects from before, and the site to run them and a new pod.
func siteIsWhole(t *testing.T, c *labtest.Cluster, before map[string]object) {
	t.Helper()
	ready(t, c, "h1")
	c.Agree(t)
	for _, h := range c.Peers() {
		whole(t, before, inventory(t, c.On(t, h.Name)))
		labtest.Shows(t, c.Lab, patience, h.Name, "rookery status", "Nothing is wrong.")
	}
	diary(t, c, "h1")
	c.Sh(t, "h1", "rookery apply -f testdata/late.yaml")
	c.Sh(t, "h1", "rookery -n site wait --for=condition=Ready pod/late --timeout=120s")
}
