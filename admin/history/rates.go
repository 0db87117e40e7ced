package history

import (
	"maps"
	"time"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
)

// rates turns counters of processor time into cores.
type rates struct {
	counters map[string]counter // by container; "" is the machine
}

// counter is a processor time, and the rate that led to it; NaN: that is not known.
type counter struct {
	at    time.Time
	spent time.Duration
	rate  float32
}

const (
	// shortest is the time over which a rate says something; the kernel counts in hundredths of a second.
	shortest = 2 * time.Second
	// remembered is how long a counter is kept that could not be read, so that the next reading is no peak.
	remembered = 150 * time.Second
)

// translate adds a reading to values and capacities. keep: the next rates are counted from it.
func (r *rates) translate(peer string, in Reading, now time.Time, keep bool, values, capacities map[key]float32) {
	if r.counters == nil {
		r.counters = map[string]counter{}
	}
	lastSample := r.counters[""].at
	cores := func(k key, id string, spent time.Duration, adopted bool) {
		from, known := r.counters[id]
		if !known && !adopted {
			from = counter{at: lastSample, rate: none()} // it has started since
		}
		rate := from.rateTo(spent, now)
		if keep {
			r.counters[id] = counter{now, spent, rate}
		}
		if !isNone(rate) {
			values[k] += rate
		}
	}
	node := func(metric string) key { return key{adminapi.UsageOfNodes, "Node", "", peer, metric} }
	cores(node(cpu), "", in.CPU, true)
	capacities[node(cpu)] = float32(in.Cores)
	for metric, level := range map[string]Level{memory: in.Memory, disk: in.Disk} {
		if level.Capacity > 0 {
			values[node(metric)], capacities[node(metric)] = float32(level.Used), float32(level.Capacity)
		}
	}
	for _, c := range in.Containers {
		k := key{adminapi.UsageOfWorkloads, c.Workload.Kind, c.Workload.Namespace, c.Workload.Name, memory}
		values[k] += float32(c.Memory)
		k.metric = cpu
		cores(k, c.ID, c.CPU, c.Adopted)
	}
	if keep {
		maps.DeleteFunc(r.counters, func(_ string, c counter) bool { return now.Sub(c.at) > remembered })
	}
}

// rateTo is the cores that were used since c; NaN: that cannot be told.
func (c counter) rateTo(spent time.Duration, now time.Time) float32 {
	switch length := now.Sub(c.at); {
	case c.at.IsZero() || spent < c.spent:
		return none()
	case length < shortest:
		return c.rate
	default:
		return float32((spent - c.spent).Seconds() / length.Seconds())
	}
}
