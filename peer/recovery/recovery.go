// Package recovery makes a stopped peer the only voter of a cluster whose majority is lost for good, after it has
// shown what the cluster would go on with.
package recovery

import (
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Plan is what a peer would go on with.
type Plan struct {
	Name     string
	Revision int64
	Written  time.Time // when the last change was made that it knows; zero: not known
	Voters   []string
	Others   []string // all other peers
}

// Recover makes this peer, which must not run, the only one that votes, if agreed says so: the majority is lost for
// good.
func Recover(dir string, agreed func(Plan) bool) error {
	id, err := identity.Load(dir)
	if err != nil {
		return err
	}
	return raftstore.Recover(raftstore.Config{Name: id.Name(), Dir: filepath.Join(dir, "raft")},
		func(s raftstore.Survivor) (bool, error) {
			r := Plan{Name: id.Name(), Revision: s.State.Revision(), Written: s.Written, Voters: s.Voters}
			records, err := cluster.NewRegistry(s.State, id.Settings()).Peers()
			for _, p := range records {
				if p.Name != r.Name {
					r.Others = append(r.Others, p.Name)
				}
			}
			if err != nil || !agreed(r) {
				return false, err
			}
			return true, cluster.ForgetRemoval(dir)
		})
}
