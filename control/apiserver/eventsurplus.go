package apiserver

import (
	"cmp"
	"maps"
	"path"
	"slices"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// warningLead is by how many seconds a warning counts as newer than it is: half of its life.
const warningLead = 1800

// surplusEvents chooses Events to delete, so that at most limit bytes stay. Each namespace keeps its newest ones, up to an
// equal share of what the smaller namespaces leave. So a flood in one pushes out no other's few.
func surplusEvents(events []*raftstore.KV, limit int64, isWarning func(*raftstore.KV) bool) (out []*raftstore.KV) {
	byNamespace, sizes := map[string][]*raftstore.KV{}, map[string]int64{}
	for _, kv := range events {
		namespace := path.Dir(kv.Key)
		byNamespace[namespace] = append(byNamespace[namespace], kv)
		sizes[namespace] += int64(len(kv.Value))
	}
	smallestFirst := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int {
		return cmp.Or(cmp.Compare(sizes[a], sizes[b]), cmp.Compare(a, b))
	})
	for i, namespace := range smallestFirst {
		own, has, share := byNamespace[namespace], sizes[namespace], limit/int64(len(smallestFirst)-i)
		if has > share {
			sortByAge(own, isWarning)
		}
		for ; has > share; own = own[1:] {
			out, has = append(out, own[0]), has-int64(len(own[0].Value))
		}
		limit -= has
	}
	return out
}

// sortByAge has the oldest first.
func sortByAge(events []*raftstore.KV, isWarning func(*raftstore.KV) bool) {
	expires := map[*raftstore.KV]int64{}
	for _, kv := range events {
		if expires[kv] = kv.Expires; isWarning(kv) {
			expires[kv] += warningLead
		}
	}
	slices.SortFunc(events, func(a, b *raftstore.KV) int {
		return cmp.Or(cmp.Compare(expires[a], expires[b]), cmp.Compare(a.ModRevision, b.ModRevision))
	})
}

func eventSize(events []*raftstore.KV) (bytes int64) {
	for _, kv := range events {
		bytes += int64(len(kv.Value))
	}
	return bytes
}
