package pools

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// A folder on a data disk gets its files back without the daemon, or the command fails and can be repeated.
func TestAFolderOnADataDiskIsReleased(t *testing.T) {
	labtest.Soak(t)
	s := site{labtest.Start(t, "released", lab.Options{Peers: 1}), t}
	upload := func(name string) {
		t.Helper()
		s.until("h1", "cd $D/app; rookery compose exec -T app dd if=/dev/urandom of=/photos/"+name+" bs=1M count=20", "20+0 records out")
	}
	s.sh("h1", `mkdir $D; truncate -s 8G $D.img; mkfs.ext4 -q -m0 $D.img; mount -o loop $D.img $D; mkdir -p $D/app/photos; cd $D/app
echo 'services: {app: {image: "localhost/busybox:1", command: [sleep, infinity], stop_grace_period: 0s,
  volumes: ["./photos:/photos"]}}' >compose.yaml; touch photos/old; rookery compose up -d; test -d $D/.rookery-volumes-*`)
	upload("first")
	s.until("h1", "ls -A $D/.rookery-volumes-*/replicated", ".rookery-duplicate")
	labtest.HasData(t, s.sh("h1", `echo found $(find $D -name first) once
echo $(($(tar -cf - --exclude-tag=.rookery-duplicate $D | wc -c) >> 20)) MiB`), "found "+s.HostDir("h1")+"/big/app/photos/first once", "20 MiB")
	s.sh("h1", "rookery down --pods --yes; mkdir $D/away; mv $D/.rookery-volumes-* $D/away")
	s.fails("h1", "rookery down --folders", "its disk is not mounted")
	s.fails("h1", "rookery reset --yes", "its disk is not mounted")
	s.sh("h1", `mv $D/away/.rookery-volumes-* $D
for size in 1G 64M 1M; do while fallocate -l $size $D/filler.$((n += 1)) 2>/dev/null; do :; done; done`)
	s.fails("h1", "rookery down --folders", "free 20MiB there")
	labtest.HasData(t, s.sh("h1", "rm $D/filler.*; rookery down --folders; du -m --apparent-size $D/app/photos/*"), "20\t", "old")

	s.must(s.Start(t.Context(), "h1"))
	s.until("h1", "stat -fc %T $D/app/photos", "btrfs")
	upload("second")
	if out := s.sh("h1", "rookery down --yes; rookery reset --yes"); !strings.Contains(out, "/.rookery-volumes-") {
		t.Errorf("reset does not name the pool that stays:\n%s", out)
	}
	labtest.HasData(t, s.sh("h1", "ls $D/app/photos | xargs; umount $D"), "first old second")
}
