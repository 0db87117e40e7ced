package report

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func file(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestTheEndOfALogFileIsToldWithoutCredentials(t *testing.T) {
	dir := t.TempDir()
	d := Daemon{
		Settings: map[string]string{"token": "PLANT-1", "backup-key-file": file(t, dir, "key", "PLANT-2\n"), "backup-to": "s3://id:PLANT-3@bucket", "port": "7"},
		Environ:  []string{"AWS_SECRET_ACCESS_KEY=PLANT-4", "PWD=/home"},
		Stderr:   file(t, dir, "log", strings.Repeat("an old line\n", daemonLogBytes/10)+"/home PLANT-1 PLANT-2 PLANT-3 PLANT-4\n"),
	}
	got := d.Diagnose(t.Context())
	if !strings.HasPrefix(got.Log, "an old line\n") || !strings.HasSuffix(got.Log, "\n/home"+strings.Repeat(" [hidden]", 4)+"\n") || len(got.Log) > daemonLogBytes+10 {
		t.Errorf("a log of %d bytes (%s) that ends with %q", len(got.Log), got.LogError, got.Log[max(len(got.Log)-60, 0):])
	}
	if strings.Contains(fmt.Sprint(got.Settings), "PLANT") || got.Settings["port"] != "7" {
		t.Errorf("settings: %v", got.Settings)
	}
	d.Settings["backup-key-file"] += "-gone"
	if got := d.Diagnose(t.Context()); got.Log != "" || !strings.Contains(got.LogError, "backup-key-file") {
		t.Errorf("without the key's file: %d bytes, %q", len(got.Log), got.LogError)
	}
}

func TestTheJournalOfTheOwnUnitIsRead(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	d := Daemon{Stderr: os.DevNull, Cgroups: file(t, dir, "cgroup", "0::/system.slice/edge.service\n")}
	if got := d.Diagnose(t.Context()); !strings.Contains(got.LogError, "terminal or a pipe") {
		t.Errorf("outside of systemd: %+v", got)
	}
	d.Environ = []string{"JOURNAL_STREAM=8:1"}
	if got := d.Diagnose(t.Context()); !strings.Contains(got.LogError, "journalctl") {
		t.Errorf("without journalctl: %+v", got)
	}
	file(t, dir, "journalctl", "#!/bin/sh\necho $1 $2\n")
	if got := d.Diagnose(t.Context()); got.Log != "--unit edge.service\n" {
		t.Errorf("under systemd: %+v", got)
	}
}
