package main

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/check"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/cmd/internal/daemon"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// foundCluster gives the data directory of c the identity of a new cluster.
func foundCluster(t *testing.T, c *config) *identity.Identity {
	t.Helper()
	made, err := c.settings()
	if err != nil {
		t.Fatal(err)
	}
	id, err := identity.Create(c.DataDir, identity.Options{
		Name: c.Name, Addresses: []netip.Addr{netip.MustParseAddr("127.0.0.1")}, Settings: made,
	})
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// runningIn has this process pass for the daemon of a data directory.
func runningIn(t *testing.T, dir string) {
	t.Helper()
	unlock, _, err := daemon.Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(unlock)
}

func tokenFor(t *testing.T, pin [identity.PinSize]byte) string {
	t.Helper()
	token, err := cluster.NewTokens(raftstore.NewMemory(), func() [identity.PinSize]byte { return pin }).Create(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	return token.String()
}

func TestWhichVerbFitsTheMachine(t *testing.T) {
	c := configOf(t, "name: one")
	expect := func(what string, err error, want string) {
		t.Helper()
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", what, err, want)
		}
	}
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(c.DataDir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	fatal := []check.Finding{{Level: check.Fatal}}
	expect("init of a new machine", c.canInit(), "")
	expect("check of a new machine", c.verdict(fatal), "cannot be a peer yet")
	c.Join = []string{"127.0.0.1"}
	expect("init with join", c.canInit(), "makes a new cluster")
	expect("join without a token", c.canJoin(), "needs a --token")

	id := foundCluster(t, c)
	expect("check of a peer", c.verdict(fatal), "is a peer, but")
	expect("--join, alone", c.canResume(true), "has a cluster of its own")
	expect("join in the configuration, alone", c.canResume(false), "")
	expect("join of a peer", c.canJoin(), "is a peer already")
	write("peers.json", `{"version": 1, "peers": [{"name": "two"}]}`)
	expect("--join as a hint where the others are", c.canResume(true), "")
	runningIn(t, c.DataDir)
	expect("--join while it runs", c.canResume(true), "--join has no effect")

	c.Token = tokenFor(t, id.Pin())
	expect("the line that it joined with", c.canResume(true), "")
	expect("join, again", c.canJoin(), "")
	c.Token = tokenFor(t, [identity.PinSize]byte{1})
	expect("another cluster's token, while it runs", c.canResume(false), "`rookery peers remove one`")
	expect("join with another cluster's token", c.canJoin(), "`rookery reset`")

	c.Join, c.Token = nil, ""
	expect("init of a peer", c.canInit(), "`rookery up` resumes it")
	write(foundedMark, "")
	expect("init that was cut off", c.canInit(), "")
}

func TestJoinNeedsOneAddress(t *testing.T) {
	token := tokenFor(t, [identity.PinSize]byte{})
	for _, args := range [][]string{nil, {""}, {","}, {"a", "b"}, {token}, {"a", token}} {
		if err := oneAddress(nil, args); err == nil || strings.Contains(err.Error(), token) {
			t.Errorf("%q: %v", args, err)
		}
	}
}

func TestDownAndResetNeedRoot(t *testing.T) {
	dir, me := t.TempDir(), os.Geteuid()
	if needsRoot("down", dir, 0) != nil || needsRoot("down", dir, me) != nil {
		t.Error("root or the owner of the data directory is refused")
	}
	for _, dir := range []string{dir, filepath.Join(dir, "none")} {
		if err := needsRoot("down", dir, me+1); err == nil || !strings.Contains(err.Error(), "sudo") {
			t.Errorf("%s, as another user: %v", dir, err)
		}
	}
}

func TestResetFailsUnlessItResets(t *testing.T) {
	c := configOf(t, "name: one\npodman-socket: "+filepath.Join(t.TempDir(), "none.sock"))
	foundCluster(t, c)
	for _, answer := range []string{"", "no\n", "maybe\n"} {
		var out strings.Builder
		reset := resetCommand()
		reset.SetArgs([]string{})
		reset.SetIn(strings.NewReader(answer))
		reset.SetOut(&out)
		reset.SetErr(&out)
		err := reset.ExecuteContext(t.Context())
		if there, _ := identity.Exists(c.DataDir); err == nil || !strings.Contains(err.Error(), "nothing was changed") || !there {
			t.Errorf("answered %q: %v; the identity is there: %v", answer, err, there)
		}
	}
}
