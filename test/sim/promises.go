package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

// AwaitHealthy returns when all peers serve, agree on their state, and find nothing wrong. Writes that a failover has
// lost are a problem until the user decides on them, as [Peer.FollowAdvice] does.
func (s *Site) AwaitHealthy() {
	s.Await(10*time.Minute, "a site in which nothing is wrong", func() error {
		digests := map[int64]string{}
		for _, p := range s.Peers {
			status, err := p.Status()
			switch {
			case err != nil:
				return fmt.Errorf("%s: %w", p.Name, err)
			case len(status.Problems) > 0:
				return fmt.Errorf("%s says:\n%s", p.Name, list(status.Problems))
			case !status.Quorum:
				return fmt.Errorf("%s has no quorum", p.Name)
			case digests[status.Revision] != "" && digests[status.Revision] != status.Digest:
				s.Fatalf("the peers have different states at revision %d", status.Revision)
			}
			digests[status.Revision] = status.Digest
		}
		if len(digests) > 1 {
			return errors.New("the peers are at different revisions")
		}
		return nil
	})
}

// AwaitProtected is [Site.AwaitHealthy] for a site that would also survive the loss of any machine.
func (s *Site) AwaitProtected() {
	s.Await(5*time.Minute, "a site that would survive a loss", func() error {
		status, err := s.Peers[0].Status()
		if err == nil && !status.Survival.Survives {
			err = fmt.Errorf("%s %v", status.Survival.Summary, status.Survival.Risks)
		}
		return err
	})
	s.AwaitHealthy()
}

func list(problems []adminwire.Problem) string {
	var text strings.Builder
	for _, p := range problems {
		fmt.Fprintf(&text, "    [%s] %s\n        what to do: %s\n", p.ID, p.What, p.Do)
	}
	return text.String()
}

// describe is what a user would look at on each peer: the status and the pods.
func (s *Site) describe() string {
	var text strings.Builder
	for _, p := range s.Serving() {
		status, err := p.Status()
		pods, unlisted := p.Pods("")
		fmt.Fprintf(&text, "  %s says (quorum: %t, errors: %v):\n%s", p.Name, status.Quorum, errors.Join(err, unlisted), list(status.Problems))
		for _, pod := range pods {
			fmt.Fprintf(&text, "    pod %s on %q: %s, ready: %t, deleted: %t\n", pod.Name, pod.Spec.NodeName, pod.Status.Phase,
				isReady(pod), pod.DeletionTimestamp != nil)
		}
	}
	return text.String()
}

func isReady(pod v1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c v1.PodCondition) bool {
		return c.Type == v1.PodReady && c.Status == v1.ConditionTrue
	})
}

// AwaitReplicas returns when so many pods of an application are ready, as a peer knows them, and it has no others that run.
func (p *Peer) AwaitReplicas(app string, want int, within time.Duration) (ready []v1.Pod) {
	p.site.Await(within, fmt.Sprintf("%d ready pods of %s", want, app), func() error {
		pods, err := p.Pods(app)
		ready = slices.DeleteFunc(pods, func(pod v1.Pod) bool { return !isReady(pod) || pod.DeletionTimestamp != nil })
		if err == nil && len(ready) != want {
			err = lateError(func() string { return fmt.Sprintf("there are %d\n%s", len(ready), p.site.describe()) })
		}
		return err
	})
	return ready
}

// lateError is an error whose text costs, and is needed only if the run fails.
type lateError func() string

func (e lateError) Error() string { return e() }

// CheckKept fails unless each lost write is still on the disk that has acknowledged it, and `volumes kept` lists its claim.
// That holds for a site without faults, until the user discards such data.
func (s *Site) CheckKept() {
	for _, j := range s.records.copies() {
		for _, l := range s.records.undiscarded(j) {
			holder := s.Peer(l.writes[0].machine)
			files, err := holder.machine.VolumeFiles(j.file)
			s.Must(err)
			for _, w := range l.writes {
				if !slices.ContainsFunc(files, func(content []byte) bool { return bytes.Contains(content, []byte(w.line)) }) {
					s.Fatalf("%s has not kept its write to %s of %s, which the failover has lost", holder.Name, j.claim, s.clock(w.at))
				}
			}
			s.Await(time.Minute, "the lost writes of "+j.claim+" to be listed", func() error {
				kept, err := ask(holder, func(ctx context.Context, c *Client) (inventory.KeptData, error) { return c.Admin.Kept(ctx) })
				if err == nil && !slices.ContainsFunc(kept.Items, func(k inventory.Kept) bool { return k.Claim == namespace+"/"+j.claim }) {
					err = fmt.Errorf("the kept data is %+v", kept)
				}
				return err
			})
		}
	}
}

// firstProblem is err, or else the problems as one; nil if there are none.
func firstProblem(problems []adminwire.Problem, err error) error {
	if err == nil && len(problems) > 0 {
		return errors.New("\n" + list(problems))
	}
	return err
}
