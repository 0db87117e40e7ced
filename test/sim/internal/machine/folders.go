package machine

import (
	"context"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/peer"
	"github.com/rundigitalplatform/rookery/volume/folders"
)

// folderList are a machine's live folders, as [folder.Entry] keys.
type folderList struct{ sync.Map }

// AddFolder makes a path the live folder of a claim, for good.
func (m *Machine) AddFolder(e folder.Entry) { m.folders.Store(e, nil) }

// attacher stands in for the manager of folders, which needs FUSE. It tells each claim of its folder, and leaves the
// bind mount to the real binder. While there is none, a write waits.
type attacher struct {
	cfg  folders.Config
	list *folderList
}

func (m mountsOf) Folders(cfg folders.Config) peer.Folders { return attacher{cfg, &m.machine.folders} }

func (attacher) Problems() []adminwire.Problem { return nil }

func (a attacher) Run(ctx context.Context) error {
	shown := map[folder.Entry]bool{}
	for backoff.Sleep(ctx, time.Second) {
		for key := range a.list.Range {
			e := key.(folder.Entry)
			if shown[e] {
				continue
			} else if err := a.tell(ctx, e); err != nil {
				a.cfg.Log.Debug("a folder is not attached yet", "err", err)
				continue
			}
			a.cfg.Binder.Show(e, nil)
			shown[e] = true
		}
	}
	return nil
}

func (a attacher) tell(ctx context.Context, e folder.Entry) error {
	claim, err := a.cfg.Informers.PersistentVolumeClaims().Lister().PersistentVolumeClaims(e.Namespace).Get(e.Claim)
	if err != nil || folder.StatusOf(claim).Peer == a.cfg.Self {
		return err
	}
	claim = claim.DeepCopy()
	folder.Status{Peer: a.cfg.Self, Path: e.Path, State: folder.Attached}.Set(claim)
	_, err = a.cfg.Client.CoreV1().PersistentVolumeClaims(e.Namespace).Update(ctx, claim, metav1.UpdateOptions{})
	return err
}
