package sim

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

// table is the table of contents of the peer's default pool.
func (p *Peer) table() (contents.Pool, error) {
	return contents.Read(filepath.Join(p.machine.DataDir(), "volumes"))
}

func (p *Peer) awaitTable(want string) (table contents.Pool) {
	p.site.Await(10*time.Second, "the pool says "+want, func() (err error) {
		if table, err = p.table(); err == nil && fmt.Sprint(table.Volumes) != want {
			err = fmt.Errorf("it says %s", table.Volumes)
		}
		return err
	})
	return table
}

func TestPoolsDescribeThemselves(t *testing.T) {
	Run(t, 3, func(s *Site) {
		s.Must(s.Peer("h1").Apply("notes", Service("notes", 1)))
		primary := s.AwaitWrite("notes", time.Minute)
		s.AwaitProtected()
		other := primary.CopyOf("notes")
		for p, want := range map[*Peer]string{primary: "[default/notes: primary]", other: "[default/notes: copy]"} {
			before := p.awaitTable(want)
			time.Sleep(6 * time.Minute) // the service keeps writing
			if after := p.awaitTable(want); after.Written != before.Written {
				s.Must(fmt.Errorf("routine rounds have written the table: %+v, then %+v", before, after))
			}
		}

		s.Blackout()
		s.Must(contents.Remove(filepath.Join(other.machine.DataDir(), "volumes"))) // as an earlier version has left it
		other.Start()
		other.awaitTable("[default/notes: copy]") // without a quorum
		for _, p := range s.Others(other) {
			p.Start()
		}
		s.AwaitWrite("notes", 5*time.Minute)
		s.AwaitHealthy()
	})
}
