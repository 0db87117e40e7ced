package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/cluster/identity/identitytest"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
)

func TestMissingDataIsNotTakenForNew(t *testing.T) {
	t.Setenv("ROOKERY_CONFIG", t.TempDir()+"/config.yaml")
	dir := identitytest.New(t, "one").Dir()
	c, volumes := config{Name: "one", DataDir: dir}, filepath.Join(dir, "volumes")
	after := func(what string, failed error, want string) {
		t.Helper()
		if _, err := c.standing(); failed != nil || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s (%v): %v, want %s", what, failed, err, want)
		}
	}
	wasOn := func(disk string, dirs []string) error {
		f := footprint{Peer: "one", Mounts: map[string]string{}}
		for _, dir := range dirs {
			f.Mounts[dir] = disk
		}
		text, err := json.Marshal(f)
		return errors.Join(err, os.WriteFile(c.footprintPaths()[0], text, 0o600))
	}
	const starts = "<nil>"
	after("a peer of an earlier version", nil, starts)
	after("moved off its disk, or restored without it", wasOn(dir, c.mountable()), starts)
	after("without the disk of its volumes", wasOn(volumes, c.mountable()[1:]), "mount "+volumes)
	after("which is gone for good", os.MkdirAll(filepath.Join(volumes, mountpoint.Waiver), 0o700), starts)
	after("a start", c.leaveFootprint(), starts)
	after("missing", os.RemoveAll(dir), "`rookery reset`")
	after("empty", os.Mkdir(dir, 0o700), "mount its disk")
	after("reset", c.removeFootprint(), starts)
}
