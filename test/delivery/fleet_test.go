package delivery

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/gitserver"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// otherSite is a cluster of one peer with its own way to the Git server's repositories.
func otherSite(t *testing.T, name string) (site, *gitserver.Server) {
	l := labtest.Start(t, name, lab.Options{Peers: 1, VolumeDisks: true})
	server, err := git.Mirror(t.Context(), l)
	if err != nil {
		t.Fatal(err)
	}
	return site{&labtest.Cluster{Lab: l}, t, "fleet", "h1"}, server
}

// Three sites follow two branches. One is offline for a while, one has its leader killed at each step, and one gets a
// commit that crash-loops.
func TestThreeSites(t *testing.T) {
	labtest.Soak(t)
	cluster.AllReady(t, labtest.Patience)
	r := newRepository(t, "fleet", map[string]string{"notes.yaml": notes("1", "true"), "claim.yaml": notesClaim})
	r.push("canary", map[string]string{"README.md": "the first ring"})
	killed := newSite(t, "fleet")
	offline, uplink := otherSite(t, "offline")
	canary, canarysServer := otherSite(t, "canary")
	flags := []string{"--interval", "2s", "--min-ready", "12s"}
	killed.add(git, r.HTTPS, "main", flags...)
	offline.add(uplink, uplink.URL("fleet"), "main", flags...)
	canary.add(canarysServer, canarysServer.URL("fleet"), "canary", flags...)
	for _, s := range []site{killed, offline, canary} {
		s.write("milk")
	}

	uplink.Offline.Store(true)
	offline.says("rookery sync list", "Failing", "cannot fetch")
	offline.Must(t, "h1", "rookery", "-n", "fleet", "delete", "deployment", "notes")
	offline.serves("1 Bonn milk") // from the revision in the cluster

	bad := r.push("canary", map[string]string{"notes.yaml": notes("bad", ruin)})
	var second, third string
	killed.killLeaderAtEachStep(func() { second = r.push("main", map[string]string{"notes.yaml": notes("2", "true")}) }, "UpToDate")
	killed.serves("2 Bonn milk")
	killed.says("rookery sync list", "UpToDate", second[:7])
	canary.says("rookery status", bad[:7], "is back as it was")
	canary.serves("1 Bonn milk")
	offline.serves("1 Bonn milk")

	uplink.Offline.Store(false)
	offline.serves("2 Bonn milk")
	offline.says("rookery sync list", "UpToDate", second[:7])

	// An undo, too, survives its leader.
	killed.write("bread")
	killed.killLeaderAtEachStep(func() { third = r.push("main", map[string]string{"notes.yaml": notes("3", ruin)}) }, "Undone")
	killed.says("rookery sync show fleet", third[:7])
	if show := killed.sync("show"); !strings.Contains(show, "is back as it was") {
		contains(t, show, "--with-data") // a new leader cannot always know that the version was never ready
		killed.sync("undo", "--with-data", "--yes")
	}
	killed.serves("2 Bonn milk bread")
	offline.says("rookery sync show fleet", "Undone: main@"+third[:7])
	offline.serves("2 Bonn milk")
	killed.sync("remove", "--yes")
}

// killLeaderAtEachStep kills the leader's daemon when the origin is asked after a push, and then whenever the source
// has reached another step, until it is in a state.
func (s site) killLeaderAtEachStep(push func(), until string) {
	t, ctx := s.t, s.t.Context()
	kill := func(leader string) {
		if err := s.Kill(ctx, leader); err != nil {
			t.Fatal(err)
		}
		if err := s.Start(ctx, leader); err != nil {
			t.Fatal(err)
		}
		s.AllReady(t, labtest.Patience)
	}
	leader := s.Leader(t)
	push()
	for asked := git.Requests.Load(); git.Requests.Load() < asked+2; {
		time.Sleep(5 * time.Millisecond)
	}
	kill(leader)
	var steps []string
	for deadline := time.Now().Add(10 * time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if len(steps) == 0 || leader == "" {
			leader = s.Leader(t)
		}
		source, err := getSource(t, s.name, s.name)
		if err != nil {
			continue // an election
		}
		status, step := source.Status, ""
		switch {
		case status.Update != nil:
			step = string(status.Update.Phase)
		case status.Next != nil:
			step = fmt.Sprint("Next, pulled ", status.Next.Pulled)
		case len(steps) > 0 && status.Conditions[0].Reason == until:
			t.Log("the leader was killed at the fetch, and at:", strings.Join(steps, "; "))
			return
		}
		if step != "" && !slices.Contains(steps, step) {
			steps = append(steps, step)
			kill(leader)
			leader = ""
		}
	}
	t.Fatalf("the source is not %s after %v", until, steps)
}
