package crashes

import (
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

const (
	most         = 64 // crashes on a peer; with 16 KiB of log each, 1 MiB
	mostOfSource = 3  // the first one, which often has the cause, and the last two
)

// record is a crash as it is kept. Seq gives the order, which a clock could not.
type record struct {
	adminapi.Crash
	Seq int `json:"seq"`
}

// source is what crashes again and again: a container of a workload.
type source struct{ namespace, kind, workload, container string }

func (r record) source() source { return source{r.Namespace, r.Kind, r.Workload, r.Container} }

// family competes with others for room: a workload, or all Jobs or all bare pods of a namespace, whose names may be new each time.
func (r record) family() source {
	if r.Kind == "Job" || r.Kind == "Pod" {
		return source{namespace: r.Namespace, kind: r.Kind}
	}
	return source{namespace: r.Namespace, kind: r.Kind, workload: r.Workload}
}

// keep returns the records, oldest first, after one more crash. A loop replaces its own records; when there is no
// room, the largest family gives up its oldest.
func keep(all []record, c adminapi.Crash) []record {
	next := record{Crash: c}
	next.Count = 1
	var same []int
	for i, r := range all {
		if next.Seq = r.Seq + 1; r.source() == next.source() {
			same, next.Count = append(same, i), r.Count+1
		}
	}
	all = append(slices.Clone(all), next)
	if len(same) >= mostOfSource {
		all = slices.Delete(all, same[1], same[1]+1)
	}
	for len(all) > most {
		sizes, largest := map[source]int{}, 0
		for _, r := range all {
			sizes[r.family()]++
			largest = max(largest, sizes[r.family()])
		}
		i := slices.IndexFunc(all, func(r record) bool { return sizes[r.family()] == largest })
		all = slices.Delete(all, i, i+1)
	}
	return all
}

// Ten writes may follow each other, then one every half hour. Half of the ten are kept for the first crash of a
// source, so that a loop does not delay it.
const (
	burst  = 10
	refill = 30 * time.Minute
)

// pace spares the disk: it is a token bucket.
type pace struct{ full time.Time } // when all tokens are back

// due is when a write may be. news: it has the first crash of a source.
func (p pace) due(news bool) time.Time {
	if news {
		return p.full.Add(-(burst - 1) * refill)
	}
	return p.full.Add(-(burst/2 - 1) * refill)
}

func (p *pace) wrote(now time.Time) {
	if p.full.Before(now) {
		p.full = now
	}
	p.full = p.full.Add(refill)
}
