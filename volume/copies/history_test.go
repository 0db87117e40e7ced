package copies

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	"golang.org/x/sys/unix"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

func noise(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b)
	return string(b)
}

func (s *site) count() (sent func() int) {
	line := &wire{breaks: 1 << 40}
	s.change(func() { s.wire = line })
	return func() int {
		line.mu.Lock()
		defer line.mu.Unlock()
		return line.sent
	}
}

// taking is how many bytes of files a peer's pool has, shared ones counted once.
func (s *site) taking(on string) int64 {
	if strings.HasPrefix(on, "plain") {
		inodes, sum := map[uint64]bool{}, int64(0)
		dir, err := beneath.Open(s.dirs[on])
		s.must(err)
		defer dir.Close()
		s.must(dir.Walk("", func(_ string, _ int, stat *unix.Stat_t) error {
			if !inodes[stat.Ino] {
				inodes[stat.Ino], sum = true, sum+stat.Blocks*512
			}
			return nil
		}))
		return sum
	}
	var fs unix.Statfs_t
	s.must(s.peer(on).shelf.engine("").Sync())
	s.must(unix.Statfs(filepath.Join(s.dirs[on], "pool"), &fs))
	return int64(fs.Blocks-fs.Bfree) * int64(fs.Bsize)
}

func (s *site) point(name string) (*snapshotv1.VolumeSnapshotContent, lifecycle.Record) {
	content, err := s.kept.SnapshotV1().VolumeSnapshotContents().Get(s.t.Context(), name, metav1.GetOptions{})
	s.must(err)
	r, _ := volume.RecordOfContent(content)
	return content, r
}

// holds waits until a peer has a restore point and nothing else under its name, and looks at its file.
func (s *site) holds(on, name, want string) {
	s.t.Helper()
	_, r := s.point(name)
	id := r.Epoch().From.Snapshot
	s.eventually(on+" has "+name, func() bool {
		l, _ := s.peer(on).lookup(name)
		return l.Head.Snapshot == id && len(l.Snapshots) == 1
	})
	dir, err := s.peer(on).shelf.snapshotPath(name, id)
	s.must(err)
	if text, err := os.ReadFile(filepath.Join(dir, "file")); err != nil || string(text) != want {
		s.t.Errorf("%s on %s has %q, want %q: %v", name, on, text, want, err)
	}
}

const library = 24 << 20

// withHistory has a volume without copies, with a restore point of each day that it returns.
func withHistory(t *testing.T, home, other string) (s *site, days []string) {
	s, days = newSite(t, home, other), []string{"monday", "tuesday"}
	s.begin(home, "", "")
	s.write(home, "library", noise(library))
	time.Sleep(50 * time.Millisecond) // plain directories share no file that has changed within a tick of the clock
	for _, day := range days {
		s.write(home, "file", day)
		s.taken(volume.ContentPrefix+day, ofData)
	}
	s.write(home, "file", "today")
	s.end()
	return s, days
}

// placePoints begins with the newest. A snapshot waits only for newer ones, so an older one that had begun before would be
// sent whole beside them.
func (s *site) placePoints(on string, days []string) {
	for _, day := range slices.Backward(days) {
		content, _ := s.point(volume.ContentPrefix + day)
		content.Annotations[volume.CopiesAnnotation] = on
		_, err := s.kept.SnapshotV1().VolumeSnapshotContents().Update(s.t.Context(), content, metav1.UpdateOptions{})
		s.must(err)
	}
}

func TestRestorePointsShareTheirVolumesBlocksOnANewPeer(t *testing.T) {
	for _, pair := range [][2]string{{"a", "b"}, {"plain-a", "plain-b"}, {"a", "plain"}, {"plain", "b"}} {
		for _, pointsFirst := range []bool{false, true} {
			t.Run(fmt.Sprint(pair, pointsFirst), func(t *testing.T) {
				home, other := pair[0], pair[1]
				s, days := withHistory(t, home, other)
				sent := s.count()
				if pointsFirst {
					s.placePoints(other, days)
					s.holds(other, volume.ContentPrefix+days[0], days[0])
				}
				s.tell(func(pv *v1.PersistentVolume) { pv.Annotations[volume.CopiesAnnotation] = other })
				s.eventually("it is placed", func() bool { _, r := s.peer(home).lookup("data"); return len(r.Copies) > 0 })
				s.placePoints(other, days)
				s.copied(other)
				for _, day := range days {
					s.holds(other, volume.ContentPrefix+day, day)
				}
				t.Logf("%d bytes were sent, and the peer has %d", sent(), s.taking(other))
				if sent() > library*11/10 || s.taking(other) > library*3/2 {
					t.Errorf("a volume of %d bytes is there more than once", library)
				}
				s.finds(other, "data", "today")
			})
		}
	}
}

func TestAPeerGivesUpOnlyItsOwnDataOfAPoint(t *testing.T) {
	for _, c := range []struct{ short, roomy string }{{"a", "b"}, {"b", "a"}} {
		s, name := newSite(t, "a", "b"), volume.ContentPrefix+"1"
		s.begin("a", "b", "monday")
		s.copied("b")
		s.taken(name, ofData)
		s.holds("b", name, "monday")
		s.must(s.peer(c.short).GiveUp(t.Context(), name))
		if !s.peer(c.short).HeldElsewhere(t.Context(), name) {
			t.Errorf("%s would delete the point", c.short)
		}
		s.eventually("the record says where it is", func() bool {
			_, r := s.point(name)
			_, heard := s.peer(c.roomy).lookup(name)
			return r.Primary() == c.roomy && len(r.Copies) == 0 && r.Wanted == 0 && heard.Version == r.Version &&
				!s.peer(c.short).Declines(name)
		})
		s.holds(c.roomy, name, "monday")
		if _, has := s.inventory(c.short).Data[name]; has {
			t.Errorf("%s has it again", c.short)
		}
		s.must(s.peer(c.roomy).GiveUp(t.Context(), name))
		if last := s.peer(c.roomy); !last.Declines(name) || last.HeldElsewhere(t.Context(), name) {
			t.Error("the last holder would not delete the point")
		}
	}
}

func TestNoCopyIsSentThatCannotFit(t *testing.T) {
	for _, home := range []string{"a", "plain"} {
		for _, first := range []bool{true, false} {
			t.Run(fmt.Sprint(home, first), func(t *testing.T) {
				s := newSite(t, home, "b")
				s.change(func() { s.cut["b"] = first })
				s.begin(home, "b", "small")
				if !first {
					s.copied("b")
				}
				had, sent := s.peer("b").Head("data"), s.count()
				s.change(func() { s.room = lifecycle.Headroom(nil, "b") + library/2 })
				s.write(home, "library", noise(library))
				s.end()
				s.eventually("it is in a snapshot", func() bool {
					exact := false
					s.peer(home).inspect(func(v *lifecycle.View) { exact = v.Memory.Of("data").Final })
					return exact
				})
				s.change(func() { s.cut["b"] = false })
				s.eventually("b has no room", func() bool { return slices.Contains(s.record().Cramped, "b") })
				short := s.inventory("b").Shortfalls["data"]
				if sent() > 1<<20 || short.Needs < library || short.Room != library/2 || s.peer("b").Head("data") != had {
					t.Errorf("%d bytes were sent, and b says %+v", sent(), short)
				}
				s.change(func() { s.room = 1 << 40 })
				s.copied("b")
				s.eventually("b has room", func() bool { return len(s.inventory("b").Shortfalls) == 0 })
			})
		}
	}
}

// Each of the two would fit. The small one's copy is not the one that makes room.
func TestAGroupIsAdmittedAsAWhole(t *testing.T) {
	s := newSite(t, "a", "b")
	s.create("photos", map[string]string{volume.HomeAnnotation: "a", volume.CopiesAnnotation: "b"})
	s.begin("a", "b", "small")
	s.copied("b")
	s.change(func() { s.room = lifecycle.Headroom(nil, "b") + library })
	_, err := s.peer("b").receiver.admit(t.Context(), []need{{"data", library / 2, true}, {"photos", library, true}})
	if short := s.inventory("b").Shortfalls; err == nil || len(short) != 1 || short["photos"].Needs != library*3/2 {
		t.Errorf("b says %+v: %v", short, err)
	}
	if names := s.peer("b").receiver.inTheirOwnWay([]need{{"data", library / 2, true}}, library/2); names != nil {
		t.Errorf("it would delete %v", names)
	}
}

// As when a folder is attached: the copy is in sync, and the point is taken before the next round.
func TestARestorePointBringsNoDataTwice(t *testing.T) {
	for _, home := range []string{"a", "plain"} {
		s, name := newSite(t, home, "b"), volume.ContentPrefix+"1"
		s.begin(home, "b", "monday")
		s.copied("b")
		sent := s.count()
		s.write(home, "library", noise(library))
		s.taken(name, ofData)
		s.write(home, "file", "tuesday")
		s.holds("b", name, "monday")
		s.end()
		s.copied("b")
		if sent() > library*11/10 || s.taking("b") > library*3/2 {
			t.Errorf("of %d bytes, %d were sent, and the peer has %d", library, sent(), s.taking("b"))
		}
	}
}

func TestACloneNeedsNoRoomBesideItsOrigin(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", noise(library))
	s.eventually("b has the file", func() bool { return s.peer("b").receiver.used("data") >= library })
	s.change(func() { s.room = lifecycle.Headroom(nil, "b") + library/2 })
	s.create("clone", map[string]string{
		volume.HomeAnnotation: "a", volume.CopiesAnnotation: "b", volume.SourceAnnotation: "data",
	})
	s.eventually("b has the clone", func() bool { return s.peer("b").Head("clone") != "" })
}

func TestAPointThatIsGivenUpHoldsNothing(t *testing.T) {
	s, name := newSite(t, "a"), volume.ContentPrefix+"1"
	s.begin("a", "", "monday")
	ids, err := s.peer("a").Capture(t.Context(), map[string][]string{"a": {"data"}})
	s.must(err)
	s.taken(name, snapshotv1.VolumeSnapshotContentSource{VolumeHandle: new("data/" + ids["data"])})
	s.write("a", "file", "tuesday")
	s.end()
	s.must(s.peer("a").GiveUp(t.Context(), name))
	s.eventually("the captured snapshot is pruned", func() bool {
		l, _ := s.peer("a").lookup("data")
		return !slices.Contains(l.Snapshots, ids["data"])
	})
}
