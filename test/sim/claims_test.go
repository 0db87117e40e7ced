package sim

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func (p *Peer) annotateClaim(claim, annotations string) {
	p.site.Must(p.verb("annotate pvc "+claim+" "+annotations, func(ctx context.Context, c *Client) error {
		patch := []byte(`{"metadata": {"annotations": ` + annotations + `}}`)
		_, err := c.Kube.CoreV1().PersistentVolumeClaims(namespace).Patch(ctx, claim, types.MergePatchType, patch, metav1.PatchOptions{})
		return err
	}))
}

// With `failover: wait` a pod needs no lease. A primary that is cut off cannot hear that this is taken back, so nobody
// else gets its volume.
func TestAWaitThatIsTakenBackUnheard(t *testing.T) {
	Run(t, 3, func(s *Site) {
		primary, user := s.Peers[1], s.Peers[0]
		withNotes(s, primary)
		user.annotateClaim(notes, `{"rookery.io/failover": "wait"}`)
		time.Sleep(30 * time.Second)
		primary.Unplug()
		time.Sleep(noticed)
		user.CheckStatus()
		user.annotateClaim(notes, `{"rookery.io/failover": null}`)
		time.Sleep(2 * time.Minute)
		s.Must(is(s.AwaitWrite(notes, 2*writeEvery), primary))
		primary.Repair()
		s.AwaitProtected()
		s.AwaitWrite(notes, time.Minute)
		s.Must(is(s.Lost(notes), 0))
	})
}

// The data of a deleted claim is kept, and comes back with every write. The older replica that two moves have left on
// the first peer is not reported as lost writes.
func TestADeletedClaimComesBack(t *testing.T) {
	Run(t, 3, func(s *Site) {
		user := s.Peers[0]
		withNotes(s, s.Peers[1])
		for _, to := range []*Peer{s.Peers[2], s.Peers[0]} {
			s.Must(user.Move(notes, to.Name))
			s.Await(time.Minute, "the move", func() error { return is(s.AwaitWrite(notes, time.Minute), to) })
			time.Sleep(30 * time.Second)
		}
		s.Must(user.verb("delete deployment,pvc notes", func(ctx context.Context, c *Client) error {
			return errors.Join(c.Kube.AppsV1().Deployments(namespace).Delete(ctx, notes, metav1.DeleteOptions{}),
				c.Kube.CoreV1().PersistentVolumeClaims(namespace).Delete(ctx, notes, metav1.DeleteOptions{}))
		}))
		time.Sleep(time.Minute)
		kept, err := ask(user, func(ctx context.Context, c *Client) (inventory.KeptData, error) { return c.Admin.Kept(ctx) })
		s.Must(errors.Join(err, is(len(kept.Items), 1)))
		s.Must(is(kept.Items[0].Reason, "deleted"))
		s.Must(user.verb("volumes restore "+kept.Items[0].ID, func(ctx context.Context, c *Client) error {
			return c.Post(ctx, "kept/"+kept.Items[0].ID+"/restore", struct{}{}, nil)
		}))
		time.Sleep(30 * time.Second)
		s.Must(user.Apply(notes, Service(notes, 1)))
		s.AwaitWrite(notes, time.Minute) // it fails if a write is missing
		s.AwaitProtected()
		s.AwaitHealthy()
	})
}

// A service that can run on only one peer is taken down while that peer is off. Its volume waits, and loses nothing.
func TestDeletingAPodLosesNoWrites(t *testing.T) {
	Run(t, 3, func(s *Site) {
		primary, user := s.Peers[1], s.Peers[0]
		pinned := strings.Replace(Service(notes, 1), "      volumes:",
			"      nodeSelector: {kubernetes.io/hostname: "+primary.Name+"}\n      volumes:", 1)
		s.Must(user.Apply(notes, pinned))
		s.AwaitWrite(notes, time.Minute)
		time.Sleep(45 * time.Second) // for a replica that is in sync, and writes that it lacks
		primary.CutPower()
		time.Sleep(time.Minute)
		s.Must(user.verb("delete deployment notes", func(ctx context.Context, c *Client) error {
			return c.Kube.AppsV1().Deployments(namespace).Delete(ctx, notes, metav1.DeleteOptions{})
		}))
		time.Sleep(time.Minute)
		user.CheckStatus()
		primary.Start()
		s.Must(user.Apply(notes, pinned))
		s.AwaitWrite(notes, 2*time.Minute)
		s.Must(is(s.Lost(notes), 0))
	})
}
