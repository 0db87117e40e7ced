package history

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

// Metrics of a series.
const (
	cpu    = "cpu"
	memory = "memory"
	disk   = "disk"
)

// key names a track: one metric of one node, workload or claim.
type key struct{ of, kind, namespace, name, metric string }

// track has values only for the hours in which there were some, so that a Job of a minute costs an hour and not a day.
type track struct {
	hours []*hour // oldest first; never empty
	last  int     // the newest minute with a value
}

type hour struct {
	number  int
	minutes [60]float32 // NaN: no value
}

const (
	// budget is the memory of all tracks in bytes: a whole day of 110 workloads, each with a claim.
	budget = 2_450_000
	// What the heap gives an hour with its pointer, and a track with its place in the map but without its names.
	hourCost, trackCost = 256 + 16, 400

	keptMinutes = int(adminapi.UsageKept / time.Minute)
)

// store is a day of values within [budget]. Minutes are counted from any beginning, and never go back.
type store struct{ tracks map[key]*track }

func none() float32 { return float32(math.NaN()) }

func isNone(v float32) bool { return v != v }

// put notes the values of a minute.
func (s *store) put(minute int, values map[key]float32) {
	for k, v := range values {
		s.track(k).put(minute, v)
	}
	s.trim(minute)
}

// track returns that of a key, which is new if there was none.
func (s *store) track(k key) *track {
	if s.tracks == nil {
		s.tracks = map[key]*track{}
	}
	if s.tracks[k] == nil {
		// A name may be a part of a larger string, which it would keep alive.
		k.kind, k.namespace, k.name = strings.Clone(k.kind), strings.Clone(k.namespace), strings.Clone(k.name)
		s.tracks[k] = &track{}
	}
	return s.tracks[k]
}

func (t *track) put(minute int, v float32) {
	if len(t.hours) == 0 || t.hours[len(t.hours)-1].number != minute/60 {
		h := &hour{number: minute / 60}
		for i := range h.minutes {
			h.minutes[i] = none()
		}
		t.hours = append(t.hours, h)
	}
	t.hours[len(t.hours)-1].minutes[minute%60], t.last = v, minute
}

// read returns so many minutes up to last, the newest first.
func (t *track) read(last, minutes int) []float32 {
	out := slices.Repeat([]float32{none()}, minutes)
	for _, h := range t.hours {
		for i, v := range h.minutes {
			if back := last - (h.number*60 + i); back >= 0 && back < minutes {
				out[back] = v
			}
		}
	}
	return out
}

func (t *track) cost(k key) int {
	return trackCost + (len(k.kind)+len(k.namespace)+len(k.name))*9/8 + len(t.hours)*hourCost
}

// trim keeps the store within a day and its budget. What has ended goes first, then the oldest hours of all.
func (s *store) trim(minute int) {
	first := (minute - keptMinutes - 1) / 60
	size := s.dropBefore(first)
	if size <= budget {
		return
	}
	// A map keeps the room of what was deleted from it.
	defer func() { s.tracks = maps.Collect(maps.All(s.tracks)) }()
	for _, c := range s.ended(minute) {
		size -= s.tracks[c.key].cost(c.key)
		if delete(s.tracks, c.key); size <= budget {
			return
		}
	}
	for first = max(first, 0); size > budget && first < minute/60; {
		first++
		size = s.dropBefore(first)
	}
}

// dropBefore forgets the hours before one, and returns the size of the rest.
func (s *store) dropBefore(first int) (size int) {
	for k, t := range s.tracks {
		if t.hours = slices.DeleteFunc(t.hours, func(h *hour) bool { return h.number < first }); len(t.hours) == 0 {
			delete(s.tracks, k)
		} else {
			size += t.cost(k)
		}
	}
	return size
}

// candidate is a track that may be given up.
type candidate struct {
	key
	worth, last int
}

// ended are the tracks without a value in this minute, in the order in which they are given up: Jobs and bare pods,
// whose names do not come back, before the others, and among equals what ended first.
func (s *store) ended(minute int) (all []candidate) {
	for k, t := range s.tracks {
		c := candidate{key: k, last: t.last}
		if k.kind != "Job" && k.kind != "Pod" {
			c.worth = 1
		}
		if t.last < minute {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(a.worth-b.worth, a.last-b.last) })
	return all
}
