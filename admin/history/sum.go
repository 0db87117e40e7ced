package history

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"math/big"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

// mostValues are in an answer whose query names no step: five minutes each for a day.
const mostValues = 288

// span is how many minutes a query is about, and how many of them make one value.
func span(q adminapi.UsageQuery) (minutes, step int) {
	up := func(d time.Duration) int { return int((min(d, adminapi.UsageKept) + time.Minute - 1) / time.Minute) }
	minutes = up(cmp.Or(q.Since, adminapi.UsageKept))
	return minutes, cmp.Or(up(q.Step), (minutes+mostValues-1)/mostValues)
}

// pack gives values the form of an [adminapi.Track].
func pack(values []float32) (skip int, packed []byte) {
	for len(values) > 0 && isNone(values[len(values)-1]) {
		values = values[:len(values)-1]
	}
	for skip < len(values) && isNone(values[skip]) {
		skip++
	}
	packed = make([]byte, 0, 4*(len(values)-skip))
	for _, v := range values[skip:] {
		packed = binary.LittleEndian.AppendUint32(packed, math.Float32bits(v))
	}
	return skip, packed
}

// Sum implements [adminapi.UsageSum].
type Sum struct {
	minutes, step int
	totals        map[key]*total
}

type total struct {
	counted       map[string]*big.Int // by peer, a bit for each minute: a sample and its copy count once
	now, capacity float32
	minutes       []float32 // the newest first
}

// NewSum returns an empty sum for the answers to a query.
func NewSum(q adminapi.UsageQuery) *Sum {
	s := &Sum{totals: map[key]*total{}}
	s.minutes, s.step = span(q)
	return s
}

// Add counts a peer's tracks. Workloads are added up; a claim that two peers had in one minute is the same data.
func (s *Sum) Add(peer string, tracks []adminapi.Track) {
	for _, in := range tracks {
		k, origin := key{in.Of, in.Kind, in.Namespace, in.Name, in.Metric}.origin()
		origin = cmp.Or(origin, peer)
		t := s.totals[k]
		if t == nil {
			t = &total{counted: map[string]*big.Int{}, now: none(), minutes: slices.Repeat([]float32{none()}, s.minutes)}
			s.totals[k] = t
		}
		counted := cmp.Or(t.counted[origin], new(big.Int))
		t.counted[origin], t.capacity = counted, max(t.capacity, in.Capacity)
		if in.Now != nil {
			t.now = k.join(t.now, *in.Now)
		}
		for i, rest := max(in.Skip, 0), in.Minutes; i < s.minutes && len(rest) >= 4; i, rest = i+1, rest[4:] {
			if v := math.Float32frombits(binary.LittleEndian.Uint32(rest)); !isNone(v) && counted.Bit(i) == 0 {
				t.minutes[i] = k.join(t.minutes[i], v)
				counted.SetBit(counted, i, 1)
			}
		}
	}
}

func (k key) join(a, b float32) float32 {
	switch {
	case isNone(a):
		return b
	case isNone(b):
		return a
	case k.of == adminapi.UsageOfVolumes:
		return max(a, b)
	}
	return a + b
}

// Usage is what was added, each group in the order of namespaces and names. End and Missing are the caller's.
func (s *Sum) Usage() adminapi.Usage {
	all := map[key]adminapi.Series{}
	for k, t := range s.totals {
		metric := k.metric
		k.metric = ""
		one := all[k]
		one.Kind, one.Namespace, one.Name = k.kind, k.namespace, k.name
		one.Peers = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(one.Peers, maps.Keys(t.counted)))))
		if into := (map[string]**adminapi.Metric{cpu: &one.CPU, memory: &one.Memory, disk: &one.Disk})[metric]; into != nil {
			*into = t.metric(s.step)
		}
		all[k] = one
	}
	group := func(of string) []adminapi.Series {
		out := []adminapi.Series{}
		for k, one := range all {
			if k.of == of {
				out = append(out, one)
			}
		}
		slices.SortFunc(out, func(a, b adminapi.Series) int {
			return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
		})
		return out
	}
	return adminapi.Usage{
		StepSeconds: s.step * 60,
		Nodes:       group(adminapi.UsageOfNodes), Workloads: group(adminapi.UsageOfWorkloads), Volumes: group(adminapi.UsageOfVolumes),
	}
}

func (t *total) metric(step int) *adminapi.Metric {
	m := &adminapi.Metric{Capacity: t.capacity}
	if !isNone(t.now) {
		m.Now, m.Mean, m.Peak = new(t.now), t.now, t.now // all that is known of what has just started
	}
	if all := mean(t.minutes); all != nil {
		m.Mean = *all
	}
	for _, v := range t.minutes {
		if v > m.Peak {
			m.Peak = v
		}
	}
	for some := range slices.Chunk(t.minutes, step) {
		m.Values = append(m.Values, mean(some))
	}
	slices.Reverse(m.Values)
	return m
}

// mean is that of the values that there are; nil: there is none.
func mean(values []float32) *float32 {
	var sum, n float64
	for _, v := range values {
		if !isNone(v) {
			sum, n = sum+float64(v), n+1
		}
	}
	if n == 0 {
		return nil
	}
	return new(float32(sum / n))
}
