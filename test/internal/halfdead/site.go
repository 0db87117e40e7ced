package halfdead

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

const (
	// Onset is by when a fault has reached the client if it is going to: two fencing leases.
	Onset = 26 * time.Second
	// Steady is how long a client has to be answered to count as recovered: more than a flapping link's period.
	Steady = 12 * time.Second
	// patience is for what a whole cluster has to do, on a busy machine.
	patience = 3 * time.Minute
	// maxLag is what a failover may lose: the default of rookery.io/max-lag.
	maxLag = time.Minute
)

// Site is a cluster with a ledger that serves, which takes one fault after the other.
type Site struct {
	cluster *labtest.Cluster
	ledger  ledger.Ledger
}

// Deploy starts the ledger in a lab of [Options].
func Deploy(ctx context.Context, l *lab.Lab) (*Site, error) {
	app := ledger.Ledger{Namespace: "halfdead", Class: "replicated", Dir: filepath.Join(l.Dir, "ledger"), Serves: true}
	if err := os.Mkdir(app.Dir, 0o755); err != nil {
		return nil, err
	}
	_, err := l.Run(ctx, "h1", "sh", "-c", `printf %s "$0" | rookery apply -f -`, app.Manifest())
	return &Site{cluster: &labtest.Cluster{Lab: l}, ledger: app}, err
}

// Row is a fault of the peer that has the pod and the primary. A link is that to the leader, or from the leader to the
// copy's peer.
type Row struct {
	Fault
	OnLeader bool
}

func (r Row) String() string {
	if r.OnLeader {
		return r.Fault.String() + "/leader"
	}
	return r.Fault.String() + "/follower"
}

// Rows are each fault on a follower and on the leader.
func Rows() (all []Row) {
	for _, f := range Faults() {
		all = append(all, Row{f, false}, Row{f, true})
	}
	return all
}

// Outcome is what was seen from outside. Times count from the fault; what has not happened has the time of giving up.
type Outcome struct {
	Answered time.Duration // until the client is answered steadily; 0 if no request failed
	Named    time.Duration // until the first line of status on a healthy peer has the host and the cause
	Line     string        // that line, or the last one
	// Unanswered and Unnamed say why it was given up.
	Unanswered, Unnamed error
	// Violations are two writers, torn volumes and too great a loss, since Deploy.
	Violations []string
}

// Try places the pod, injects the fault, watches for at most so long, cures it, and waits until the cluster is whole.
// After an error the site is of no more use; the outcome is nil if that came before the fault.
func (s *Site) Try(ctx context.Context, r Row, within time.Duration) (*Outcome, error) {
	client := StartClient(ctx, s.cluster.Lab)
	defer client.Stop()
	at, err := s.place(ctx, client, r.OnLeader)
	if err != nil {
		return nil, fmt.Errorf("place the pod: %w", err)
	}
	began := time.Now()
	if err := errors.Join(s.ledger.ExcuseRefusals(r.RefusesWrites()), r.Inject(ctx, at)); err != nil {
		return nil, fmt.Errorf("inject the fault: %w", err)
	}
	o := s.watch(ctx, client, r.Fault, at, began, within)
	if err = r.Cure(ctx, at); err == nil {
		_, _, err = s.settle(ctx, client)
	}
	if err != nil {
		err = fmt.Errorf("after the cure: %w", err)
	}
	return o, errors.Join(err, s.audit(o))
}

func (s *Site) watch(ctx context.Context, c *Client, f Fault, at Target, began time.Time, within time.Duration) *Outcome {
	o, healthy := &Outcome{}, third(at.Host, at.Other)
	o.Unnamed = poll.Retry(ctx, within, time.Second, func() error {
		out, err := s.cluster.Run(ctx, healthy, "rookery", "status")
		if o.Line, _, _ = strings.Cut(out, "\n"); err == nil && !f.namedIn(o.Line, at) {
			err = fmt.Errorf("status on %s begins with %q, want %s and %q", healthy, o.Line, at.Host, f.cause)
		}
		return err
	})
	o.Named = time.Since(began)
	time.Sleep(Onset - o.Named)
	o.Unanswered = poll.Retry(ctx, within-time.Since(began), 200*time.Millisecond, func() error {
		since, _ := c.Streak() // Steady has the error
		o.Answered = max(since.Sub(began), 0)
		return c.Steady(Steady)
	})
	if o.Unanswered != nil {
		o.Answered = time.Since(began)
	}
	return o
}

// third is the peer that is neither of two.
func third(a, b string) string {
	return slices.DeleteFunc([]string{"h1", "h2", "h3"}, func(p string) bool { return p == a || p == b })[0]
}

// place moves the pod with its volumes to the leader, or away from it.
func (s *Site) place(ctx context.Context, c *Client, onLeader bool) (Target, error) {
	for range 5 {
		leader, v, err := s.settle(ctx, c)
		if err != nil {
			return Target{}, err
		}
		at := Target{Lab: s.cluster.Lab, Host: v.Peer, Other: leader}
		if v.Peer == leader {
			at.Other = v.Copies[0].Peer
		}
		if onLeader == (v.Peer == leader) {
			return at, nil
		}
		_, err = s.cluster.Run(ctx, leader, "rookery", "volumes", "move", v.Claim, at.Other, "--timeout", patience.String())
		if err != nil {
			return Target{}, err
		}
	}
	return Target{}, errors.New("the leader changes with every move")
}

// settle waits until the client is answered, the copies have the pod's writes, and no peer's status has a problem. It
// returns the leader and one of the volumes.
func (s *Site) settle(ctx context.Context, c *Client) (leader string, v labtest.Volume, err error) {
	err = poll.Retry(ctx, patience, time.Second, func() error {
		all, err := s.cluster.Volumes(ctx, "h1", s.ledger.Namespace)
		j, unread := s.ledger.Read()
		if err := errors.Join(err, unread, c.Steady(time.Second)); err != nil {
			return err
		}
		if len(all) != len(ledger.Claims()) {
			return fmt.Errorf("the ledger's volumes are %+v", all)
		}
		for _, v = range all {
			if v.Peer != j.Last().Peer {
				return fmt.Errorf("the pod writes on %s, and %s is on %s", j.Last().Peer, v.Claim, v.Peer)
			}
			if err := v.Copied(time.Now().Add(j.Last().Began - ledger.Now())); err != nil {
				return err
			}
		}
		leader, err = s.content(ctx)
		return err
	})
	return leader, v, err
}

// content returns the leader if no peer has a problem. It discards what a failover has set aside, as a person would.
func (s *Site) content(ctx context.Context) (leader string, err error) {
	for _, h := range s.cluster.Peers() {
		status, err := s.cluster.Status(ctx, h.Name)
		if err != nil {
			return "", err
		}
		if leader = status.Leader; leader == "" || len(status.Problems) > 0 {
			kept, err := s.cluster.Kept(ctx, h.Name, s.ledger.Namespace)
			if len(kept) > 0 {
				_, err = s.cluster.Run(ctx, h.Name, "rookery", "volumes", "discard", kept[0].ID, "--yes")
			}
			return "", errors.Join(fmt.Errorf("%s has the leader %q and the problems %q", h.Name, leader, status.Problems), err)
		}
	}
	_, err = s.cluster.Run(ctx, leader, "rookery", "wait", "--for=condition=Ready", "nodes", "--all")
	return leader, err
}

func (s *Site) audit(o *Outcome) error {
	j, err := s.ledger.Read()
	if err != nil {
		return err
	}
	losses, faults, err := j.Audit()
	o.Violations = slices.Compact(faults)
	for _, loss := range losses {
		if loss.Span() > maxLag {
			o.Violations = append(o.Violations, loss.String())
		}
	}
	return err
}
