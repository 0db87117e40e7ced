package translate

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/compose/facts"
	"github.com/rundigitalplatform/rookery/volume"
)

// mountsIn renders a container's mounts as TARGET=KIND[:SOURCE][#SUBPATH][,ro], with claims by their source.
func mountsIn(o outcome, service string) string {
	o.t.Helper()
	var all []string
	volumes := o.template(service).Spec.Volumes
	for _, vm := range o.container(service).VolumeMounts {
		text := ""
		switch v := volumes[slices.IndexFunc(volumes, func(v v1.Volume) bool { return v.Name == vm.Name })]; {
		case v.PersistentVolumeClaim != nil:
			claim := objectOf[*v1.PersistentVolumeClaim](o, v.PersistentVolumeClaim.ClaimName)
			text = claim.Labels[alias.KindLabel] + ":" + claim.Annotations[alias.SourceAnnotation]
		case v.HostPath != nil:
			text = "host:" + v.HostPath.Path
		case v.NFS != nil:
			text = "nfs:" + v.NFS.Server + ":" + v.NFS.Path
		case v.EmptyDir != nil:
			text = "emptyDir"
		case v.Secret != nil:
			text = "secret"
		case v.ConfigMap != nil:
			text = "configMap"
		}
		if vm.SubPath != "" && vm.SubPath != contentKey {
			text += "#" + vm.SubPath
		}
		if vm.ReadOnly {
			text += ",ro"
		}
		all = append(all, vm.MountPath+"="+text)
	}
	return strings.Join(all, " ")
}

func wantMounts(o outcome, service, want string) {
	o.t.Helper()
	if got := mountsIn(o, service); got != want {
		o.t.Errorf("%s mounts\n%s, want\n%s", service, got, want)
	}
}

// after returns the site as it is when the claims of a plan are bound.
func after(o outcome, site compose.Site) compose.Site {
	site.Claims = map[string]*v1.PersistentVolumeClaim{}
	for _, claim := range objectsOf[*v1.PersistentVolumeClaim](o) {
		site.Claims[claim.Name] = claim.DeepCopy()
		site.Claims[claim.Name].Status.Phase = v1.ClaimBound
	}
	return site
}

func withVolumes(list string) string { return "services: {a: {image: x, volumes: [" + list + "]}}" }

func TestMounts(t *testing.T) {
	files := []string{
		"data/db/PG_VERSION", "17", "conf/site.conf", "listen 80;", "app.conf", "a 1", "app.env", "PASSWORD=x",
		"bolt", "\x00\x00\xed", "empty.json", "", "app.db", "SQLite format 3\x00…", "large", strings.Repeat("x", maxContent+1),
	}
	for list, want := range map[string]string{
		"./data:/d":                      "/d=directory:data",
		"./missing:/d/":                  "/d=directory:missing",
		"../beside:/d":                   "/d=directory:../beside",
		"./data/db:/db, ./data:/d:ro":    "/d=directory:data,ro /db=directory:data#db",
		"./data:/d, ./data-2:/e":         "/d=directory:data /e=directory:data-2",
		"./conf:/c:ro":                   "/c=secret,ro",
		"./conf:/c:ro, ./conf:/w":        "/c=directory:conf,ro /w=directory:conf",
		"./app.conf:/etc/a.conf":         "/etc/a.conf=configMap",
		"./app.conf:/etc/acme.json":      "/etc/acme.json=file:app.conf#file",
		"./bolt:/b.db":                   "/b.db=file:bolt#file",
		"./app.env:/c:ro":                "/c=secret,ro",
		".:/src, ./app.conf:/c:ro":       "/c=configMap,ro /src=directory:.",
		".:/src, ./app.conf:/c":          "/c=directory:.#app.conf /src=directory:.",
		"./empty.json:/e":                "/e=file:empty.json#file",
		"./empty.json:/e:ro":             "/e=configMap,ro",
		"./app.db:/r:ro, ./app.db:/w":    "/r=file:app.db#file,ro /w=file:app.db#file",
		"./large:/l:ro":                  "/l=file:large#file,ro",
		"/cache":                         "/cache=anonymous:a:/cache",
		"/etc/timezone:/etc/timezone:ro": "/etc/timezone=host:/etc/timezone,ro",
		"{type: bind, source: ./app.conf, target: /c, x-rookery: {local: true}}": "/c=file:app.conf#file",
	} {
		t.Run(list, func(t *testing.T) {
			o := translated(t, withVolumes(list), files...)
			o.wantQuiet()
			wantMounts(o, "a", want)
			for _, claim := range objectsOf[*v1.PersistentVolumeClaim](o) {
				filled := slices.ContainsFunc(o.Fills, func(f compose.Fill) bool { return f.Claim == claim.Name })
				if awaits := claim.Annotations[volume.ImportAnnotation] != ""; awaits != filled || filled == compose.Disposable(claim) {
					t.Errorf("claim %s: awaits an import: %t, is filled: %t, %v", claim.Name, awaits, filled, claim.Labels)
				}
			}
			// The objects must not change when the claims exist.
			again := translatedAt(t, after(o, threePeers()), withVolumes(list), files...)
			if a, b := o.template("a").String(), again.template("a").String(); a != b {
				t.Errorf("a second translation differs:\n%s\n%s", a, b)
			}
		})
	}
}

func TestDataStaysInItsClaimWhenTheFileIsEdited(t *testing.T) {
	for _, c := range []struct{ name, before, now, want string }{
		{"the parent is lost", "./data:/d, ./data/db:/db", "./data/db:/db", "/db=directory:data#db"},
		{"a child is gained", "./data:/d", "./data:/d, ./data/db:/db", "/d=directory:data /db=directory:data#db"},
		{"a parent is gained", "./data/db:/db", "./data:/d, ./data/db:/db",
			"/d=directory:data /db=directory:data/db /d/db=directory:data/db"},
		{"the parent takes the child's place", "./data/db:/db", "./data:/d:ro", "/d=directory:data,ro /d/db=directory:data/db,ro"},
		{"it is only read now", "./data:/d", "./data:/d:ro", "/d=directory:data,ro"},
		{"a database is only read now", "./data/app.db:/f", "./data/app.db:/f:ro", "/f=file:data/app.db#file,ro"},
	} {
		t.Run(c.name, func(t *testing.T) {
			files := []string{"data/db/PG_VERSION", "17", "data/app.db", ""}
			before := translated(t, withVolumes(c.before), files...)
			site := after(before, threePeers())
			site.Claims["a-restored-copy"] = objectsOf[*v1.PersistentVolumeClaim](before)[0]
			o := translatedAt(t, site, withVolumes(c.now), files...)
			o.wantQuiet()
			wantMounts(o, "a", c.want)
			objectOf[*v1.PersistentVolumeClaim](o, objectsOf[*v1.PersistentVolumeClaim](before)[0].Name)
		})
	}
}

func TestAPathThatBecomesAbsoluteIsWarnedOf(t *testing.T) {
	project := loaded(t, withVolumes("./data:/d"))
	site := after(outcome{Translate(project, threePeers()), t}, threePeers())
	project.Services["a"].Volumes[0].Extensions = nil
	outcome{Translate(project, site), t}.wantFinding(compose.Warning, "services.a.volumes", "is in the claim data-")
}

func TestASourceBehindALinkHasItsOwnClaim(t *testing.T) {
	project := loaded(t, withVolumes("./data:/d, ./data/media:/m"), "data/", "")
	if err := os.Symlink(t.TempDir(), filepath.Join(project.WorkingDir, "data/media")); err != nil {
		t.Fatal(err)
	}
	wantMounts(outcome{Translate(project, threePeers()), t}, "a", "/d=directory:data /m=directory:data/media")
}

func TestNamedVolumes(t *testing.T) {
	const file = `
services:
  a:
    image: x
    volumes: ["db_data:/db", "sized:/s", {type: volume, source: db_data, target: /part, volume: {subpath: p}},
      {type: volume, source: bare, target: /bare, volume: {nocopy: true}}]
volumes: {db_data: , bare: , sized: {x-rookery: {size: %s, local: true}}, %s}`
	o := translated(t, fmt.Sprintf(file, "500m", ""))
	o.wantQuiet()
	wantMounts(o, "a", "/bare=named:app_bare /db=named:app_db_data /part=named:app_db_data#p /s=named:app_sized")
	data, sized := objectOf[*v1.PersistentVolumeClaim](o, "db-data"), objectOf[*v1.PersistentVolumeClaim](o, "sized")
	if !volume.Unlimited(data) || *data.Spec.StorageClassName != "replicated" {
		t.Errorf("db_data is %v", data)
	}
	if volume.Unlimited(sized) || sized.Spec.Resources.Requests.Storage().String() != "500Mi" || *sized.Spec.StorageClassName != "local" {
		t.Errorf("sized is %v", sized)
	}
	options := o.options("a")
	if from, has := options.Volume("claim-bare").FromImage["a"]; !has || from != "" || options.Volume("claim-db-data").FromImage["a"] != "/db" {
		t.Errorf("the options are %s", o.template("a").Annotations)
	}

	// A similar name does not take the claim, and a claim does not shrink.
	o = translatedAt(t, after(o, threePeers()), fmt.Sprintf(file, "100Mi", "db-data: "))
	objectOf[*v1.PersistentVolumeClaim](o, "db-data")
	o.wantFinding(compose.Warning, "volumes.sized.x-rookery.size", "the limit is 500Mi")
	if size := objectOf[*v1.PersistentVolumeClaim](o, "sized").Spec.Resources.Requests.Storage(); size.String() != "500Mi" {
		t.Errorf("the claim asks for %s", size)
	}
	o = translated(t, withVolumes("a_b:/1, a-b:/2")+"\nvolumes: {a_b: , a-b: }")
	wantMounts(o, "a", "/1=named:app_a_b /2=named:app_a-b")
}

func TestVolumesOfTheImage(t *testing.T) {
	site := threePeers()
	image := compose.Image{Reference: "x", ID: "1", Volumes: []string{"/data/", "/tmp", "/conf", "/fast"}}
	site.Images = map[string]compose.Image{"a": image, "many": image}
	const file = `
services:
  a: {image: x, volumes: ["conf:/conf"], tmpfs: [/fast]}
  many: {image: x, scale: 2}
  backup: {image: y, volumes_from: ["a:ro"]}
volumes: {conf: }`
	o := translatedAt(t, site, file)
	o.wantQuiet()
	wantMounts(o, "a", "/conf=named:app_conf /data=anonymous:a:/data /tmp=anonymous:a:/tmp")
	wantMounts(o, "backup", "/conf=named:app_conf,ro /data=anonymous:a:/data,ro /tmp=anonymous:a:/tmp,ro")
	wantMounts(o, "many", "/conf=emptyDir /data=emptyDir /fast=emptyDir /tmp=emptyDir")
	// An image that cannot be inspected this time does not cost the service its data.
	wantMounts(translatedAt(t, after(o, threePeers()), file), "a", mountsIn(o, "a"))
	wantMounts(translatedAt(t, site, "services: {a: {image: x, tmpfs: [/fast, /conf]}}"), "a", "/data=anonymous:a:/data /tmp=emptyDir")
}

func TestAChainOfVolumesHasAClaimInCommon(t *testing.T) {
	o := translated(t, `
services:
  a: {image: x, volumes: ["one:/1"]}
  b: {image: x, volumes: ["one:/1", "two:/2"]}
  c: {image: x, volumes: ["two:/2"]}
volumes: {one: , two: }`)
	wantMounts(o, "c", "/2=named:app_two")
	for _, service := range []string{"a", "b", "c"} {
		if !slices.ContainsFunc(o.template(service).Spec.Volumes, func(v v1.Volume) bool { return v.Name == "claim-one" }) {
			t.Errorf("%s lacks the common claim", service)
		}
	}
}

func TestAbsolutePaths(t *testing.T) {
	dir, empty, share := facts.File{Type: fs.ModeDir}, facts.File{Type: fs.ModeDir, Empty: true}, facts.File{Type: fs.ModeDir, Network: true}
	site := threePeers()
	site.Paths = map[string]compose.HostPath{
		"/media": {"a": empty, "b": dir}, "/both": {"b": dir, "c": dir}, "/nas": {"a": share, "b": share, "c": share},
	}
	translatedAt(t, site, `services: {a: {image: x, volumes: ["/both:/m"],
  deploy: {placement: {constraints: [node.hostname == b]}}}}`).wantQuiet()
	for _, c := range []struct {
		list, peers string
		severity    compose.Severity
		says        string
	}{
		{"/media/:/m", "b", compose.Note, "/media pins the service to b"},
		{"/both:/m:ro", "b c", compose.Note, "pins the service to b, c"},
		{"/both:/m", "", compose.Refusal, "each have their own /both"},
		{"/nas:/m", "a b c", 0, ""},
		{"/new:/n", "a", compose.Note, "is created on a"},
		{"/a-new:/a, /media:/m", "b", compose.Note, "is created on b"},
		{"/etc/localtime:/etc/localtime:ro, /lib/modules:/lib/modules", "", 0, ""},
		{"/var/run:/var/run", "", compose.Warning, "a socket of Docker or Podman"},
		{"/dev/ttyUSB0:/dev/ttyUSB0", "", compose.Refusal, "no peer has /dev/ttyUSB0"},
		{"{type: bind, source: /new, target: /n, bind: {create_host_path: false}}", "", compose.Refusal, "no peer has /new"},
	} {
		t.Run(c.list, func(t *testing.T) {
			o := translatedAt(t, site, withVolumes(c.list))
			if c.says != "" {
				o.wantFinding(c.severity, "services.a.volumes", c.says)
			} else if len(o.Findings) > 0 {
				t.Errorf("findings: %v", o.Findings)
			}
			var peers []string
			if affinity := o.template("a").Spec.Affinity; affinity != nil {
				peers = affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms[0].MatchExpressions[0].Values
			}
			if got := strings.Join(peers, " "); got != c.peers {
				t.Errorf("it is pinned to %q, want %q", got, c.peers)
			}
		})
	}
}

func TestDriverOptions(t *testing.T) {
	site := threePeers()
	site.Paths = map[string]compose.HostPath{"/disk": {"c": {Type: fs.ModeDir}}}
	o := translatedAt(t, site, withVolumes("nas:/n, disk:/d, fast:/f")+`
volumes:
  nas: {driver_opts: {type: nfs4, o: "addr=nas.lan,soft,ro", device: ":/export/a"}}
  disk: {driver: local, driver_opts: {type: none, o: bind, device: /disk}}
  fast: {driver_opts: {type: tmpfs, device: tmpfs, o: "size=10m,uid=5"}}`)
	o.wantQuiet()
	wantMounts(o, "a", "/d=host:/disk /n=nfs:nas.lan:/export/a,ro")
	options := o.options("a")
	if got := fmt.Sprint(options.Volume("nfs-nas").MountOptions, options.Container("a").Tmpfs); got != "[soft ro vers=4] map[/f:exec,size=10m,uid=5]" {
		t.Errorf("the options are %s", got)
	}
}

func TestStorageRefusals(t *testing.T) {
	site := threePeers()
	site.Claims = map[string]*v1.PersistentVolumeClaim{}
	named := withVolumes("vol:/v") + "\nvolumes: {vol: %s}"
	for _, c := range []struct{ file, path, says string }{
		{fmt.Sprintf(named, "{external: true}"), "volumes.vol.external", "has no claim vol"},
		{fmt.Sprintf(named, "{driver: rclone}"), "volumes.vol.driver", "no volume plugins"},
		{fmt.Sprintf(named, "{driver_opts: {type: ceph, device: //nas/a}}"), "volumes.vol.driver_opts", "/etc/fstab"},
		{fmt.Sprintf(named, "{x-rookery: {pool: /mnt/big}}"), "volumes.vol.x-rookery.pool", "not the name of a pool"},
		{fmt.Sprintf(named, "{x-rookery: {size: 10}}"), "volumes.vol.x-rookery.size", "a number and a unit"},
		{"services: {a: {image: x, deploy: {mode: global}, volumes: [./data:/d]}}", "services.a.volumes", "global service"},
		{"services: {a: {image: x, volumes_from: ['container:other']}}", "services.a.volumes_from", "not a service"},
		{"services: {a: {image: x, secrets: [s]}}\nsecrets: {s: {file: ./nowhere}}", "secrets.s.file", "does not exist"},
		{"services: {a: {image: x, secrets: [s]}}\nsecrets: {s: {environment: UNSET}}", "secrets.s.environment", "not set"},
	} {
		translatedAt(t, site, c.file).wantFinding(compose.Refusal, c.path, c.says)
	}
}

func TestConfigsAndSecrets(t *testing.T) {
	o := translated(t, `
services:
  a:
    image: x
    configs: [inline, {source: inline, target: /etc/owned, uid: "7", gid: "8", mode: 0440}]
    secrets: [pw, {source: token, target: other}]
configs: {inline: {content: hello}}
secrets: {pw: {file: ./pw.txt}, token: {environment: TOKEN}}`, "pw.txt", "hunter2", ".env", "TOKEN=abc")
	o.wantQuiet()
	wantMounts(o, "a", "/inline=configMap,ro /etc/owned=configMap,ro /run/secrets/pw=secret,ro /run/secrets/other=secret,ro")
	var contents []string
	for _, secret := range objectsOf[*v1.Secret](o) {
		contents = append(contents, string(secret.Data[contentKey]))
	}
	if got := fmt.Sprint(contents, len(objectsOf[*v1.ConfigMap](o))); got != "[hunter2 abc] 1" {
		t.Errorf("the Secrets and the number of ConfigMaps: %s", got)
	}
	owned := o.template("a").Spec.Volumes[1]
	if c := o.options("a").Volume(owned.Name).Copy; c == nil || c.UID != 7 || c.GID != 8 || *owned.ConfigMap.Items[0].Mode != 0o440 {
		t.Errorf("the config with an owner is %v, %v", owned, c)
	}
}

func TestADirectoryThatIsOnlyReadFollowsItsFiles(t *testing.T) {
	secretOf := func(content string) *v1.Secret {
		return objectsOf[*v1.Secret](translated(t, withVolumes("./conf:/c:ro"), "conf/sites/a.conf", content))[0]
	}
	secret := secretOf("one")
	if secret.Name != secretOf("one").Name || secret.Name == secretOf("two").Name {
		t.Error("the Secret's name has to change with the files, and only with them")
	}
	plain, err := gzip.NewReader(bytes.NewReader(secret.Data[contentKey]))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	entries := tar.NewReader(plain)
	for h, err := entries.Next(); err == nil; h, err = entries.Next() {
		names = append(names, h.Name)
	}
	if got := strings.Join(names, " "); got != ". sites sites/a.conf" {
		t.Errorf("the archive has %s", got)
	}
}

func TestWritesThatWouldBeLostAreWarnedOf(t *testing.T) {
	files := []string{"text", "a", "wal", sqliteMagic + "\x10\x00\x02\x02", "journal", sqliteMagic + "\x10\x00\x01\x01"}
	for list, says := range map[string]string{
		"./text:/app/settings.json": "is lost with its pod", "./text:/config/app.conf": "is lost with its pod",
		"./text:/zones/a.db": "is lost with its pod", "./wal:/app.db": "WAL mode",
		"./text:/etc/nginx/nginx.conf": "", "./text:/init.sql": "", "./text:/app/settings.json:ro": "", "./journal:/app.db": "",
	} {
		t.Run(list, func(t *testing.T) {
			if o := translated(t, withVolumes(list), files...); says == "" {
				o.wantQuiet()
			} else {
				o.wantFinding(compose.Warning, "services.a.volumes", says)
			}
		})
	}
}

func TestAWritableFileIsKeptInAClaim(t *testing.T) {
	site := threePeers()
	site.KeepWrites = true
	for list, want := range map[string]struct {
		mounts  string
		follows bool
	}{
		"./text:/etc/a.conf":    {"/etc/a.conf=file:text#file", true},
		"./text:/etc/a.conf:ro": {"/etc/a.conf=configMap,ro", false},
		"./db:/app.db":          {"/app.db=file:db#file", false},
	} {
		o := translatedAt(t, site, withVolumes(list), "text", "a", "db", sqliteMagic)
		wantMounts(o, "a", want.mounts)
		if got := slices.ContainsFunc(o.Fills, func(f compose.Fill) bool { return f.Follows }); got != want.follows {
			t.Errorf("%s: it follows edits: %v", list, got)
		}
	}
}

func TestAnEmptiedFileIsStillFollowed(t *testing.T) {
	site, file := threePeers(), withVolumes("./text:/etc/a.conf")
	site.KeepWrites = true
	claim := objectsOf[*v1.PersistentVolumeClaim](translatedAt(t, site, file, "text", "a"))[0]
	claim.Annotations[compose.FilledAnnotation] = compose.FollowingPrefix + "0a-644"
	site.Claims = map[string]*v1.PersistentVolumeClaim{claim.Name: claim}
	if fills := translatedAt(t, site, file, "text", "").Fills; len(fills) != 1 || !fills[0].Follows {
		t.Errorf("the fills are %+v", fills)
	}
}

func TestDataThatARenameLeavesBehindIsWarnedOf(t *testing.T) {
	const volumes = "\nvolumes: {old: , new: }"
	site := after(translated(t, withVolumes("./data:/d, old:/v")+volumes), threePeers())
	for list, says := range map[string]string{
		"./moved:/d, old:/v": "has the data of ./data,", "new:/d, old:/v": "has the data of ./data,",
		"./data:/d, new:/v": "has the data of app_old,",
	} {
		translatedAt(t, site, withVolumes(list)+volumes).wantFinding(compose.Warning, "volumes", says)
	}
	translatedAt(t, site, withVolumes("old:/v")+volumes).wantQuiet()
	translatedAt(t, site, `
services:
  a: {image: x, volumes: ["new:/v"]}
  b: {image: x, profiles: [off], volumes: ["./data/sub:/d", "old:/v"]}`+volumes).wantQuiet()
}

func TestASourceThatIsMissingIsNotSaidToBeCopied(t *testing.T) {
	translated(t, withVolumes("./absent:/d")).wantFinding(compose.Note, "services.a.volumes", "./absent does not exist")
	translated(t, withVolumes("./absent:/d:ro")).wantFinding(compose.Note, "services.a.volumes", "an empty directory")
	translated(t, withVolumes(t.TempDir()+":/d")).wantFinding(compose.Warning, "services.a.volumes", "on no peer")
}

func TestAGlobalServiceMountsAClaimThatMachinesShare(t *testing.T) {
	const file = "services: {a: {image: x, deploy: {mode: global}, volumes: [nas:/n]}}\nvolumes: {nas: {external: true}}"
	site, claim := threePeers(), &v1.PersistentVolumeClaim{}
	claim.Spec.AccessModes = []v1.PersistentVolumeAccessMode{v1.ReadWriteMany}
	site.Claims = map[string]*v1.PersistentVolumeClaim{"nas": claim}
	translatedAt(t, site, file).wantQuiet()
	claim.Spec.StorageClassName = new(volume.KindReplicated)
	translatedAt(t, site, file).wantFinding(compose.Refusal, "services.a.volumes", "global service")
}

func TestOnlyADirectoryThatNoPeerHadIsCreated(t *testing.T) {
	site := threePeers()
	there := compose.HostPath{"a": {Type: fs.ModeDir}}
	site.Paths, site.Created = map[string]compose.HostPath{"/disk": there, "/made": there}, []string{"/made"}
	for source, want := range map[string]v1.HostPathType{
		"/disk": v1.HostPathDirectory, "/made": v1.HostPathDirectoryOrCreate, "/new": v1.HostPathDirectoryOrCreate,
	} {
		if got := *translatedAt(t, site, withVolumes(source+":/d")).template("a").Spec.Volumes[0].HostPath.Type; got != want {
			t.Errorf("%s is of the type %s, want %s", source, got, want)
		}
	}
}

func TestAnAdoptedClaimIsNotChanged(t *testing.T) {
	file := withVolumes("data:/d") + "\nvolumes: {data: }"
	site := after(translated(t, file), threePeers())
	site.Claims["data"].Annotations[volume.ImportAnnotation] = volume.ImportFirst
	got := objectOf[*v1.PersistentVolumeClaim](translatedAt(t, site, file), "data").Annotations
	if want := site.Claims["data"].Annotations; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestALargeDirectoryThatIsOnlyReadFollowsItsFiles(t *testing.T) {
	project := loaded(t, withVolumes("./site:/s:ro"), "site/film", "")
	site := threePeers()
	sized := func(bytes int64) outcome {
		if err := os.Truncate(project.WorkingDir+"/site/film", bytes); err != nil {
			t.Fatal(err)
		}
		return outcome{Translate(project, site), t}
	}
	first := sized(maxArchiveBytes + 1)
	wantMounts(first, "a", "/s=copy:site,ro")
	site = after(first, site)
	if again := Translate(project, site); again.Fills[0].Claim != first.Fills[0].Claim {
		t.Errorf("the same files get the claims %v and %v", first.Fills, again.Fills)
	}
	edited := sized(maxArchiveBytes + 2)
	if edited.wantQuiet(); edited.Fills[0].Claim == first.Fills[0].Claim {
		t.Errorf("other files get the same claim %v", edited.Fills)
	}
	wantMounts(sized(1), "a", "/s=secret,ro")
	sized(maxCopyBytes+1).wantFinding(compose.Warning, "services.a.volumes", "will not follow")
}
