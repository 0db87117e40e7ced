package wholesite

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/volume/inventory"
)

func TestWhatIsWritten(t *testing.T) {
	type projects = []projectdir.Project
	const all = "compose.yaml /srv/shop/data"
	for name, c := range map[string]struct {
		change        func(p *projectdir.Project)
		second        string // the peer of a project with the same paths
		reviewed      bool
		want, leftOut string
	}{
		"all":                  {change: func(*projectdir.Project) {}, want: all},
		"an editor's path":     {change: func(p *projectdir.Project) { p.Vouched = false }, leftOut: "an editor"},
		"which is seen":        {change: func(p *projectdir.Project) { p.Vouched = false }, reviewed: true, want: all},
		"an editor's files":    {change: func(p *projectdir.Project) { p.EditedBy = "eve" }, want: "/srv/shop/data", leftOut: "eve"},
		"which are seen":       {change: func(p *projectdir.Project) { p.EditedBy = "eve" }, reviewed: true, want: all},
		"from a laptop":        {change: func(p *projectdir.Project) { p.Peer = "" }, reviewed: true, leftOut: "no peer"},
		"one path on two":      {change: func(*projectdir.Project) {}, second: "h3", want: all, leftOut: "another peer"},
		"without its volume":   {change: func(p *projectdir.Project) { p.Folders[0].Volume = "x" }, want: "compose.yaml", leftOut: "lacks its files"},
		"a folder has files":   {change: func(p *projectdir.Project) { p.Folders[0].Claim = "occupied" }, want: "compose.yaml", leftOut: "has files"},
		"a link led elsewhere": {change: func(p *projectdir.Project) { p.Folders[0].Path = "/mnt/d" }, want: "compose.yaml data/mnt/d /mnt/d"},
		"the directory is live": {change: func(p *projectdir.Project) { p.Folders[0].Source, p.Folders[0].Path = ".", "/srv/shop" },
			want: "/srv/shop"},
	} {
		given := projects{{
			Name: "shop", Peer: "h2", Directory: "/srv/shop", Vouched: true, Files: []projectdir.File{{Name: "compose.yaml"}},
			Folders: []projectdir.Folder{{Entry: folder.Entry{Path: "/srv/shop/data"}, Source: "data", Volume: "pv"}},
		}}
		if c.change(&given[0]); c.second != "" {
			given = append(given, given[0])
			given[1].Peer = c.second
		}
		p := &Plan{dataDir: "/var/lib/rookery", Contents: &restore.Contents{Backup: &backup.Backup{}}}
		p.Volumes = []backup.Volume{{Name: "pv"}}
		p.choose(given, c.reviewed, func(e folder.Entry) bool { return e.Claim == "occupied" })
		var got []string
		for _, one := range p.projects {
			for _, f := range one.Files {
				got = append(got, f.Name+f.Link)
			}
			for _, f := range one.Folders {
				got = append(got, f.Path)
			}
		}
		leftOut := strings.Join(p.leftOut, "\n")
		if strings.Join(got, " ") != c.want || !strings.Contains(leftOut, c.leftOut) || (leftOut == "") != (c.leftOut == "") {
			t.Errorf("%s: it writes %q, and leaves out: %s", name, got, leftOut)
		}
	}
}

func TestNothingIsWrittenBelowABareMountPoint(t *testing.T) {
	home, disk := t.TempDir(), t.TempDir()
	for _, tt := range []struct {
		directory, folder string
		rehearsal         bool
	}{{disk, disk, false}, {home, disk, false}, {disk, disk, true}, {home, disk, true}} {
		p := &Plan{dataDir: "/var/lib/rookery", Contents: &restore.Contents{Backup: &backup.Backup{}}}
		p.Volumes = []backup.Volume{{Name: "pv"}}
		p.mounted = func(path string, _ ...string) error { return mountpoint.Check(path, disk) } // as in /etc/fstab
		if tt.rehearsal {
			p.onShare = mountpoint.Share
		}
		p.choose([]projectdir.Project{{
			Name: "shop", Peer: "h2", Directory: tt.directory + "/shop", Vouched: true,
			Folders: []projectdir.Folder{{Entry: folder.Entry{Path: tt.folder + "/data"}, Source: "data", Volume: "pv"}},
		}}, false, p.occupied)
		err := p.checkMounts()
		if (err == nil) != tt.rehearsal || !strings.Contains(fmt.Sprint(err, p.leftOut), disk+" is not mounted") {
			t.Errorf("%+v: %v; it leaves out %q", tt, err, p.leftOut)
		}
	}
}

func TestWhereVolumesGo(t *testing.T) {
	sized := func(name string, bytes int64) waiting {
		return waiting{Volume: backup.Volume{Name: name, Claim: name, Bytes: bytes}, pool: "default"}
	}
	pool := func(peer, name string, room int64) inventory.Pool {
		return inventory.Pool{Peer: peer, Name: name, Room: room}
	}
	films, begun := sized("films", 90), sized("films", 90)
	films.preferred, begun.begun = "hdd", "h1"
	for name, c := range map[string]struct {
		films waiting
		more  []inventory.Pool
		want  string
	}{
		"the large one waits":   {films, nil, "map[db: wiki:]"},
		"for the roomiest peer": {films, []inventory.Pool{pool("h2", "default", 95), pool("h3", "default", 200)}, "map[db: films:h3 wiki:]"},
		"or for its disk":       {films, []inventory.Pool{pool("h1", "hdd", 90), pool("h2", "default", 200)}, "map[db: films: wiki:]"},
		"one that was begun":    {begun, nil, "map[db: films: wiki:]"},
	} {
		on, err := place([]waiting{c.films, sized("db", 10), sized("wiki", 20)}, append(c.more, pool("h1", "default", 100)), "h1")
		if fmt.Sprint(on) != c.want || (err != nil) != (len(on) < 3) {
			t.Errorf("%s: %v, %v", name, on, err)
		}
	}
}
