package loss

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/volume"
)

// Outcome is what became of the workloads of a machine that went.
type Outcome struct {
	Victim        string
	Before, After map[string]v1.Pod        // by workload; After is when the machine is back and all is steady
	Took          map[string]time.Duration // by workload, until a pod was Ready elsewhere, if the way moves them
	Successors    map[string][]types.UID   // by workload: all other pods that were seen
	VolumeMoves   int
}

// afterwards is how long a machine that is back is watched for a move that comes late: longer than an eviction takes.
const afterwards = 8 * time.Second

// Lose brings the pods to one machine, has that go in one way, and brings it back. Time counts from the loss; for a
// site without power, from the start of its daemons.
func (s *Site) Lose(ctx context.Context, w Way) (o Outcome, err error) {
	var other string
	if o.Victim, other, o.Before, err = s.Gather(ctx, w.Leader); err != nil {
		return o, fmt.Errorf("bring the pods to one machine: %w", err)
	}
	o.Took, o.Successors = map[string]time.Duration{}, map[string][]types.UID{}
	before, err := s.volume(ctx, other)
	if err != nil {
		return o, err
	}
	if err := s.goAndReturn(ctx, w, other, &o); err != nil {
		return o, err
	}
	for back := time.Now(); w.Back > 0 && time.Since(back) < afterwards && ctx.Err() == nil; time.Sleep(150 * time.Millisecond) {
		_ = s.look(ctx, other, &o, back) // there may be no leader yet; what stays wrong is found below
	}
	if err := until(ctx, func() error { o.After, err = s.steady(ctx, other); return err }); err != nil {
		return o, fmt.Errorf("with the machine back: %w", err)
	}
	after, err := s.volume(ctx, other)
	if err == nil {
		o.VolumeMoves = moves(before, after)
	}
	return o, err
}

func (s *Site) goAndReturn(ctx context.Context, w Way, observer string, o *Outcome) error {
	began, gone, done := time.Now(), make(chan struct{}), make(chan error, 1)
	go func() { // a machine that announces its end takes its time, and pods move meanwhile
		err := w.gone(s.lab, ctx, o.Victim)
		close(gone)
		if w.waits() && err == nil {
			err = until(ctx, func() error {
				_, err := s.lab.Run(ctx, observer, "rookery", "volumes", "promote", Namespace+"/data-"+Volume+"-0", "--yes")
				return err
			})
		}
		if w.Back > 0 {
			time.Sleep(w.Back)
			err = errors.Join(err, w.back(s.lab, ctx, o.Victim))
		}
		done <- err
	}()
	if w.Sign == Unmet {
		<-gone
		began = time.Now()
	}
	var err error
	if w.Moves {
		err = until(ctx, func() error { return s.look(ctx, observer, o, began) })
	}
	if err = errors.Join(err, <-done); w.Back == 0 {
		err = errors.Join(err, w.back(s.lab, ctx, o.Victim))
	}
	return err
}

// look notes new pods, and is nil once each workload has had one Ready elsewhere.
func (s *Site) look(ctx context.Context, observer string, o *Outcome, since time.Time) error {
	pods, err := s.Pods(ctx, observer)
	for _, pod := range pods {
		name := pod.Labels["app"]
		if pod.UID != o.Before[name].UID && !slices.Contains(o.Successors[name], pod.UID) {
			o.Successors[name] = append(o.Successors[name], pod.UID)
		}
		if Serves(pod) && pod.Spec.NodeName != o.Victim && o.Took[name] == 0 {
			o.Took[name] = time.Since(since)
		}
	}
	if err == nil && len(o.Took) < len(Workloads()) {
		err = fmt.Errorf("of %v only these are Ready elsewhere: %v", Workloads(), o.Took)
	}
	return err
}

// moves counts how often a volume has had another primary.
func moves(before, after *v1.PersistentVolume) (n int) {
	was, is := volume.RecordOf(before, nil), volume.RecordOf(after, nil)
	at := was.Primary()
	for _, epoch := range is.History {
		if epoch.Number > was.Epoch().Number && epoch.Primary != at {
			at, n = epoch.Primary, n+1
		}
	}
	return n
}
