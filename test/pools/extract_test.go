package pools

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A project has a folder on each of two data disks and a named volume. All is lost but one disk, as it was at a power cut.
func TestFilesComeBackFromOneDisk(t *testing.T) {
	labtest.Soak(t)
	s := site{labtest.Start(t, "onedisk", lab.Options{Peers: 2}), t}
	s.sh("h1", `for d in $D ${D}2; do mkdir $d; truncate -s 8G $d.img; mkfs.ext4 -q -m0 $d.img; mount -o loop $d.img $d; done
mkdir -p $D/app/photos ${D}2/films; cd $D/app; echo old >photos/old; echo old >${D}2/films/old
echo "{x-rookery: {synchronous: false}, services: {app: {image: 'localhost/busybox:1', command: [sleep, infinity], stop_grace_period: 0s,
  volumes: ['./photos:/photos', '${D}2/films:/films', 'db:/db']}}, volumes: {db: {}}}" >compose.yaml
rookery compose up -d --folders=live`)
	s.until("h1", `cd $D/app; rookery compose exec -T app sh -ec 'for d in photos films db; do echo copied-$d >/$d/copied; done; echo written'`, "written")
	for _, name := range []string{"photos", "films", "db"} {
		s.until("h2", "cat "+s.VolumeDir("h2")+"/pool/pvc-*/2*[0-9a-f]/copied", "copied-"+name)
	}
	s.until("h2", "grep -c ': copy' "+s.VolumeDir("h2")+"/../README.txt", "3")
	s.until("h1", "cat $D*/.rookery-volumes-*/README.txt "+s.VolumeDir("h1")+"/../README.txt | grep -c ': primary'", "3")

	// Without the daemon nothing commits for 30 s, so only the log of each image has the last write.
	rescue := s.HostDir("h2") + "/rescue"
	keep := func(host, pool, to string) {
		s.sh(host, "mkdir -p "+rescue+"/"+to+"; cp -ax --sparse=always "+pool+" "+rescue+"/"+to)
	}
	s.sh("h1", "rookery down --yes")
	for to, pool := range map[string]string{
		"first": "$D/.rookery-volumes-*", "second": "${D}2/.rookery-volumes-*", "system/var/lib/rookery": "$(dirname " + s.VolumeDir("h1") + ")",
	} {
		s.sh("h1", "cd $(findmnt -nfo TARGET $(losetup -nO NAME -j "+pool+"/replicated/pool.img))/pvc-*/files; sync -f .; sed s/copied/last/ copied >last; sync last")
		keep("h1", pool, to)
		s.sh("h1", "btrfs inspect-internal dump-super "+rescue+"/"+to+"/$(basename "+pool+`)/replicated/pool.img | grep '^log_root\s*[1-9]'`)
	}
	s.sh("h2", "rookery down --pods --yes")
	keep("h2", "$(dirname "+s.VolumeDir("h2")+")", "other/var/lib/rookery")
	if out := s.sh("h1", "rookery down --folders --yes 2>&1; umount $D ${D}2; rm $D.img ${D}2.img"); !strings.Contains(out, "app/./photos: primary") {
		t.Errorf("down does not say what stays on the disks:\n%s", out)
	}

	films := "app" + s.HostDir("h1") + "/big2/films"
	for disk, want := range map[string][]string{
		"first":  {"app/photos/old:old", "app/photos/last:last-photos"},
		"second": {films + "/old:old", films + "/last:last-films"},
		"system": {"app/app_db/last:last-db"},
		"other":  {"app/photos/copied:copied-photos", films + "/copied:copied-films", "app/app_db/copied:copied-db"},
	} {
		for _, way := range []string{
			"rookery pools extract . >&2; rookery pools extract . --to $TO >&2",
			// The first mount may fail, as the text says.
			`cd $(dirname $(find . -name README.txt)); sed -n '/TO=/d; s/mount -o ro,loop .*/& || true/; s/^    //p' README.txt | TO=$TO sh -e; rm -f $TO/pool.img`,
		} {
			const sum = "find . -type f | sort | xargs cksum"
			labtest.HasData(t, s.sh("h2", "TO="+rescue+"/back; cd "+rescue+"/"+disk+"; before=$("+sum+"); ("+way+`)
test "$before" = "$(`+sum+`)"; cd $TO; grep -r . app; rm -r $TO`), want...)
		}
	}
}
