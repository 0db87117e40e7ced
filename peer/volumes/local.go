package volumes

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
)

// spoolDir has the temporary copies of the local volumes in a pool. It is beside those volumes, so it is on their file
// system and outside their quotas.
func spoolDir(files string) string { return filepath.Join(files, "..", "..", ".spool") }

// live implements files.Config.
func (v *Volumes) live(name, files string) (plain.Live, error) {
	spool := spoolDir(files)
	if err := v.cleanSpool(spool); err != nil {
		return plain.Live{}, err
	}
	free, err := v.roomOf(spool)
	return plain.Live{
		Name: name, Dir: files, Freeze: v.Files.Guard(v.freeze), Spool: filepath.Join(spool, v.run+rand.Text()), Free: free,
	}, err
}

// beside implements files.Config.
func (v *Volumes) beside(pv *v1.PersistentVolume) (others []*v1.PersistentVolume) {
	own := pv.Spec.ClaimRef
	if own == nil {
		return nil
	}
	together := map[string]bool{}
	v.cfg.Agent.ClaimUsers(func(pod *v1.Pod, claims []string, _ bool) {
		if pod.Namespace == own.Namespace && slices.Contains(claims, own.Name) {
			for _, claim := range claims {
				together[claim] = claim != own.Name
			}
		}
	})
	all, _ := v.Survey.PVs.List(labels.Everything()) // a cache cannot fail
	for _, other := range all {
		ref := other.Spec.ClaimRef
		if ref != nil && ref.Namespace == own.Namespace && together[ref.Name] && other.Status.Phase == v1.VolumeBound &&
			volume.Home(other) == v.cfg.Self {
			others = append(others, other)
		}
	}
	return others
}

// cleanSpool deletes the copies that an earlier daemon has left.
func (v *Volumes) cleanSpool(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), v.run) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("delete the temporary copies of local volumes: %w", err)
	}
	return nil
}

// recoverLocal thaws the pods and deletes the copies of a daemon that ended while it read a local volume.
func (v *Volumes) recoverLocal(ctx context.Context) {
	_, failed := v.freezer()
	names, err := v.pools.Local().List()
	for _, name := range names {
		// A volume whose pool is away is cleaned before its next copy.
		if files, err := v.pools.Local().Path(name); err == nil && ctx.Err() == nil {
			failed = errors.Join(failed, v.cleanSpool(spoolDir(files)))
		}
	}
	if err := errors.Join(failed, err); err != nil {
		v.log.Warn("could not clean up after an interrupted backup", "err", err)
	}
}
