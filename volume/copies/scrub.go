package copies

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/internal/tick"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/store/engine"
)

const (
	// scrubEvery is how often all data is read. scrubAfter is the pause after the daemon's start, and after a failure.
	scrubEvery, scrubAfter = 7 * 24 * time.Hour, time.Hour
	// countEvery is how often the error counters are read.
	countEvery = 2 * time.Second
)

// scrubber reads this peer's volumes and copies: on a schedule, on request, and when the error counters rise.
type scrubber struct {
	job
	registry *registry
	receiver *receiver
	volumes  func() (all, damaged []string) // see [Copier.scrubbable]
	requests chan scrubRequest
	last     struct { // the last scrub of all volumes, as it is on the disk
		Ended  time.Time `json:"ended"`
		Errors uint64    `json:"errors"` // the counters that it accounts for
	}

	mu     sync.Mutex
	found  map[string]finding // by volume
	failed string
}

type scrubRequest struct {
	only   []string
	answer chan<- inventory.Scrub
}

type finding struct {
	inventory.Damage
	at time.Duration
}

// Scrub has a peer read all its volumes and copies at full speed, and mend what it can. That goes on if ctx ends.
// With names, it reads only those, as far as it has them.
func (c *Copier) Scrub(ctx context.Context, peer string, only ...string) (result inventory.Scrub, err error) {
	if peer != c.cfg.Peer {
		err = c.remote.ask(ctx, peer, http.MethodPost, "scrub?"+url.Values{"volume": only}.Encode(), nil, &result)
		return result, err
	}
	if err := c.soon(ctx, func(*lifecycle.View) error { return c.state.broken }); err != nil {
		return result, err
	}
	for requests, answer := c.scrubs.requests, make(chan inventory.Scrub, 1); ; requests = nil {
		select {
		case requests <- scrubRequest{only, answer}:
		case result = <-answer:
			return result, nil
		case <-ctx.Done():
			return result, ctx.Err()
		}
	}
}

func (s *scrubber) file() string { return filepath.Join(s.cfg.Dir, "scrub.json") }

func (s *scrubber) run(ctx context.Context) {
	data, err := os.ReadFile(s.file())
	if err == nil {
		err = json.Unmarshal(data, &s.last)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.cfg.Log.Warn("it is not known when the volumes were last scrubbed, so that is done soon", "err", err)
	}
	// Damage that stays is read again less and less often. Counters that keep rising take a tenth of the time at most.
	var rested, retry time.Duration
	attempts, scheduled := 0, scrubAfter
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-s.requests:
			r.answer <- s.requested(ctx, r.only)
			continue
		case <-time.After(tick.Next(countEvery)):
		}
		began := s.now()
		switch all, damaged := s.volumes(); {
		case len(all) == 0 || began < rested:
			continue
		case s.errors() != s.last.Errors:
			s.all(ctx, false, false)
		case began > scheduled && time.Since(s.last.Ended).Abs() > scrubEvery:
			s.slowly(ctx)
			scheduled = s.now() + scrubAfter
			continue
		case len(damaged) == 0:
			attempts = 0
			continue
		case began < retry:
			continue
		default:
			if failed := s.some(ctx, damaged, false).Failed; failed != "" {
				s.cfg.Log.Warn("a damaged volume is not read again", "err", failed)
			}
		}
		if retry = s.now() + backoff.Delay(attempts, countEvery, 5*time.Minute); attempts > 0 {
			rested = s.now() + max(10*(s.now()-began), lifecycle.Every)
		}
		attempts++
	}
}

func (s *scrubber) requested(ctx context.Context, only []string) inventory.Scrub {
	if all, _ := s.volumes(); len(only) > 0 {
		return s.some(ctx, slices.DeleteFunc(all, func(name string) bool { return !slices.Contains(only, name) }), false)
	}
	s.mu.Lock()
	clear(s.found) // a person knows of it; what is still damaged is in the ledger
	s.mu.Unlock()
	return s.all(ctx, false, true)
}

// slowly is a scheduled scrub. It gives way to a fast one as soon as there is a reason for that.
func (s *scrubber) slowly(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	known := s.last.Errors
	watching.Go(func() {
		defer cancel()
		for ctx.Err() == nil && len(s.requests) == 0 && s.errors() == known {
			backoff.Sleep(ctx, countEvery)
		}
	})
	s.all(ctx, true, true)
}

// checksummed returns the engines that have checksums.
func (s *scrubber) checksummed() []engine.Engine {
	return slices.DeleteFunc(engine.SetOf(s.shelf.opened()).Engines(), func(e engine.Engine) bool { return e.Checksums == nil })
}

func (s *scrubber) errors() (sum uint64) {
	for _, e := range s.checksummed() {
		n, err := e.Checksums.Errors()
		if sum += n; err != nil {
			s.cfg.Log.Warn("the error counters of the volumes' disk cannot be read", "err", err)
		}
	}
	return sum
}

// byKernel has the kernel scrub the pools that have checksums, and tells whether they are all undamaged.
func (s *scrubber) byKernel(ctx context.Context, slow bool) bool {
	all := true
	for _, e := range s.checksummed() {
		whole, err := e.Checksums.Scrub(ctx, slow)
		if all = all && whole; err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn("the kernel does not scrub the pool, so its files are read", "err", err)
		}
	}
	return all
}

// scrubbable are the volumes of which this peer has replicated data, the ones that pods use first.
func (c *Copier) scrubbable() (all, damaged []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var copies []string
	for name, l := range c.state.local {
		switch {
		case l.Head.Snapshot == "" || l.Kept != nil || c.state.records.byName[name] == nil:
			continue
		case l.Files:
			all = append(all, name)
		default:
			copies = append(copies, name)
		}
		if l.Damaged != "" {
			damaged = append(damaged, name)
		}
	}
	return append(all, copies...), damaged
}

// all scrubs all volumes. The kernel, if it is to be asked, reads shared blocks only once, but names no files.
func (s *scrubber) all(ctx context.Context, slow, kernel bool) (result inventory.Scrub) {
	all, damaged := s.volumes()
	if len(all) == 0 {
		return result
	}
	suspects, counted := all, s.errors()
	if kernel && s.byKernel(ctx, slow) {
		suspects = slices.DeleteFunc(slices.Clone(all), func(name string) bool {
			return s.shelf.engine(name).Checksums != nil && !slices.Contains(damaged, name)
		})
	}
	result = s.some(ctx, suspects, slow)
	if result.Volumes = len(all); ctx.Err() != nil {
		return result
	}
	if result.Failed == "" {
		if s.last.Ended = time.Now(); len(result.Damage) == 0 {
			s.last.Errors = counted
		}
		if err := s.note(all); err != nil {
			result.Failed = err.Error()
		}
	}
	s.cfg.Log.Info("volumes were scrubbed", "volumes", len(all), "damaged", len(result.Damage), "failed", result.Failed)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed = result.Failed
	return result
}

// note writes that all volumes were scrubbed, and deletes the checksums of others.
func (s *scrubber) note(volumes []string) error {
	data, err := json.Marshal(s.last)
	if err != nil {
		return err
	}
	files, err := os.ReadDir(s.cfg.Dir)
	for _, f := range files {
		if name, is := strings.CutSuffix(f.Name(), sumsSuffix); is && !slices.Contains(volumes, name) {
			err = errors.Join(err, os.Remove(filepath.Join(s.cfg.Dir, f.Name())))
		}
	}
	return errors.Join(err, durable.Replace(s.file(), data))
}

func (s *scrubber) some(ctx context.Context, names []string, slow bool) (result inventory.Scrub) {
	for _, name := range names {
		found, err := mender{scrubber: s, name: name, slow: slow}.run(ctx)
		if all, _ := s.volumes(); err != nil && slices.Contains(all, name) {
			result.Failed = fmt.Sprintf("read the volume of %s: %v", found.Claim, err)
		}
		if found.Files != "" {
			result.Damage, s.last.Errors = append(result.Damage, found), s.errors() // its own reads have counted too
			s.mu.Lock()
			s.found[name] = finding{found, s.now()}
			s.mu.Unlock()
		}
	}
	return result
}

// findings are [Inventory.Damage] and [Inventory.Unscrubbed].
func (s *scrubber) findings() (map[string]inventory.Damage, string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.found, func(_ string, f finding) bool { return s.now()-f.at > 24*time.Hour })
	all := map[string]inventory.Damage{}
	for name, f := range s.found {
		all[name] = f.Damage
	}
	return all, s.failed
}
