// Package pools tests pools on real peers, whose second disks are loop devices.
package pools

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

// site has three peers. h1 and h2 get the pool big, h2 without btrfs.
type site struct {
	*lab.Lab
	t *testing.T
}

// sh runs a line in which $D is the mount point of the host's second disk.
func (s site) sh(host, line string) string {
	s.t.Helper()
	out, err := s.Run(s.t.Context(), host, "sh", "-ec", "D="+s.HostDir(host)+"/big; "+line)
	if err != nil {
		s.t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// until repeats a line until it prints a text.
func (s site) until(host, line, want string) {
	s.t.Helper()
	labtest.Eventually(s.t, labtest.Patience, func() error {
		if out := s.sh(host, "("+line+") 2>&1 || true"); !strings.Contains(out, want) {
			return fmt.Errorf("on %s, %s printed %q, want %q", host, line, out, want)
		}
		return nil
	})
}

func (s site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s site) deploy(name, class string) {
	s.sh("h3", fmt.Sprintf("sed 's/NAME/%s/g; s/CLASS/%s/' testdata/app.yaml | rookery apply -f -", name, class))
}

// pv is the command that prints a field of a claim's PersistentVolume.
func pv(claim, field string) string {
	return fmt.Sprintf("rookery get pv $(rookery get pvc %s -o jsonpath={.spec.volumeName}) -o jsonpath='{.metadata.%s}'", claim, field)
}

func note(claim, key string) string { return pv(claim, `annotations.rookery\.io/volume-`+key) }

func (s site) write(name, text string) {
	s.t.Helper()
	s.until("h3", fmt.Sprintf("rookery exec deploy/%s -- sh -c 'echo %s >/data/file; sync /data/file; cat /data/file'", name, text), text)
}

func (s site) reads(name, text string) {
	s.t.Helper()
	defer labtest.NoRetry(s.t)
	s.until("h3", "rookery exec deploy/"+name+" -- cat /data/file", text)
}

// copied waits until a peer's second disk has a text in a snapshot or a journal, and its copy counts.
func (s site) copied(host, claim, text string) {
	s.t.Helper()
	s.until(host, "grep -rahFos '"+text+"' $D/replicated/p*/$("+pv(claim, "name")+")/2*/file $D/replicated/journal", text)
	s.until("h3", note(claim, "state"), `"promotable":["`+host)
}

func TestPools(t *testing.T) {
	l := labtest.Start(t, "pools", lab.Options{Peers: 3})
	for _, step := range labtest.Few(3, []struct {
		name string
		run  func(site)
	}{
		{"add", site.add}, {"cancel", site.cancel}, {"move", site.move}, {"late", site.late}, {"missing", site.missing},
		{"failing", site.failing}, {"old image", site.oldImage}, {"compose", site.compose}, {"replace", site.replace}, {"remove", site.remove}, {"give up", site.giveUp},
	}...) {
		if !t.Run(step.name, func(t *testing.T) { step.run(site{l, t}) }) {
			t.Fatal(site{l, t}.sh("h3", "rookery get pods,pv,events -A -o wide; rookery pools; rookery volumes; rookery status"))
		}
	}
}

func (s site) add() {
	s.sh("h3", "rookery apply -f testdata/classes.yaml; rookery cordon h2 h3")
	s.deploy("photos", "big")
	s.until("h3", "rookery describe pods", "have no pool big, which claim photos needs")
	s.addPool("h2")
	for _, dir := range []string{s.VolumeDir("h2"), "$D/replicated"} { // a peer stays with the store that it finds
		s.sh("h2", fmt.Sprintf("mkdir -p %s.new/plain; mv -T %[1]s.new %[1]s", dir))
	}
	s.addPool("h1") // only now, since photos then starts, and its copy makes the stores of h2
	s.deploy("cache", "big-local")
	s.deploy("db", "replicated")
	for _, name := range []string{"photos", "cache", "db"} {
		s.write(name, "first")
	}
	s.sh("h1", "rookery uncordon h2 h3; grep -q first $D/local/*/data/file; grep -q first $D/replicated/pool/*/files/file")
	s.copied("h2", "photos", "first")
	s.until("h3", "rookery volumes move photos h3", "needs the pool big")
}

func (s site) addPool(host string) {
	s.until(host, "mkdir -p $D; rookery pools add big "+host+" $D", "mount the other disk there first")
	s.sh(host, "truncate -s 2G $D.img; mkfs.ext4 -q $D.img; mount -o loop $D.img $D")
	s.sh("h3", "rookery pools add big "+host+" "+s.HostDir(host)+"/big")
}

// cancel ends a move that a PodDisruptionBudget holds up. The next step repeats it.
func (s site) cancel() {
	const running = "rookery operations | grep 'default/cache.*cannot be evicted'"
	s.sh("h3", "rookery create pdb cache --selector app=cache --min-available 1")
	s.sh("h3", "rookery volumes move cache --pool default --detach")
	s.until("h3", running, "pool default")
	s.sh("h3", "rookery operations cancel $("+running+" | cut -d' ' -f1)")
	s.until("h3", note("cache", "pool"), "big")
	s.sh("h1", "rookery delete pdb cache; grep -q first $D/local/*/data/file")
}

// move kills the daemon during the move of a replicated volume, and moves a local one there and back.
func (s site) move() {
	s.until("h3", "rookery exec deploy/db -- sh -c 'head -c 60000000 /dev/urandom >/data/bulk; cd /data; md5sum bulk >sum; echo ok'", "ok")
	s.write("db", "second")
	s.sh("h3", `rookery patch pvc db -p '{"spec":{"volumeAttributesClassName":"big"}}'`)
	s.sh("h1", "timeout 120 sh -c \"until [ -e $D/replicated/pool/read-moving ]; do sleep 0.02; done\"")
	s.must(s.Kill(s.t.Context(), "h1"))
	s.until("h1", sparseness(s.VolumeDir("h1")), "allocated")
	s.must(s.Start(s.t.Context(), "h1"))
	s.until("h3", "rookery get pvc db -o jsonpath={.status.currentVolumeAttributesClassName}", "big")
	defer labtest.NoRetry(s.t)
	s.until("h3", "rookery exec deploy/db -- sh -c 'cd /data; md5sum -c sum'", "OK")
	s.reads("db", "second")
	s.copied("h2", "db", "second")
	s.sh("h3", "rookery volumes move db --pool default --timeout 4m")
	s.reads("db", "second")
	s.sh("h1", "rookery volumes move cache --pool default --timeout 4m")
	s.until("h1", "ls $D/local | wc -l", "0")
	s.reads("cache", "first")
	s.sh("h1", "rookery volumes move cache --pool big --timeout 4m")
	s.reads("cache", "first")
}

// late has the whole site lose power, and h1 mount its second disk when the others would long have taken over.
func (s site) late() {
	const pod = "rookery get pods -l app=photos -o name"
	s.write("photos", "early")
	s.copied("h2", "photos", "early")
	before := s.sh("h3", pod)
	s.write("photos", "last")
	for _, strike := range []func(context.Context, string) error{s.Freeze, s.Crash} {
		for _, h := range s.Peers() {
			s.must(strike(s.t.Context(), h.Name))
		}
	}
	for _, h := range s.Peers() {
		s.must(s.Start(s.t.Context(), h.Name))
	}
	s.sh("h2", "mount -o loop $D.img $D")
	s.until("h3", "rookery status", "waits up to 4m0s more before it fails over: its disk on h1 is missing")
	s.sh("h1", "mount -o loop $D.img $D")
	s.reads("photos", "last")
	s.reads("cache", "first")
	if after := s.sh("h3", pod); after != before {
		s.t.Errorf("%s was replaced by %s", before, after)
	}
}

// missing has h1 lose power, and boot without its second disk.
func (s site) missing() {
	s.write("photos", "second")
	s.copied("h2", "photos", "second")
	s.must(s.Crash(s.t.Context(), "h1"))
	s.must(s.Start(s.t.Context(), "h1"))
	s.until("h3", "rookery status", "pool big of peer h1 cannot be used: its disk is not mounted")
	s.until("h3", note("photos", "home"), "h2")
	s.reads("photos", "second")
	s.reads("db", "second")
	if written := s.sh("h1", "ls -A $D"); written != "" {
		s.t.Errorf("below the bare mount point is %s", written)
	}
	s.sh("h1", "mount -o loop $D.img $D")
	s.reads("cache", "first")
	s.write("photos", "third")
	s.copied("h1", "photos", "third")
}

// failing has the second disk of h2 die under a pod.
func (s site) failing() {
	s.sh("h2", "mount -o remount,abort $D")
	s.until("h3", "rookery status", "pool big of peer h2 cannot be used")
	s.until("h3", note("photos", "home"), "h1")
	s.reads("photos", "third")
	s.sh("h3", "rookery wait --for condition=Ready node/h2")
	s.until("h3", "rookery pools remove big h2", "--force gives its data up")
	s.until("h2", "umount $D && mount -o loop $D.img $D && echo back", "back")
	s.write("photos", "fourth")
	s.copied("h2", "photos", "fourth")
}

// oldImage puts an older image of the primary's disk in its place, under the running daemon. What it lacks is not lost.
func (s site) oldImage() {
	s.until("h3", note("photos", "home"), "h1")
	s.sh("h1", "fsfreeze -f $D; cp --sparse=always $D.img $D.old; fsfreeze -u $D")
	s.write("photos", "newest")
	s.copied("h2", "photos", "newest")
	s.sh("h1", "rookery cordon h1; umount -l $D; mount -o loop $D.old $D")
	s.until("h3", "rookery get pods -l app=photos --field-selector status.phase=Running -o wide", " h2 ")
	s.reads("photos", "newest")
	s.sh("h3", "rookery uncordon h1")
	s.write("photos", "fourth")
	s.copied("h1", "photos", "fourth")
}

func (s site) compose() {
	s.sh("h3", "rookery compose -f testdata/compose.yaml up -d --wait")
	s.until("h3", "rookery volumes -n tv", "(pool big)")
}

// replace moves the pool of h2 to a new disk.
func (s site) replace() {
	s.sh("h2", "truncate -s 2G $D.new.img; mkfs.ext4 -q $D.new.img; mkdir $D.new; mount -o loop $D.new.img $D.new")
	s.sh("h2", "rookery pools add new h2 $D.new; rookery pools remove big h2 --to new; rookery pools rename new h2 big; umount $D")
	s.write("photos", "fifth")
	s.until("h2", "grep -rahos fifth $D.new/replicated/pool $D.new/replicated/journal", "fifth")
	s.write("photos", "fourth")
}

func (s site) giveUp() {
	s.deploy("lost", "big-local")
	s.write("lost", "first")
	s.sh("h2", "mount -o remount,abort $D.new")
	s.until("h3", "rookery pools remove big h2 --force --yes", "is removed")
	s.until("h3", "rookery status", "the local volume of claim default/lost has lost its files")
}

func (s site) remove() {
	s.sh("h3", "rookery pools remove big h1")
	if left := s.sh("h1", "ls -A $D; umount $D"); left != "lost+found" {
		s.t.Errorf("the disk still has %s", left)
	}
	s.reads("photos", "fourth")
	s.reads("cache", "first")
	s.until("h3", "rookery status", "asks for pool big, which its peer h1 does not have")
}

// sparseness is the command that says whether the image in a directory is longer than what it has on its disk.
func sparseness(dir string) string {
	return fmt.Sprintf("set -- $(stat -c '%%s %%b' %s/pool.img); [ $1 -gt $(($2 * 512)) ] && echo sparse || echo allocated", dir)
}

// The disk fills up while the daemon is killed. A trim takes the place of the sparse part, which is gone by then.
func TestAReadOnlyPoolRecovers(t *testing.T) {
	labtest.Soak(t)
	s := site{labtest.Start(t, "readonly", lab.Options{Peers: 1, VolumeDisks: true}), t}
	dir := s.VolumeDir("h1")
	s.sh("h1", "sed 's/NAME/db/g; s/CLASS/replicated/' testdata/app.yaml | rookery apply -f -")
	s.until("h1", "rookery exec deploy/db -- sh -c 'echo synced >/data/file; sync /data/file; cat /data/file'", "synced")
	s.until("h1", sparseness(dir), "sparse")
	s.must(s.Kill(t.Context(), "h1"))
	s.until("h1", sparseness(dir), "allocated")
	// A trim leaves out the blocks that btrfs has set aside for the next metadata.
	s.sh("h1", "cd "+dir+`; sync -f pool; fstrim pool; fsfreeze -f pool; trap 'fsfreeze -u pool' EXIT; fallocate --dig-holes pool.img
		for size in 64M 1M 64K 4K; do while fallocate -l $size filler.$((n += 1)); do :; done; done`)
	s.until("h1", "cd "+dir+"/pool; mktemp -d ./.XXXXXX; sync -f .; findmnt -no FS-OPTIONS . | sed s/^/=/", "=ro,")
	s.must(s.Start(t.Context(), "h1"))
	s.until("h1", "rookery status", "it is mounted again by itself")
	s.sh("h1", "rm "+dir+"/filler.*")
	s.until("h1", "rookery status", "writes that its pods had not synced are lost")
	s.until("h1", "rookery exec deploy/db -- sh -c 'echo more >>/data/file && sync /data/file && echo $(cat /data/file)'", "synced more")
}
