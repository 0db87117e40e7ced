// Package volumes holds what is promised of replicated volumes (docs/guides/storage.md) on three real peers: a random walk
// through planned steps and faults, and examples of what a person does to get data back.
package volumes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/internal/halfdead"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// layout says which peers have btrfs.
type layout string

const (
	btrfs layout = "btrfs"
	plain layout = "plain"
	mixed layout = "mixed"
)

// layoutOf gives half of all seeds btrfs, and a quarter each of the others.
func layoutOf(seed int) layout { return []layout{mixed, btrfs, plain, btrfs}[seed%4] }

func (l layout) withoutBtrfs() []string {
	return map[layout][]string{plain: peers(), mixed: {"h2"}}[l]
}

func peers() []string { return []string{"h1", "h2", "h3"} }

// except are the peers but for some.
func except(some ...string) []string {
	return slices.DeleteFunc(peers(), func(p string) bool { return slices.Contains(some, p) })
}

// class has the classes of the ledgers. They are asynchronous, because these tests measure what snapshots lose and keep.
// Package halfdead tests the default. The class "often" is copied every 10 s without btrfs, too.
const class = `
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: often}
provisioner: volumes.rookery.io
parameters: {kind: replicated, every: 10s, synchronous: "false"}
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: asynchronous}
provisioner: volumes.rookery.io
parameters: {synchronous: "false"}
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
`

// site is a cluster that tests use one after the other, until one fails.
type site struct {
	*labtest.Cluster
	layout layout
	finish func(failed bool)
}

// newSite makes a cluster with no more than these tests need, because many run beside each other.
func newSite(t *testing.T, name string, kind layout, fragile bool) *site {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	o := lab.Options{Peers: 3, SmallDisks: true, VolumeDisks: true}
	if fragile {
		o = halfdead.Options()
	}
	o.Blank = true
	l, finish, err := labtest.Open(ctx, name, o)
	s := &site{Cluster: &labtest.Cluster{Lab: l}, layout: kind, finish: finish}
	if err == nil {
		err = s.form(ctx)
	}
	if err != nil {
		finish(true)
		t.Fatal(err)
	}
	return s
}

func (s *site) form(ctx context.Context) error {
	for _, peer := range s.layout.withoutBtrfs() { // a peer stays with the store that it finds
		if err := os.MkdirAll(filepath.Join(s.VolumeDir(peer), "plain"), 0o700); err != nil {
			return err
		}
	}
	if err := s.Form(ctx, nil, func(string) {}, false); err != nil {
		return err
	}
	_, err := s.Run(ctx, "h1", "sh", "-c", `rookery image load "$0" && echo "$1" | rookery apply -f -`,
		filepath.Join(s.Bin, "busybox.tar"), class)
	if err != nil {
		return fmt.Errorf("prepare the cluster: %w", err)
	}
	return nil
}

func (s *site) class() string {
	if s.layout == btrfs {
		return "asynchronous"
	}
	return "often"
}
