package sim

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume/files/fileops"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// logSize returns the size of the service's log in a claim. more has further parameters of the request.
func (p *Peer) logSize(claim, more string) int64 {
	f, err := ask(p, func(ctx context.Context, c *Client) (f fileops.File, err error) {
		path := "namespaces/" + namespace + "/files/" + claim + "?op=summary&path=" + serviceLog + more
		return f, c.call(ctx, http.MethodGet, path, nil, &f)
	})
	p.site.Must(err)
	return f.Size
}

// Only a replica is left of a deleted claim, and its last writes are in its journal. They are there when the kept data is
// read, restored under another name, and restored over a new claim.
func TestAKeptReplicaHasItsJournal(t *testing.T) {
	Run(t, 3, func(s *Site) {
		primary := s.Peers[1]
		withNotes(s, primary)
		s.AwaitProtected()
		mirror := primary.CopyOf(notes)
		user := s.Peers[0]
		if user == mirror {
			user = s.Peers[2]
		}
		time.Sleep(30 * time.Second)
		written := user.logSize(notes, "")

		primary.CutLink(mirror) // so that the last snapshot does not arrive
		s.Must(user.verb("delete deployment,pvc notes", func(ctx context.Context, c *Client) error {
			return errors.Join(c.Kube.AppsV1().Deployments(namespace).Delete(ctx, notes, metav1.DeleteOptions{}),
				c.Kube.CoreV1().PersistentVolumeClaims(namespace).Delete(ctx, notes, metav1.DeleteOptions{}))
		}))
		time.Sleep(time.Minute)
		primary.CutPower()
		time.Sleep(time.Minute)
		kept, err := ask(user, func(ctx context.Context, c *Client) (inventory.KeptData, error) { return c.Admin.Kept(ctx) })
		s.Must(errors.Join(err, is(len(kept.Items), 1)))
		s.Must(is(kept.Items[0].Peers[0], mirror.Name))
		id := kept.Items[0].ID

		hasAll := func(what string, size int64) {
			if size < written {
				s.Fatalf("%s has %d bytes of %d", what, size, written)
			}
		}
		restore := func(body map[string]any) {
			s.Must(user.verb("volumes restore "+id, func(ctx context.Context, c *Client) error {
				return c.Post(ctx, "kept/"+id+"/restore", body, nil)
			}))
			time.Sleep(time.Minute)
		}
		hasAll("the kept data", user.logSize(notes, "&kept="+id))

		restore(map[string]any{"as": "other"})
		hasAll("the other claim", user.logSize("other", ""))

		s.Must(user.Apply(notes, `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: notes, annotations:
  {volume.kubernetes.io/selected-node: `+user.Name+`}}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`))
		time.Sleep(30 * time.Second)
		restore(map[string]any{"replace": []string{namespace + "/" + notes}})
		hasAll("the new claim", user.logSize(notes, ""))
	})
}
