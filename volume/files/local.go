package files

import (
	"context"
	"errors"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/session"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
)

// visitLocal is [Volumes.Visit] for a local volume. In a session, the local volumes of one pod share their moment.
func (v *Volumes) visitLocal(ctx context.Context, pv *v1.PersistentVolume, read func(string, bool) error) error {
	done, err := v.Use(pv)
	if err != nil {
		return err
	}
	defer done()
	id, name := session.Of(ctx), volume.Name(pv)
	unread := v.moments.Resume(id)
	defer func() {
		if ctx.Err() == nil {
			v.moments.Suspend(id, unread, v.discard)
			return
		}
		for _, m := range unread { // the backup was interrupted
			v.discard(m)
		}
	}()
	if unread[name] == nil {
		group := []*v1.PersistentVolume{pv}
		if id != "" {
			group = append(group, v.cfg.Beside(pv)...)
		}
		if err := v.capture(ctx, group, unread); err != nil {
			return err
		}
	}
	moment := unread[name]
	delete(unread, name)
	return errors.Join(moment.Visit(ctx, read), moment.Discard())
}

func (v *Volumes) discard(m *plain.Moment) {
	if err := m.Discard(); err != nil {
		v.cfg.Log.Warn("could not delete a copy that a backup did not read", "volume", m.Name, "err", err)
	}
}

// capture adds one moment of those local volumes of group that have lacks.
func (v *Volumes) capture(ctx context.Context, group []*v1.PersistentVolume, have map[string]*plain.Moment) error {
	var lives []plain.Live
	for _, pv := range group {
		if volume.Kind(pv) == volume.KindReplicated || have[volume.Name(pv)] != nil {
			continue
		}
		live, err := v.live(pv)
		if err != nil {
			return err
		}
		lives = append(lives, live)
	}
	moments, err := plain.Capture(ctx, lives)
	for _, m := range moments {
		have[m.Name] = m
	}
	return err
}

func (v *Volumes) live(pv *v1.PersistentVolume) (plain.Live, error) {
	path, err := v.cfg.Local.Path(volume.Name(pv))
	if err == nil {
		err = settle(path)
	}
	if err != nil {
		return plain.Live{}, err
	}
	live, err := v.cfg.Live(volume.Name(pv), path)
	if v.unused(pv) == nil {
		live.Freeze = nil
	}
	return live, err
}
