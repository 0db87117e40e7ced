package labtest

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// Volume is what tests read of `rookery volumes --json`.
type Volume struct {
	Name, Claim, Kind, Peer, Waits string
	Bytes                          int64
	Copies                         []Copy
	Synchronous                    string
	Direct                         *struct{ What, Do string }
}

// Copy is what another peer has of a volume; At is zero if it has nothing yet.
type Copy struct {
	Peer, Unknown string
	At            time.Time
	Outdated      bool
}

// Copied is nil if the volume waits for nothing, and has copies that are all in sync and newer than since.
func (v Volume) Copied(since time.Time) error {
	if v.Waits != "" {
		return fmt.Errorf("the volume of %s waits: %s", v.Claim, v.Waits)
	}
	if len(v.Copies) == 0 {
		return fmt.Errorf("the volume of %s has no copy", v.Claim)
	}
	for _, c := range v.Copies {
		if c.Outdated || c.Unknown != "" || !c.At.After(since) {
			return fmt.Errorf("a copy of %s on %s is not up to date: %+v", v.Claim, v.Peer, c)
		}
	}
	return nil
}

// Volumes are those of a namespace's claims, as `rookery volumes --json` prints them on a peer.
func (c *Cluster) Volumes(ctx context.Context, host, namespace string) (all []Volume, err error) {
	client, err := c.client(host)
	if err != nil {
		return nil, err
	}
	data, err := client.Discovery().RESTClient().Get().AbsPath("/rookery/v1/volumes").DoRaw(ctx)
	if err == nil {
		err = json.Unmarshal(data, &all)
	}
	return slices.DeleteFunc(all, func(v Volume) bool { return !strings.HasPrefix(v.Claim, namespace+"/") }), err
}

// Kept is a row of `rookery volumes kept --json`.
type Kept struct {
	ID, Claim, Reason string
	Peers             []string
	Bytes             int64
}

// Kept is the data that is kept of a namespace's claims.
func (c *Cluster) Kept(ctx context.Context, host, namespace string) (all []Kept, err error) {
	err = c.JSON(ctx, &all, host, "rookery", "volumes", "kept", "--json")
	return slices.DeleteFunc(all, func(k Kept) bool { return !strings.HasPrefix(k.Claim, namespace+"/") }), err
}

// Troubles are the problems other than kept changes and lost files, which are told of after all runs again.
func (s Status) Troubles() (all []string) {
	for _, p := range s.Problems {
		if !strings.Contains(p.What, "kept") && !strings.Contains(p.What, "has lost the files of") {
			all = append(all, p.What)
		}
	}
	return all
}

// FilesWith are the names of the files that have a line, in all volumes, copies and snapshots on a peer's disk.
func (c *Cluster) FilesWith(ctx context.Context, host, line string) (names []string, err error) {
	// Snapshots come and go while grep reads, so its exit code says nothing.
	out, err := c.Run(ctx, host, "sh", "-c", `grep -rlsxF --exclude='*.img' "$0" "$1"; true`, line, c.VolumeDir(host))
	for _, path := range strings.Fields(out) {
		names = append(names, filepath.Base(path))
	}
	return names, err
}

// Apply applies a manifest on a peer.
func (c *Cluster) Apply(t *testing.T, host, manifest string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "manifest.yaml")
	if err := os.WriteFile(file, []byte(manifest), 0o644); err != nil {
		t.Fatal(err)
	}
	c.Must(t, host, "rookery", "apply", "-f", file)
}
