package monitor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/google/renameio/v2"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

const (
	// kept is how long an ended problem is remembered.
	kept = 6 * 7 * 24 * time.Hour
	// maxEnded bounds the ended problems, and maxRepeats those of one ID, so that one that comes and goes does not push out all others.
	maxEnded, maxRepeats = 500, 25
)

// history is the problems that were raised while this peer ran.
type history struct {
	path string

	mu    sync.Mutex
	file  historyFile
	dirty bool // the file is behind
}

type historyFile struct {
	Settled  verdict             `json:"settled"`  // its stamp and time
	Problems []adminwire.Problem `json:"problems"` // by their beginning
}

// openHistory also returns the last verdict with a quorum, as far as the history has it. With an error, both are empty.
func openHistory(path string) (*history, verdict, error) {
	h := &history{path: path}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return h, verdict{}, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &h.file)
	}
	if err != nil {
		return &history{path: path}, verdict{}, fmt.Errorf("read %s: %w", path, err)
	}
	v := h.file.Settled
	v.Problems = slices.DeleteFunc(h.list(), func(p adminwire.Problem) bool { return !p.Ended.IsZero() })
	return h, v, nil
}

func (h *history) list() []adminwire.Problem {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.file.Problems)
}

// record notes what a verdict has raised or ended, and writes nothing if there is no such thing. Of a verdict without a
// quorum only that fact counts: the rest is what a part of the site believes of the other.
func (h *history) record(v verdict) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	counts := func(p adminwire.Problem) bool { return v.Quorum || p.ID == adminwire.QuorumID }
	news := map[string]adminwire.Problem{}
	for _, p := range v.Problems {
		if raised(p) && counts(p) {
			news[p.ID] = v.attributed(p)
		}
	}
	for i := range h.file.Problems {
		was := &h.file.Problems[i]
		if !was.Ended.IsZero() || !counts(*was) {
			continue
		}
		p, lasts := news[was.ID]
		if !lasts || !p.Since.Equal(was.Since) {
			was.Ended, h.dirty = v.At, true
			continue
		}
		delete(news, p.ID)
		if tellsMore(p, *was) {
			was.Story, was.Moved, h.dirty = p.Story, p.Moved, true
		}
		if p.Severity == adminwire.Critical && was.Severity != p.Severity { // it is remembered at its worst
			was.Severity, was.What, was.Do, h.dirty = p.Severity, p.What, p.Do, true
		}
	}
	for _, p := range news {
		p.Ended = time.Time{}
		h.file.Problems, h.dirty = append(h.file.Problems, p), true
	}
	if !h.dirty {
		return nil
	}
	if v.Quorum {
		h.file.Settled = verdict{Term: v.Term, Serial: v.Serial, Quorum: true, At: v.At}
	}
	h.file.Problems = pruned(h.file.Problems, v.At)
	return h.write()
}

// attributed says whose view a problem is, if that peer had no quorum: it may itself have been the one that was cut off.
func (v verdict) attributed(p adminwire.Problem) adminwire.Problem {
	if !v.Quorum {
		if p.What += " (as seen from " + v.Judge + ")"; p.Story != "" {
			p.Story = v.Judge + " was cut off from the majority, or that was down. As it saw it: " + p.Story
		}
	}
	return p
}

// tellsMore compares two stories of one problem. The later may tell less: a judge that restarts forgets what has moved.
func tellsMore(p, than adminwire.Problem) bool {
	return p.Moved > than.Moved || p.Story != "" && than.Story == ""
}

// write is called with mu.
func (h *history) write() error {
	data, err := json.Marshal(h.file)
	if err == nil {
		err = renameio.WriteFile(h.path, data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", h.path, err)
	}
	h.dirty = false
	return nil
}

// pruned is what is worth keeping, sorted by beginning. What lasts is always kept.
func pruned(all []adminwire.Problem, now time.Time) (out []adminwire.Problem) {
	slices.SortFunc(all, func(a, b adminwire.Problem) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.ID, b.ID)) })
	ended, repeats := 0, map[string]int{}
	for _, p := range slices.Backward(all) {
		if !p.Ended.IsZero() {
			if now.Sub(p.Ended) > kept || ended == maxEnded || repeats[p.ID] == maxRepeats {
				continue
			}
			ended++
			repeats[p.ID]++
		}
		out = append(out, p)
	}
	slices.Reverse(out)
	return out
}

// History is the problems of the last weeks as the peers that answer remember them, the oldest first.
func (m *Monitor) History(ctx context.Context) []adminwire.Problem {
	all := m.history.list()
	for _, theirs := range each(m.others(m.cfg.Site()), func(peer string) (theirs []adminwire.Problem) {
		if err := m.call(ctx, answerTime, peer, "GET history/own", nil, &theirs); err != nil {
			m.cfg.Log.Warn("the history of problems is without that of a peer", "peer", peer, "err", err)
		}
		return theirs
	}) {
		all = append(all, theirs...)
	}
	return merged(all)
}

// merged makes one of the entries that several peers have of a problem. A peer that was off has heard of its end late.
func merged(all []adminwire.Problem) []adminwire.Problem {
	slices.SortFunc(all, func(a, b adminwire.Problem) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.ID, b.ID)) })
	out := []adminwire.Problem{}
	for _, p := range all {
		if len(out) == 0 || out[len(out)-1].ID != p.ID || !out[len(out)-1].Since.Equal(p.Since) {
			out = append(out, p.WithObject())
			continue
		}
		have := &out[len(out)-1]
		if have.Ended.IsZero() || !p.Ended.IsZero() && p.Ended.Before(have.Ended) {
			have.Ended = p.Ended
		}
		if tellsMore(p, *have) {
			have.Story, have.Moved = p.Story, p.Moved
		}
		if p.Severity == adminwire.Critical {
			have.Severity, have.What, have.Do = p.Severity, p.What, p.Do
		}
	}
	return out
}
