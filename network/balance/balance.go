// Package balance divides new connections between groups of endpoints in exact shares.
package balance

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"
)

// Split divides the new connections of a Service between groups of its endpoints, as for
// a release that gets 5 % of the traffic. Within a group each endpoint is as likely as the
// others. It must not be changed once it has been handed over.
type Split struct {
	// Weights are the shares by group, relative to each other, in hundredths of the whole
	// at the finest. Zero and a group that is not named here get nothing. The share
	// of a group that has no endpoint which can answer goes to the others.
	Weights map[string]int
	// Group names the group that an endpoint belongs to. It must not block.
	Group func(discoveryv1.Endpoint) string
	// Answered is told how requests to a group fared, by those who see that; nil: nobody wants to know. It must not block.
	Answered func(group string, failed bool)
}

// Slots is how many new connections in a row have the shares exactly.
const Slots = 100

// Turns says which group gets which of the next connections, for groups with a weight above
// zero: each as often as its share says, and evenly spread, so that a short burst has them
// about right as well.
func Turns(weights map[string]int) []string {
	names := slices.Sorted(maps.Keys(weights))
	share := shares(names, weights)
	credit := make([]int, len(names))
	out := make([]string, Slots)
	for turn := range out {
		best := 0
		for i := range names {
			if credit[i] += share[i]; credit[i] > credit[best] {
				best = i
			}
		}
		credit[best] -= Slots
		out[turn] = names[best]
	}
	// Clients that take turns, as two with the same rate do, would each have only the even or the odd ones.
	random := rand.New(rand.NewPCG(1, 2)) // the same for ever, on all peers
	for part := range slices.Chunk(out, window) {
		random.Shuffle(len(part), func(i, j int) { part[i], part[j] = part[j], part[i] })
	}
	return out
}

// window is how many turns are mixed with each other.
const window = 10

// shares are the weights as parts of Slots; what rounding leaves goes to those that lost
// most by it. A weight above zero is never rounded to nothing.
func shares(names []string, weights map[string]int) []int {
	total := 0
	for _, n := range names {
		total += weights[n]
	}
	out, left := make([]int, len(names)), Slots
	order := make([]int, len(names))
	for i, n := range names {
		out[i] = max(1, weights[n]*Slots/total)
		left -= out[i]
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int {
		lost := func(i int) int { return weights[names[i]]*Slots - out[i]*total }
		return cmp.Or(cmp.Compare(lost(b), lost(a)), cmp.Compare(a, b))
	})
	for i := 0; left > 0; i, left = (i+1)%len(order), left-1 {
		out[order[i]]++
	}
	for i := len(order) - 1; left < 0; i = (i + len(order) - 1) % len(order) {
		if out[order[i]] > 1 { // more than Slots groups never come here: see balance
			out[order[i]]--
			left++
		}
	}
	return out
}
