package traffic

import (
	"context"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/control/rollout"
)

// counter counts the answers of a new version and of what it is to replace.
func (r *Splitter) counter(set, hash string) func(group string, failed bool) {
	return func(group string, failed bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		a := r.answers[set]
		if a == nil {
			a = &rollout.Answers{}
			r.answers[set] = a
		}
		c := &a.Old
		if group == hash {
			c = &a.New
		}
		c.Requests++
		if failed {
			c.Failed++
		}
	}
}

// Counted are the answers that this peer's Ingresses gave.
func (r *Splitter) Counted() map[string]rollout.Answers {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make(map[string]rollout.Answers, len(r.answers))
	for set, a := range r.answers {
		all[set] = *a
	}
	return all
}

// answersTime is how long the leader waits for what a peer has Counted.
const answersTime = time.Second

// Total adds up what the living peers have counted. One that does not answer in time is left out.
func (r *Splitter) Total(ctx context.Context) map[string]rollout.Answers {
	ctx, cancel := context.WithTimeout(ctx, answersTime)
	defer cancel()
	all := r.Counted()
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, peer := range r.cfg.Peers() {
		asked.Go(func() {
			theirs, err := r.cfg.Ask(ctx, peer)
			if err != nil {
				r.cfg.Log.Debug("answers of a peer are not known", "peer", peer, "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for set, a := range theirs {
				sum := all[set]
				sum.Add(a)
				all[set] = sum
			}
		})
	}
	asked.Wait()
	return all
}
