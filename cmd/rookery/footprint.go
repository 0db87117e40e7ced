package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
)

// footprint is what a machine remembers of its peer outside the data directory, so that it does not begin anew when a
// disk is missing.
type footprint struct {
	Peer    string            `json:"peer"`
	Witness bool              `json:"witness,omitempty"`
	Mounts  map[string]string `json:"mounts"` // the mount point of each of [config.mountable]
}

// footprintPaths are beside the configuration and, for a machine where that is read-only, in /var/lib.
func (c *config) footprintPaths() []string {
	file, _ := configPath()
	name := fmt.Sprintf(".rookery-peer-%.4x", sha256.Sum256([]byte(filepath.Clean(c.DataDir))))
	return []string{filepath.Join(filepath.Dir(file), name), filepath.Join("/var/lib", name)}
}

// mountable are the directories that may have a disk of their own, outer ones first. A missing raft/ is not taken for
// new anyway: the state is fetched from the other peers.
func (c *config) mountable() (dirs []string) {
	for _, name := range []string{".", "volumes", "volumes/local", "volumes/replicated"} {
		dirs = append(dirs, filepath.Join(c.DataDir, name))
	}
	return dirs
}

// footprint returns nil if this machine has not run a peer with this data directory.
func (c *config) footprint() *footprint {
	for _, path := range c.footprintPaths() {
		if text, err := os.ReadFile(path); err == nil {
			f := footprint{Peer: c.Name}
			_ = json.Unmarshal(text, &f) // a damaged one still says that there was a peer, and the next start replaces it
			return &f
		}
	}
	return nil
}

// checkDisks fails if data that this machine had is missing, or if a new peer would be made on a bare mount point.
func (c *config) checkDisks() error {
	isPeer, err := identity.Exists(c.DataDir)
	if err != nil {
		return nil // the checks of a start say what is wrong with the directory
	}
	last := c.footprint()
	switch {
	case last != nil && !isPeer:
		return fmt.Errorf("this machine is the peer %s, but its data directory %s is missing or has lost its keys: "+
			"mount its disk, and start again. If the data is gone for good, type `rookery reset`; then restore a backup, "+
			"or join again after `rookery peers remove %[1]s` on another peer", last.Peer, c.DataDir)
	case last == nil:
		last = &footprint{}
	}
	for i, dir := range c.mountable() {
		was := last.Mounts[dir]
		if entries, _ := os.ReadDir(dir); len(entries) > 0 {
			was = "" // the data was moved here, unless /etc/fstab still has its disk: then this is an old copy
		}
		_, err := mountpoint.Of(dir, was) // other checks say why a directory cannot be read
		bare, unmounted := errors.AsType[mountpoint.Unmounted](err)
		_, noLink := os.Readlink(dir)
		own := i == 0 || bare.Dir == bare.Point || noLink == nil // else it is on the disk of the directory above
		if unmounted && own && (!isPeer || bare.Point == last.Mounts[dir]) {
			return err
		}
	}
	return nil
}

// leaveFootprint writes it at the first place that can be written, unless it is there already.
func (c *config) leaveFootprint() error {
	witness, err := c.witnesses()
	if err != nil {
		return err
	}
	f := footprint{Peer: c.Name, Witness: witness, Mounts: map[string]string{}}
	for _, dir := range c.mountable() {
		point, err := mountpoint.Of(dir, "")
		if point == "" {
			return err
		}
		f.Mounts[dir] = point
	}
	text, failures := json.Marshal(f)
	if failures != nil {
		return failures
	}
	for _, path := range c.footprintPaths() {
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, text) {
			return nil
		}
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if err == nil {
			err = durable.Replace(path, text)
		}
		if err == nil {
			return nil
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

// removeFootprint lets the machine become a new peer.
func (c *config) removeFootprint() error {
	for _, path := range c.footprintPaths() {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) { // Remove would fail on a read-only file system
			continue
		}
		if err := os.Remove(path); err != nil {
			return fmt.Errorf("forget that this machine was a peer: %w; make that directory writable", err)
		}
	}
	return nil
}
