package btrfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// Quota groups double what a commit writes, so a pool has them only while a volume in it has a size. A file system
// that is not ours alone keeps them: others may have limits there.

// firstCount is how long the first size of a pool waits for the count from which it holds. A large pool takes longer,
// and is [Store.Uncounted] meanwhile.
const firstCount = 5 * time.Second

// withQuotas calls set, which sets a size, with quota groups on.
func (s *Store) withQuotas(ctx context.Context, set func() error) error {
	s.switching.Lock()
	defer s.switching.Unlock()
	err := at(s.top, func(f *os.File) error {
		if on, err := hasQuotas(f); on || err != nil {
			return err
		}
		if err := startQuota(f); err != nil {
			return err
		}
		if s.canBeLazy() { // with many files sizes hold only from count to count, and a failover is not to wait for one
			if many, err := s.wouldStall(); many || err != nil {
				return err
			}
		}
		for began := time.Now(); time.Since(began) < firstCount && ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			if busy, err := counting(f); err != nil || !busy {
				return errors.Join(err, s.Sync()) // the count is read from the last commit
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("turn on quotas: %w", err)
	}
	return set()
}

// dropQuotas turns a pool's quota groups off unless a subvolume has a size.
func (s *Store) dropQuotas() error {
	if !s.image {
		return nil
	}
	s.switching.Lock()
	defer s.switching.Unlock()
	return at(s.top, func(f *os.File) error {
		on, unread := hasQuotas(f)
		busy, unknown := counting(f) // older kernels can deadlock if a count is ended this way
		sizes, err := limits(f)
		if err := errors.Join(unread, unknown, err); err != nil || !on || busy {
			return err
		}
		for id := range sizes { // older kernels keep the group of a deleted subvolume
			if bytes, err := treeSize(f, id); err != nil || bytes > 0 {
				return err
			}
		}
		if err := ioctl(f, ioQuotaCtl, &quotaArgs{command: disableQuota}); err != nil {
			return fmt.Errorf("turn off quotas: %w", err)
		}
		return nil
	})
}
