package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

const (
	// scarce is the room for volumes, in bytes, below which Checkpoints are given up, as deleted claims' data is.
	scarce = 512 << 20
	// roomEvery is how often that is looked at. A store needs some time to have the room of what was deleted.
	roomEvery = time.Minute
	// watched is how long a term knows a Checkpoint before its age counts. A machine may boot with any date.
	watched = time.Hour
)

// expire deletes what [retention] says. Each deletion holds only for the Checkpoint as the cache has it.
func (s *set) expire(ctx context.Context) error {
	var all []*checkpoint.Checkpoint
	known := map[string]bool{"room": true}
	for _, obj := range s.cache.List() {
		if cp, err := checkpoint.Decode(obj); err == nil { // else that was logged when it came
			all, known[string(cp.UID)] = append(all, cp), true
		}
	}
	maps.DeleteFunc(s.first, func(what string, _ time.Time) bool { return !known[what] })
	if len(all) == 0 {
		return nil
	}
	s.within(roomEvery)
	expired, spare := retention(all, func(cp *checkpoint.Checkpoint, t time.Time) time.Duration {
		if s.since(string(cp.UID)) < watched {
			return 0
		}
		return max(time.Since(t), 0)
	})
	for _, m := range expired {
		if err := s.drop(ctx, m); err != nil {
			return err
		}
	}
	if len(spare) == 0 || s.since("room") < roomEvery {
		return nil
	}
	s.first["room"] = time.Now()
	return s.makeRoom(ctx, spare)
}

func (s *set) drop(ctx context.Context, m moment) error {
	for _, cp := range m {
		if err := s.Checkpoints.Delete(ctx, cp); err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("delete Checkpoint %s: %w", cp.Ref(), err)
		}
	}
	return nil
}

// makeRoom deletes the oldest moment that has a snapshot on a peer whose disk is nearly full.
func (s *set) makeRoom(ctx context.Context, spare []moment) error {
	short := slices.DeleteFunc(s.Alive(), func(peer string) bool {
		ctx, cancel := context.WithTimeout(ctx, answerTime)
		defer cancel()
		room, err := s.Peers.Room(ctx, peer)
		if err != nil {
			s.Log.Debug("it is not known whether Checkpoints have to make room", "peer", peer, "err", err)
		}
		return err != nil || room >= scarce
	})
	for i := 0; len(short) > 0 && i < len(spare); i++ {
		peer, err := s.holderAmong(ctx, spare[i], short)
		if err != nil {
			return err
		}
		if peer == "" {
			continue
		}
		if err := s.drop(ctx, spare[i]); err != nil {
			return err
		}
		for _, cp := range spare[i] {
			s.tell(cp, corev1.EventTypeWarning, "CheckpointDeleted",
				"The Checkpoint was deleted early: the disk of "+peer+" is nearly full")
		}
		break
	}
	return nil
}

// holderAmong is one of some peers that has a snapshot of a moment; "": none has.
func (s *set) holderAmong(ctx context.Context, m moment, peers []string) (string, error) {
	for _, cp := range m {
		for _, v := range cp.Status.Volumes {
			content, err := s.contentOf(ctx, cp, v)
			if errors.As(err, new(*executor.Obstacle)) {
				continue
			} else if err != nil {
				return "", err
			}
			for _, peer := range peers {
				if content.Primary() == peer || slices.Contains(content.Copies, peer) {
					return peer, nil
				}
			}
		}
	}
	return "", nil
}
