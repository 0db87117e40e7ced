package translate

import (
	"fmt"
	"io/fs"
	"reflect"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
)

func TestLiveFolders(t *testing.T) {
	const file = `
services:
  app: {image: app, volumes: ["/srv/uploads:/uploads", "/srv/uploads/new:/new"]}
  db: {image: db, volumes: ["db:/db"]}
  proxy: {image: proxy, volumes: ["./proxy.conf:/proxy.conf:ro"]}
  player: {image: player, volumes: ["./films:/films", "cache:/cache"]}
volumes: {db: {}, cache: {}}
`
	site := threePeers()
	site.Images = map[string]compose.Image{"db": {Reference: "db", Architectures: []string{"amd64", "arm64"}}}
	site.Folders = compose.Folders{Mode: compose.LiveFolders, Peer: "a", Here: true, Sources: map[string]compose.Folder{
		"/srv/uploads":     {Top: "/srv/uploads", Path: "/srv/uploads"},
		"/srv/uploads/new": {Top: "/srv/uploads", Path: "/srv/uploads", Sub: "new"},
		"proxy.conf":       {Top: "proxy.conf", Path: "/app/proxy.conf", File: true},
		"films":            {Path: "/app/films", Stays: "it is large"},
	}}
	here := translatedAt(t, site, file)
	for name, want := range map[string]bool{"app": true, "db": true, "proxy": false, "player": false} {
		spec := objectOf[*appsv1.Deployment](here, name).Spec.Template.Spec
		if joins := slices.ContainsFunc(spec.Volumes, func(v v1.Volume) bool { return v.Name == "claim-db" }); joins != want {
			t.Errorf("%s fails over with the database: %v", name, joins)
		}
	}
	if len(here.Fills) != 2 || !slices.Equal(here.Ties, []string{"./films (it is large)"}) {
		t.Errorf("fills: %v, ties: %v", here.Fills, here.Ties)
	}

	site.Local, site.Folders.Here, site.Claims = "b", false, map[string]*v1.PersistentVolumeClaim{}
	if early := translatedAt(t, site, file); !strings.Contains(fmt.Sprint(early.Findings), "run `up` as root on a") {
		t.Errorf("another machine would begin with empty volumes: %v", early.Findings)
	}
	for _, claim := range objectsOf[*v1.PersistentVolumeClaim](here) {
		site.Claims[claim.Name] = claim
	}
	if there := translatedAt(t, site, file); !reflect.DeepEqual(there.Objects, here.Objects) || len(there.Fills) > 0 {
		t.Errorf("another machine makes another plan: %v", there.Findings)
	}
}

func TestAVolumeThatBindsAPathIsAFolder(t *testing.T) {
	site := threePeers()
	site.Paths = map[string]compose.HostPath{"/nas": {"a": {Type: fs.ModeDir}}}
	site.Folders = compose.Folders{Mode: compose.LiveFolders, Peer: "a", Here: true, Sources: map[string]compose.Folder{
		"/srv/db": {Top: "/srv/db", Path: "/srv/db"}, "/nas": {Path: "/nas", Stays: "it is large"},
		"/srv/tv": {Borrowed: "tv/media", Path: "/srv/tv"},
	}}
	o := translatedAt(t, site, `
services:
  db: {image: db, volumes: ["db:/db"]}
  player: {image: player, volumes: ["films:/films"]}
  guest: {image: guest, volumes: ["tv:/tv"]}
volumes:
  tv: {driver_opts: {type: none, o: bind, device: /srv/tv}}
  db: {driver_opts: {type: none, o: bind, device: /srv/db/}}
  films: {driver_opts: {type: none, o: bind, device: /nas}}`)
	if len(o.Fills) != 1 || !slices.Equal(o.Ties, []string{"/nas (it is large)"}) {
		t.Fatalf("fills: %v, ties: %v", o.Fills, o.Ties)
	}
	if o.options("db").Volumes["claim-"+o.Fills[0].Claim].FromImage["db"] != "/db" {
		t.Error("it is not filled from the image")
	}
	if v := o.template("guest").Spec.Volumes; len(v) == 0 || claimref.Borrowed(&v[0]) != "tv/media" {
		t.Errorf("another project's folder is mounted as %v", v)
	}
}
