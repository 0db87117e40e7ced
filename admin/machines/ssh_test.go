package machines

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// programs puts shell scripts first on PATH, and returns their directory.
func programs(t *testing.T, scripts map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, script := range scripts {
		write(t, filepath.Join(dir, name), "#!/bin/sh\n"+script+"\n")
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return dir
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755)); err != nil {
		t.Fatal(err)
	}
}

// ssh stands for ssh and a machine: it runs the command here, as root for all that can tell, behind what is given.
func ssh(t *testing.T, before string) *Shell {
	t.Helper()
	programs(t, map[string]string{"id": "echo 0", "sudo": "exit 1",
		"ssh": `case "$*" in *"-O exit"*) exit ;; esac; for command; do :; done; ` + before + ` sh -c "$command"`})
	s, err := Dial(t.Context(), "kitchen", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func TestLoginScriptsMayTalk(t *testing.T) {
	t.Setenv("ROOKERY_CONFIG", filepath.Join(t.TempDir(), "config.yaml"))
	write(t, os.Getenv("ROOKERY_CONFIG"), "data-dir: '"+t.TempDir()+"' # none yet\n")
	for _, talk := range []string{"echo Welcome;", "printf 'no end of line';", "echo 1000; echo peer=yes; echo warning >&2;"} {
		if m, err := ssh(t, talk).Look(t.Context()); err != nil || m.Arch == "" || m.Peer {
			t.Errorf("after %s: %+v %v", talk, m, err)
		}
	}
}

// However little of the program arrives, and if it is one that does not run there, the machine keeps its own.
func TestProgramIsWholeOrAsBefore(t *testing.T) {
	const old, whole = "#!/bin/sh\necho old\n", "#!/bin/sh\necho new\n# and more\n"
	for _, c := range []struct{ name, before, offered, want, fails string }{
		{"all arrives", "", whole, whole, ""},
		{"nothing arrives", "true |", whole, old, "only 0 of"},
		{"enough to start arrives", "head -c 19 |", whole, old, "only 19 of"},
		{"it does not run", "", "#!/bin/sh\nexit 1\n", old, "does not run on this machine"},
	} {
		t.Run(c.name, func(t *testing.T) {
			there, offered := filepath.Join(t.TempDir(), "rookery"), filepath.Join(t.TempDir(), "rookery")
			write(t, there, old)
			write(t, there+".new.before", "what a power cut has left")
			write(t, offered, c.offered)
			steps, err := Install(Machine{Arch: "amd64", Podman: true, Program: there}, Offer{Version: "2", Arch: "amd64", Program: offered})
			if err != nil {
				t.Fatal(err)
			}
			err = ssh(t, c.before).Do(t.Context(), steps[0])
			if (err != nil) != (c.fails != "") || err != nil && !strings.Contains(err.Error(), c.fails) {
				t.Errorf("error %v, want %q", err, c.fails)
			}
			if got, err := os.ReadFile(there); err != nil || string(got) != c.want {
				t.Errorf("the program is %q, %v", got, err)
			}
			if left, err := filepath.Glob(there + ".*"); err != nil || len(left) > 0 {
				t.Errorf("left behind: %v %v", left, err)
			}
		})
	}
}

// A peer that was stopped is started again, although the connection has ended in between.
func TestRestartOutlivesTheConnection(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	dir := programs(t, map[string]string{"rookery": `cd "$(dirname "$0")"; touch $1.began
for i in $(seq 600); do [ ! -e cut ] || break; sleep 0.05; done; echo "$1 has worked"; touch $1.ended`})
	steps, err := Upgrade(Machine{Podman: true, Rookery: "2"}, Offer{Version: "2"})
	if err != nil {
		t.Fatal(err)
	}
	await := func(name string) {
		t.Helper()
		for end := time.Now().Add(30 * time.Second); exec.Command("test", "-e", filepath.Join(dir, name)).Run() != nil; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("no %s", name)
			}
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	shell, done := ssh(t, ""), make(chan error, 1)
	go func() { done <- shell.Do(ctx, steps[0]) }()
	await("down.began")
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("ended with %v", err)
	}
	write(t, filepath.Join(dir, "cut"), "")
	await("up.ended")
}

func TestFailureOfADetachedStepIsTold(t *testing.T) {
	err := Here().Do(t.Context(), Step{Script: toTheEnd("echo no space >&2; false; echo goes on")})
	if err == nil || !strings.HasSuffix(err.Error(), "no space") {
		t.Errorf("error %v", err)
	}
}

func TestHostsOf(t *testing.T) {
	home := t.TempDir()
	dir := filepath.Join(home, ".ssh")
	write(t, dir+"/config", "Include conf.d/* ~/more\nHost kitchen \"attic\" # the Pis\n  HostName 192.0.2.1\nhost=cellar !x *.example\n#Host gone\n")
	write(t, dir+"/conf.d/a", "Host one\n")
	write(t, home+"/more", "Host two\n")
	if got, want := hostsOf(dir+"/config", dir, home, 0), []string{"one", "two", "kitchen", "attic", "cellar"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestTargetsAreRemembered(t *testing.T) {
	file := Targets(filepath.Join(t.TempDir(), "targets.json"))
	if err := errors.Join(file.Remember("a", Target{"pi@kitchen:2222", "key"}), file.Remember("b", Target{Destination: "attic"})); err != nil {
		t.Fatal(err)
	}
	all, err := file.Read()
	if err != nil || !filepath.IsAbs(all["a"].Identity) || all["b"] != (Target{Destination: "attic"}) {
		t.Fatalf("%v %v", all, err)
	}
	if got, want := all["a"].With("root", "other"), (Target{"root@kitchen:2222", "other"}); got != want {
		t.Errorf("%v, want %v", got, want)
	}
	for _, damaged := range []string{"", "null", "{"} {
		write(t, string(file), damaged)
		if err := file.Remember("a", Target{}); err == nil {
			t.Errorf("no error for %q", damaged)
		}
	}
}

func TestIs(t *testing.T) {
	for m, is := range map[Machine]bool{{Peer: true, Name: "a"}: true, {Peer: true, Name: "b"}: false, {Program: "/usr/bin/rookery"}: true, {}: false} {
		if err := m.Is("a"); (err == nil) != is {
			t.Errorf("%+v: %v", m, err)
		}
	}
}
