package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/test/sim/internal/machine"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// promise is what the user may count on for the claims of a pod. The zero value is the default: no synced write is lost.
type promise struct {
	waived bool      // the claims are asynchronous
	since  time.Time // when they stopped being so
	strict time.Time // when they became strict; zero: they are not
}

func (p promise) covers(w write) bool { return !p.waived && w.at.After(p.since) }

// Expect has the records hold a pod's claims to a synchrony from now on. claim is its first one.
func (s *Site) Expect(claim string, synchrony lifecycle.Synchrony) {
	s.records.mu.Lock()
	defer s.records.mu.Unlock()
	was := s.records.promises[claim]
	next := promise{waived: synchrony == "", since: was.since}
	if was.waived {
		next.since = time.Now()
	}
	if synchrony == lifecycle.Strict {
		next.strict = cmp.Or(was.strict, time.Now())
	}
	s.records.promises[claim] = next
}

func (r *records) promised(group string) promise {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.promises[group]
}

// lossless tells whether all writes so far were promised to stay, and the user has given up none.
func (r *records) lossless() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, j := range r.journals {
		if !r.promises[j.group].covers(write{at: j.began}) {
			return false
		}
	}
	return len(r.accepted) == 0
}

// Synchronize is `volumes synchronous` for some claims of one pod, beginning with its first. "" is off.
func (p *Peer) Synchronize(to lifecycle.Synchrony, claims ...string) error {
	s, text := p.site, cmp.Or(string(to), "false")
	if to == "" || to == lifecycle.Synchronous && !s.records.promised(claims[0]).waived {
		s.Expect(claims[0], to) // a command that fails may still take effect
	}
	return p.verb(fmt.Sprintf("volumes synchronous %s %s", claims, text), func(ctx context.Context, c *Client) error {
		patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q}}}`, volume.SynchronousAnnotation, text)
		for _, claim := range claims {
			if _, err := c.Kube.CoreV1().PersistentVolumeClaims(namespace).Patch(ctx, claim, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
				return err
			}
		}
		for backoff.Sleep(ctx, time.Second) {
			if r, err := p.record(claims[0], time.Second); err == nil && r.Synchronous == to {
				s.Expect(claims[0], to)
				return nil
			}
		}
		return errors.New("the volume has not followed yet")
	})
}

// record is that of a claim's volume, as the peer knows it.
func (p *Peer) record(claim string, within time.Duration) (lifecycle.Record, error) {
	return ask(p, func(ctx context.Context, c *Client) (none lifecycle.Record, _ error) {
		ctx, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		pvc, err := c.Kube.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, claim, metav1.GetOptions{})
		if err != nil {
			return none, err
		}
		pv, err := c.Kube.CoreV1().PersistentVolumes().Get(ctx, pvc.Spec.VolumeName, metav1.GetOptions{})
		if err != nil {
			return none, err
		}
		return volume.RecordOf(pv, pvc), nil
	})
}

// Mirrors are the peers that would take a synchronous claim over by themselves; none if the peer does not say so at once.
func (p *Peer) Mirrors(claim string) (all []*Peer) {
	r, _ := p.record(claim, 100*time.Millisecond)
	for _, name := range r.InSync {
		if r.Synchronous != "" && !r.Pinned {
			all = append(all, p.site.Peer(name))
		}
	}
	return all
}

// CheckMirrors fails if a copy is recorded as in sync although its disk lacks the last acknowledged write. That is the
// claim of the safety argument in docs/design/synchronous.md, and shows without a failover.
func (p *Peer) CheckMirrors() {
	s := p.site
	for _, j := range s.records.copies() {
		if !s.records.promised(j.group).covers(j.last) || s.records.hasAccepted(j.group, j.last) {
			continue
		}
		for _, mirror := range p.Mirrors(j.claim) {
			if !s.holds(mirror.machine, j.file, j.last) && p.catchUp() && slices.Contains(p.Mirrors(j.claim), mirror) {
				s.Fatalf("the copy of %s on %s is recorded as in sync, but lacks the write that %s has acknowledged at %s", j.claim,
					mirror.Name, j.last.machine, s.clock(j.last.acknowledged))
			}
		}
	}
}

// catchUp tells whether the peer has read all that the cluster has recorded so far. Reads alone need no quorum.
func (p *Peer) catchUp() bool {
	return p.Do(func(ctx context.Context, c *Client) error {
		ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		return c.Apply(ctx, fmt.Sprintf("{apiVersion: v1, kind: ConfigMap, metadata: {name: now}, data: {at: %q}}", time.Now()))
	}) == nil
}

func (s *Site) holds(m *machine.Machine, file string, w write) bool {
	has, err := m.Holds(file, []byte(w.line))
	s.Must(err)
	return has
}

// checkStrict fails if only one machine has a write that a strict claim acknowledges.
func (r *records) checkStrict(j *journal, w write) {
	if since := r.promised(j.group).strict; !since.IsZero() && w.at.After(since) &&
		!slices.ContainsFunc(r.site.Peers, func(p *Peer) bool { return p.Name != w.machine && r.site.holds(p.machine, j.file, w) }) {
		r.site.Fatalf("%s is strict, and has acknowledged a write that only %s has", j.claim, w.machine)
	}
}
