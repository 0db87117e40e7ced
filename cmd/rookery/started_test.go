package main

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUpWithOtherSettingsWhileThePeerRuns(t *testing.T) {
	dir := configOf(t, "labels: {a: b, c: d}").DataDir
	asked := func(args string) *config {
		c, f := settings()
		if err := f.Parse(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		if err := c.read(f); err != nil {
			t.Fatal(err)
		}
		return c
	}
	runningIn(t, dir)
	if err := upDetached(t.Context(), *asked("--lan-zone home.arpa")); err != nil {
		t.Errorf("beside a daemon that has noted nothing: %v", err)
	}
	asked("--evict-after 60s --join 192.0.2.1 --token first").noteStart(slog.New(slog.DiscardHandler))
	for args, want := range map[string]string{
		"":                                "",
		"--evict-after 1m --port 6443":    "",
		"--join 192.0.2.2 --token second": "",
		"--lan-zone home.arpa":            `lan-zone is "", not "home.arpa"`,
		"--labels a=b":                    "labels is",
	} {
		err := upDetached(t.Context(), *asked(args))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", args, err, want)
		}
	}
	if err := asked("--lan-zone home.arpa").runsAsAsked(os.Getpid() + 1); err != nil {
		t.Errorf("with the note of an earlier daemon: %v", err)
	}
}

func TestDetachedStartTellsOfTheConfiguration(t *testing.T) {
	var out strings.Builder
	configOf(t, " backup-volumes: true\nbackup-to: /mnt/nas\n").warn(&out)
	if got := out.String(); !strings.Contains(got, "is indented more") || !strings.Contains(got, "no backups are made") {
		t.Errorf("warned %q", got)
	}
	c, f := settings()
	if err := f.Parse(strings.Fields("--name a --join 192.0.2.1 --token t --lan-zone lan")); err != nil {
		t.Fatal(err)
	}
	if err := c.read(f); err != nil {
		t.Fatal(err)
	}
	if got := c.notRemembered(); !strings.Contains(got, "put lan-zone into") {
		t.Errorf("said %q", got)
	}
}

func TestTokenInCurlyQuotes(t *testing.T) {
	c := configOf(t, "join: 127.0.0.1\ntoken: “rk1.a”\n")
	runningIn(t, c.DataDir) // so that no port is tried
	found, _ := preflight(t.Context(), *c, nil)
	if got := found[len(found)-1].Found; !strings.Contains(got, "curly quotes") {
		t.Errorf("found %q", got)
	}
}

func TestCheckFindsAClone(t *testing.T) {
	c := configOf(t, "")
	runningIn(t, c.DataDir) // so that no port is tried
	if err := os.WriteFile(filepath.Join(c.DataDir, "clone"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c.checking = range []bool{true, false} {
		if found, _ := preflight(t.Context(), *c, nil); strings.Contains(fmt.Sprint(found), "is a clone") != c.checking {
			t.Errorf("checking is %v: %v", c.checking, found)
		}
	}
}
