package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// grown starts a service with a live folder on a single peer, and adds two peers. The service still has its files directly.
func grown(s *Site) (primary *Peer) {
	primary = s.Peers[0]
	s.Must(primary.Apply(notes, Service(notes, 1)))
	s.AwaitWrite(notes, time.Minute).AddFolder(notes)
	time.Sleep(10 * time.Second)
	before := primary.Containers(notes)
	s.AddPeer()
	s.AddPeer()
	time.Sleep(3 * time.Minute)
	s.Must(is(slices.Equal(primary.Containers(notes), before), true))
	status, err := primary.Status()
	s.Must(err)
	said := func(p adminwire.Problem) bool { return strings.Contains(p.Do, "volumes synchronous default/notes on") }
	if status.Survival.Survives || !slices.ContainsFunc(status.Problems, said) {
		s.Fatalf("status does not say that the volume would wait:\n%s", list(status.Problems))
	}
	return primary
}

func TestAVolumeThatIsNotSynchronousYetWaitsForItsPrimary(t *testing.T) {
	Run(t, 1, func(s *Site) {
		primary := grown(s)
		primary.CutPower()
		cut := time.Now()
		time.Sleep(2 * time.Minute)
		if _, last := s.Writer(notes); last.After(cut) {
			s.Fatalf("the service has gone on with a copy that lacks its last writes")
		}
		s.Peers[1].CheckStatus()
		primary.Start()
		s.AwaitWrite(notes, 2*time.Minute)
		s.AwaitProtected()
	})
}

func TestAVolumeBecomesSynchronousWhenItsPodNextStarts(t *testing.T) {
	Run(t, 1, func(s *Site) {
		primary := grown(s)
		s.Must(primary.Apply("an update", Service(notes, 2)))
		s.AwaitProtected()
		time.Sleep(7 * time.Second)
		primary.Unplug()
		time.Sleep(untilFence)
		s.Must(is(s.AwaitWrite(notes, 30*time.Second) != primary, true))
		s.Must(is(s.Lost(notes), 0))
	})
}

func TestAnOpenFileInAFolderKeepsNoPodFromStarting(t *testing.T) {
	Run(t, 1, func(s *Site) {
		primary := grown(s)
		before := primary.Containers(notes)
		primary.machine.HoldFolders(true)
		s.Must(primary.Apply("an update", Service(notes, 2)))
		s.Await(15*time.Second, "the new pod", func() error {
			now := primary.Containers(notes)
			return is(len(now) == 1 && !slices.Equal(now, before), true)
		})
		s.AwaitWrite(notes, 5*time.Second)
		primary.awaitProblem("is not synchronous")

		primary.machine.HoldFolders(false)
		s.Must(primary.Apply("another update", Service(notes, 3)))
		s.AwaitProtected()
	})
}

func TestAPodStartsWithoutAJournalThatFails(t *testing.T) {
	Run(t, 3, func(s *Site) {
		for _, p := range s.Peers {
			p.machine.RefuseJournals()
		}
		s.Must(s.Peers[0].Apply(notes, Service(notes, 1)))
		primary := s.AwaitWrite(notes, 30*time.Second)
		time.Sleep(2 * time.Minute)
		primary.awaitProblem("its journal could not be started")
	})
}
