package translate

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/volume"
)

// mountOf is a project whose service has one mount at /d, and which declares the volume "db".
func mountOf(mount, db string) string {
	return fmt.Sprintf("services: {app: {image: app, volumes: [{target: /d, %s}]}}\nvolumes: {db: {%s}}", mount, db)
}

func synchronous(value string) string { return "x-rookery: {synchronous: " + value + "}" }

func TestSynchronous(t *testing.T) {
	const named = "type: volume, source: db"
	on := synchronous("true")
	alone := func(s *compose.Site) { s.Peers = []string{"a"} }
	folder := func(f compose.Folder) func(*compose.Site) {
		return func(s *compose.Site) {
			s.Folders = compose.Folders{Mode: compose.LiveFolders, Peer: "a", Here: true, Sources: map[string]compose.Folder{"/srv": f}}
		}
	}
	live := folder(compose.Folder{Top: "/srv", Path: "/srv"})
	for name, c := range map[string]struct {
		file            string
		site            func(*compose.Site)
		claims, refusal string
	}{
		"no key":                   {file: mountOf(named, ""), claims: "[]"},
		"a named volume":           {file: mountOf(named, on), claims: "[true]"},
		"its mount":                {file: mountOf(named+", "+synchronous("strict"), ""), claims: "[strict]"},
		"both alike":               {file: mountOf(named+", "+on, synchronous(`"true"`)), claims: "[true]"},
		"both unlike":              {file: mountOf(named+", "+synchronous("false"), on), refusal: "db is false here and true elsewhere"},
		"off":                      {file: mountOf(named, synchronous("false")), claims: "[false]"},
		"the project":              {file: synchronous("false") + "\n" + mountOf("type: volume", ""), claims: "[false]"},
		"the project and a volume": {file: synchronous("false") + "\n" + mountOf(named, on), claims: "[true]"},
		"the project, and local":   {file: on + "\n" + mountOf(named, "x-rookery: {local: true}"), claims: "[]"},
		"the project, wrongly":     {file: synchronous("always") + "\n" + mountOf(named, ""), refusal: "write true, strict or false"},
		"a wrong value":            {file: mountOf(named, synchronous("always")), refusal: "write true, strict or false"},
		"a wrong key":              {file: mountOf(named, "x-rookery: {synchronus: true}"), refusal: `did you mean "synchronous"?`},
		"an anonymous volume":      {file: mountOf("type: volume, "+on, ""), claims: "[true]"},
		"that of each replica":     {file: strings.Replace(mountOf("type: volume, "+on, ""), "image", "scale: 2, image", 1), claims: "[true true]"},
		"a copied directory":       {file: mountOf("type: bind, source: ./data, "+on, ""), claims: "[true]"},
		"a live folder":            {file: mountOf("type: bind, source: /srv, "+on, ""), site: live, claims: "[true]"},
		"a volume that binds it":   {file: mountOf(named, on+", driver_opts: {type: none, o: bind, device: /srv}"), site: live, claims: "[true]"},
		"a folder that stays":      {file: mountOf("type: bind, source: /srv, "+on, ""), site: folder(compose.Folder{Path: "/srv", Stays: "it is large"}), refusal: "/d is not in one (it is large)"},
		"another project's folder": {file: mountOf("type: bind, source: /srv, "+on, ""), site: folder(compose.Folder{Path: "/srv", Borrowed: "tv/media"}), refusal: "tv/media is not this project's"},
		"an external volume":       {file: mountOf(named, on+", external: true"), refusal: "rookery volumes synchronous"},
		"a host path":              {file: mountOf("type: bind, source: /srv, "+on, ""), refusal: "/d is not in one"},
		"a configuration file":     {file: mountOf("type: bind, source: ./app.conf, "+on, ""), refusal: "add `class: replicated`"},
		"a tmpfs":                  {file: mountOf("type: tmpfs, "+on, ""), refusal: "/d is not in one"},
		"a tmpfs, off":             {file: mountOf("type: tmpfs, "+synchronous("false"), ""), claims: "[]"},
		"a NAS":                    {file: mountOf(named, on+`, driver_opts: {type: nfs, o: addr=nas, device: ":/db"}`), refusal: "/d is not in one"},
		"a local volume":           {file: mountOf(named, "x-rookery: {synchronous: true, local: true}"), refusal: "db has the class local"},
		"one peer":                 {file: mountOf(named, on), site: alone, claims: "[true]"},
		"one peer, strict":         {file: mountOf(named, synchronous("strict")), site: alone, refusal: "no second peer"},
	} {
		t.Run(name, func(t *testing.T) {
			site := threePeers()
			if c.site != nil {
				c.site(&site)
			}
			o := translatedAt(t, site, c.file, "app.conf", "a = 1", "data/file", "")
			var refusals, values []string
			for _, f := range o.Findings {
				if f.Severity == compose.Refusal {
					refusals = append(refusals, f.Message)
				}
			}
			for _, claim := range objectsOf[*v1.PersistentVolumeClaim](o) {
				values = append(values, claim.Annotations[volume.SynchronousAnnotation])
			}
			if said := strings.Join(refusals, "\n"); !strings.Contains(said, c.refusal) || c.refusal == "" && said != "" {
				t.Errorf("refusals: %q, want %q", said, c.refusal)
			} else if c.refusal == "" && fmt.Sprint(values) != c.claims {
				t.Errorf("the claims say %v, want %s", values, c.claims)
			}
		})
	}
}

func TestOneVolumeDoesNotMakeItsGroupAsynchronous(t *testing.T) {
	const file = `
services: {app: {image: app, volumes: ["media:/m", "db:/d"]}}
volumes: {media: {x-rookery: {synchronous: false}}, db: {}}
`
	for more, warns := range map[string]bool{"": true, synchronous("false"): false} {
		findings := fmt.Sprint(translatedAt(t, threePeers(), file+more).Findings)
		if strings.Contains(findings, "media stays synchronous, because it is copied together with db") != warns {
			t.Errorf("with %q: %s", more, findings)
		}
	}
}

// Another template would replace the containers, or take a volume out of its project's group.
func TestSynchronyChangesNoPod(t *testing.T) {
	const file = `
services: {app: {image: app, volumes: ["files:/d"]}, db: {image: db, volumes: ["db:/d"]}}
volumes: {files: {}, db: {%s}}`
	want := objectsOf[*appsv1.Deployment](translated(t, fmt.Sprintf(file, "")))
	for _, db := range []string{synchronous("true"), "x-rookery: {class: synchronous}"} {
		for i, d := range objectsOf[*appsv1.Deployment](translated(t, fmt.Sprintf(file, db))) {
			if !reflect.DeepEqual(d.Spec, want[i].Spec) {
				t.Errorf("%s changes %s", db, d.Name)
			}
		}
	}
}
