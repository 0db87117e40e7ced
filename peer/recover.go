package peer

import (
	"path/filepath"
	"time"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/cluster/identity"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Recovery is what a peer would go on with.
type Recovery struct {
	Name     string
	Revision int64
	Written  time.Time // when the last change was made that it knows; zero: not known
	Voters   []string
	Others   []string // all other peers
	Older    []string // those of them whose program does not know of recoveries
}

// Recover makes this peer, which must not run, the only one that votes, if agreed says so: the majority is lost for good.
func Recover(dir string, agreed func(Recovery) bool) error {
	id, err := identity.Load(dir)
	if err != nil {
		return err
	}
	return raftstore.Recover(raftstore.Config{Name: id.Name(), Dir: filepath.Join(dir, "raft")}, func(s raftstore.Survivor) (bool, error) {
		r := Recovery{Name: id.Name(), Revision: s.State.Revision(), Written: s.Written, Voters: s.Voters}
		records, err := cluster.NewRegistry(s.State, id.Settings()).Peers()
		for _, p := range records {
			if p.Name == r.Name {
				continue
			}
			if r.Others = append(r.Others, p.Name); p.Forms < cluster.Recoveries {
				r.Older = append(r.Older, p.Name)
			}
		}
		if err != nil || !agreed(r) {
			return false, err
		}
		return true, cluster.ForgetRemoval(dir)
	})
}
