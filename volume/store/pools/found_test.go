package pools

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
)

// lostPool leaves a pool called big in a directory, with the volume db of the claim shop/db.
func lostPool(t *testing.T, dir string) {
	old := newPeer(t)
	old.wanted.Store("", "big")
	old.write(old.store, "db", "rows")
	old.stop()
	must(t, errors.Join(os.MkdirAll(filepath.Dir(dir), 0o755), os.Rename(old.path("big"), dir)))
	must(t, contents.Write(dir, contents.Pool{Name: "big", Volumes: []contents.Volume{
		{Name: "db", Role: contents.Primary, Files: true, Namespace: "shop", Claim: "db", Source: "./db", Path: "/srv/shop/db"},
		{Name: "gone", Role: contents.Kept, Reason: "deleted", Namespace: "shop", Claim: "db"},
	}}, contents.Store{}))
}

// otherDisk is a path outside the data directory.
func (p *peer) otherDisk(path string) string { return p.path("..", "disk", path) }

func disksAt(points ...string) (d Disks) {
	for _, point := range points {
		d.Mounts = append(d.Mounts, &mountinfo.Info{Mountpoint: point, FSType: "ext4", Source: point})
	}
	return d
}

func TestALostPoolIsFoundAndAdopted(t *testing.T) {
	p := newPeer(t)
	dir, disks := p.otherDisk(".rookery-volumes-0"), disksAt(p.otherDisk(""), p.path("big"))
	lostPool(t, dir)
	for range 2 { // before and after it is added
		found := p.Found(disks, []string{"db"})
		if len(found.Data) != 1 || found.Unread != nil {
			t.Fatalf("%+v", found)
		} else if f := found.Data[0]; f.Dir != dir || f.Claim != "db" || f.Copy || f.Changed.IsZero() || f.Refused != "" {
			t.Fatalf("%+v", f)
		}
		must(t, p.Adopt(dir, disks))
	}
	p.reads(p.store, "db", "rows")
	if got := p.List()[2]; got.Name != "big-2" || got.Former["db"].String() != "shop/./db (/srv/shop/db)" {
		t.Errorf("beside the pool big it is %+v", got)
	}
}

func TestAHalfReleasedFolderIsNeitherOfferedNorMoved(t *testing.T) {
	p := newPeer(t)
	dir, disks := p.otherDisk(".rookery-volumes-0"), disksAt(p.otherDisk(""))
	lostPool(t, dir)
	files := filepath.Join(dir, "replicated/plain/db")
	must(t, os.Rename(files, files+".withdrawn"))
	for range 2 { // before and after it is added
		if found := p.Found(disks, []string{"db"}).Data; len(found) != 1 || !found[0].Partial || found[0].Refused == "" {
			t.Fatalf("%+v", found)
		}
		must(t, p.Adopt(dir, disks))
	}
	w := &describer{set: p.Set, disk: p.disk("big-2")}
	must(t, w.write(basis{store: w.disk.opened()}))
	if table, err := contents.Read(dir); !table.Find("db").Withdrawn || table.Find("db").Path != "/srv/shop/db" {
		t.Errorf("the table is %+v, %v", table, err)
	}
	if err := p.Remove("big-2", "default"); err == nil || !strings.Contains(err.Error(), "rm -r "+files+".withdrawn") {
		t.Fatalf("the removal: %v", err)
	}
	must(t, errors.Join(os.RemoveAll(files+".withdrawn"), p.Remove("big-2", "default")))
	if p.settle(users{}); p.disk("big-2") != nil {
		t.Error("the pool stays")
	}
}

func TestAdoptedDataHasTheTimeOfItsSnapshot(t *testing.T) {
	p := newPeer(t)
	dir := p.otherDisk(".rookery-volumes-0")
	lostPool(t, dir)
	must(t, os.Mkdir(filepath.Join(dir, "replicated/plain/db/20200615-120000.000-00000000"), 0o700))
	must(t, p.Adopt(dir, disksAt(p.otherDisk(""))))
	if got := (inventory.Kept{Former: p.List()[2].Former["db"]}).AsOf(); !strings.HasPrefix(got, "2020-06-1") {
		t.Errorf("it is as of %s", got)
	}
}

func TestOnlyRootsPoolsAreTaken(t *testing.T) {
	for name, tt := range map[string]struct {
		dir, want string
		change    func(dir string) error
	}{
		"in a folder": {"app/data", "a container may", func(string) error { return nil }},
		"open to all": {".rookery-volumes-0", "others than root", func(dir string) error { return os.Chmod(dir, 0o777) }},
		"a link": {".rookery-volumes-0", "others than root", func(dir string) error {
			hidden := filepath.Join(t.TempDir(), "pool")
			return errors.Join(os.Rename(dir, hidden), os.Symlink(hidden, dir))
		}},
	} {
		p := newPeer(t)
		dir, disks := p.otherDisk(tt.dir), disksAt(p.otherDisk(""))
		lostPool(t, dir)
		must(t, tt.change(dir))
		found := p.Found(disks, []string{"db"})
		if len(found.Data) != 1 || !strings.Contains(found.Data[0].Refused, tt.want) || !found.Data[0].Changed.IsZero() {
			t.Errorf("%s: %+v", name, found)
		}
		if _, err := p.Resolve("big", p.otherDisk("")); err == nil || p.Adopt(dir, disks) == nil {
			t.Errorf("%s: it is taken unnamed", name)
		}
	}
}

func TestAPoolWithoutATableIsNamed(t *testing.T) {
	p := newPeer(t)
	dir := p.otherDisk(".rookery-volumes-0")
	lostPool(t, dir)
	must(t, contents.Remove(dir))
	if found := p.Found(disksAt(p.otherDisk("")), nil); len(found.Unread) != 1 || !strings.Contains(found.Unread[0], "pools add big PEER "+dir) {
		t.Errorf("%+v", found)
	}
}

func TestAMountPointMeansThePoolBelow(t *testing.T) {
	p := newPeer(t)
	dir := p.otherDisk(".rookery-volumes-0")
	lostPool(t, dir)
	must(t, os.Mkdir(p.otherDisk("new"), 0o700))
	for _, tt := range [][3]string{{"big", p.otherDisk(""), dir}, {"other", dir, dir}, {"other", p.otherDisk("new"), p.otherDisk("new")}} {
		if got, err := p.Resolve(tt[0], tt[1]); got != tt[2] || err != nil {
			t.Errorf("%s in %s: %s, %v", tt[0], tt[1], got, err)
		}
	}
	if _, err := p.Resolve("other", p.otherDisk("")); err == nil || !strings.Contains(err.Error(), "pools add big PEER "+dir) {
		t.Errorf("a second pool: %v", err)
	}
}
