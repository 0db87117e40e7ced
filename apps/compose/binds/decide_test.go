package binds

import (
	"path"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
)

// disk says by a path's last name what it is.
type disk struct{}

func (disk) Look(name string) (Facts, error) {
	f := Facts{Path: name, File: path.Ext(name) != "", Missing: path.Base(name) == "new", OtherDisk: strings.HasPrefix(name, "/mnt")}
	f.HasProjects = name == "/stacks"
	if f.Empty = f.Missing; name == "/app" {
		f.Stays = "project"
	}
	return f, nil
}

func (disk) Unfit(name string, _ bool) (string, error) {
	return map[string]string{"huge": "large"}[path.Base(name)], nil
}

// HardLinks has downloads and media share a file.
func (disk) HardLinks(copied, staying []string) (HardLinks, error) {
	dirs := []string{"/app/downloads", "/app/media"}
	if all := slices.Concat(copied, staying); slices.Contains(all, dirs[0]) && slices.Contains(all, dirs[1]) {
		return HardLinks{Dirs: dirs, Files: 1}, nil
	}
	return HardLinks{}, nil
}

// withClaim gives a source a claim, and with a state a folder on this machine.
func withClaim(source string, state folder.State) func(*Decision) {
	return func(d *Decision) {
		claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: source, Annotations: map[string]string{alias.SourceAnnotation: source}}}
		if d.Site.Claims[source] = claim; state != "" {
			claim.Annotations[folder.StatusAnnotation] = `{"peer":"a"}`
			d.Entries = append(d.Entries, folder.Entry{Namespace: "app", Claim: source, Path: path.Join("/app", source), State: state})
		}
	}
}

func TestDecide(t *testing.T) {
	other := func(path string) func(*Decision) {
		return func(d *Decision) {
			d.Entries = []folder.Entry{{Namespace: "tv", Path: path, File: strings.Contains(path, "."), State: folder.Attached}}
		}
	}
	// lends is another project's folder in a state, "" if it is on another machine. had: it was borrowed the last time.
	lends := func(state folder.State, had bool, more ...folder.Entry) func(*Decision) {
		return func(d *Decision) {
			if d.Lendable, d.Entries = map[string]bool{"tv/c": true, "dl/c": true}, more; state != "" {
				d.Entries = append(d.Entries, folder.Entry{Namespace: "tv", Claim: "c", Path: "/srv/m", State: state})
			}
			if had {
				d.Site.Folders.Sources = map[string]compose.Folder{"../srv/m/a": {Borrowed: "tv/c", Path: "/srv/m", Sub: "a"}}
			}
		}
	}
	around := func(agrees bool) func(*Decision) {
		return func(d *Decision) {
			lends(folder.Attached, false)(d)
			d.Restarts = func(_ string, projects []string) bool { return agrees && strings.Join(projects, " ") == "tv" }
		}
	}
	third := func(path string) folder.Entry {
		return folder.Entry{Namespace: "dl", Claim: "c", Path: path, State: folder.Attached}
	}
	binds := func(path string) func(*Decision) {
		return func(d *Decision) {
			d.Pods = []v1.Pod{{Spec: v1.PodSpec{Volumes: []v1.Volume{{VolumeSource: v1.VolumeSource{HostPath: &v1.HostPathVolumeSource{Path: path}}}}}}}
		}
	}
	reads := func(path string) func(*Decision) {
		return func(d *Decision) {
			binds(path)(d)
			d.Pods[0].Spec.Containers = []v1.Container{{VolumeMounts: []v1.VolumeMount{{ReadOnly: true}}}}
		}
	}
	for _, tt := range []struct {
		name, sources, want string // for each source: TOP+SUB, "stays" or "copy"
		with                func(*Decision)
	}{
		{"nested ones are one", "data/db data data-2 data/a.conf", "data+db data+ data-2+ data+a.conf", nil},
		{"however they are written", "/app/data/db data", "data+db data+", nil},
		{"what is in one that stays, stays", ". data", "stays stays", nil},
		{"too large", "huge huge/a data", "stays stays data+", nil},
		{"absolute, not agreed", "/srv/db /srv/new /mnt/new", "stays /srv/new+ stays", nil},
		{"absolute, agreed", "/srv/db", "/srv/db+", func(d *Decision) { d.Agrees = func(string) bool { return true } }},
		{"another peer's", "/srv/new", "copy", func(d *Decision) { d.Site.Paths = map[string]compose.HostPath{"/srv/new": {"b": {}}} }},
		{"at home elsewhere", "/srv/db", "copy", func(d *Decision) { d.Site.Homes = compose.Homes{{Path: "/srv/db", Peers: []string{"b"}}} }},
		{"borrowed", "/srv/m /srv/m/a.conf ../srv/m/a", "tv/c+ tv/c+a.conf tv/c+a", lends(folder.Attached, false)},
		{"above another project's", "../srv /srv/m", "stays stays", lends(folder.Attached, false)},
		{"which may restart", "../srv ../srv/m", "../srv+ ../srv+m", around(true)},
		{"or may not", "../srv", "stays", around(false)},
		{"and a pod has another part", "../srv", "stays", func(d *Decision) {
			around(true)(d)
			binds("/srv/n")(d)
			d.Pods[0].Namespace = "dl"
		}},
		{"above whole projects", "../stacks", "stays", func(d *Decision) {
			around(true)(d)
			d.Entries[0].Path = "/stacks/tv/data"
		}},
		{"of a project that is down", "../srv/m/a", "../srv/m/a+", lends(folder.Released, false)},
		{"borrowed again", "../srv/m/a", "tv/c+a", lends(folder.Released, true)},
		{"borrowed, of a lost machine", "../srv/m/a", "tv/c+a", lends("", true)},
		{"an own claim from before it was borrowed", "../srv/m/a", "tv/c+a", func(d *Decision) {
			lends("", true)(d)
			withClaim("../srv/m/a", "")(d)
		}},
		{"a third project has it now", "../srv/m/a", "dl/c+", lends(folder.Released, true, third("/srv/m/a"))},
		{"a third project has another part", "../srv/m/a", "../srv/m/a+", lends(folder.Released, true, third("/srv/m/b"))},
		{"another project's, which cannot be lent", "../media/films data", "stays data+", other("/media")},
		{"a file of two projects", "a.conf", "a.conf+", other("/app/a.conf")},
		{"in a pod's hostPath", "data a.conf", "stays a.conf+", binds("/app")},
		{"below a backup's mount", "data", "data+", reads("/app")},
		{"a reader has the directory itself", "data", "stays", reads("/app/data")},
		{"a backup that is up first", "../stacks", "stays", nil},
		{"a monitor has all", "data", "data+", binds("/")},
		{"the parent's mount is dropped", "data/db", "data+db", withClaim("data", folder.Attached)},
		{"the parent's mount is added", "data data/db", "stays data/db+", withClaim("data/db", folder.Attached)},
		{"and after down", "data data/db", "data+ data+db", withClaim("data/db", folder.Released)},
		{"a copy has the data, whatever its size", "huge huge/a", "huge+ huge+a", withClaim("huge", "")},
		{"a copy that cannot be mounted", ". data", "copy copy", withClaim(".", "")},
		{"a claim asks for more than the files", "conf/public", "copy", withClaim("conf", "")},
		{"a claim is no consent", "/srv/db", "stays", withClaim("/srv/db", "")},
		{"the record has given it", "conf/public", "conf+public", func(d *Decision) {
			withClaim("conf", "")(d)
			d.Site.Folders.Sources = map[string]compose.Folder{"conf/public": {Top: "conf"}}
		}},
		{"hard links hold", "downloads media media/tv data", "stays stays stays data+", nil},
		{"unless they may be split", "downloads media", "downloads+ media+", func(d *Decision) { d.Splits = func(HardLinks) bool { return true } }},
		{"or were before", "downloads media", "downloads+ media+", withClaim("media", folder.Released)},
		{"a copy within", "data", "copy", withClaim("data/db", "")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d := Decision{
				Namespace: "app", Directory: "/app", Disk: disk{}, Agrees: func(string) bool { return false },
				IsOriginal: func(*v1.PersistentVolumeClaim) bool { return true }, Warn: func(string) {},
				Site: compose.Site{Local: "a", Claims: map[string]*v1.PersistentVolumeClaim{}},
			}
			if tt.with != nil {
				tt.with(&d)
			}
			var sources []Source
			for _, key := range strings.Fields(tt.sources) {
				sources = append(sources, Source{Key: key, Path: map[bool]string{true: key, false: path.Join("/app", key)}[path.IsAbs(key)]})
			}
			decided, err := d.Decide(sources)
			var got []string
			for _, s := range sources {
				switch f, live := decided[s.Key]; {
				case !live:
					got = append(got, "copy")
				case f.Stays != "":
					got = append(got, "stays")
				default:
					got = append(got, f.Top+f.Borrowed+"+"+f.Sub)
				}
			}
			if err != nil || strings.Join(got, " ") != tt.want {
				t.Errorf("got %v, %v, want %s", got, err, tt.want)
			}
		})
	}
}

func TestOfSystem(t *testing.T) {
	for want, paths := range map[bool]string{
		true:  "/etc/letsencrypt /home/pi /home/pi/.ssh/id /root/.config /srv /var/log/nginx /tmp/.X11-unix",
		false: "/srv/app /home/pi/photos /home/pi/.config/app /var/lib/gitea /data /library",
	} {
		for _, path := range strings.Fields(paths) {
			if ofSystem(path) != want {
				t.Errorf("%s: want %v", path, want)
			}
		}
	}
}
