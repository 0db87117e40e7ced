package extract

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/fuse/overlay"
	"github.com/rundigitalplatform/rookery/volume/store/btrfs"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
	"github.com/rundigitalplatform/rookery/volume/store/directory"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "overlay" {
		if err := overlay.Serve(3, os.NewFile(4, "image")); err != nil {
			panic(err)
		}
		return
	}
	os.Exit(volumetest.Main(m))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sh(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// pool has a primary, a copy, a single file and a local volume, on a disk of its own.
type pool struct {
	t         *testing.T
	disk, dir string
	want      map[string]string // descriptions by target
	close     func()
}

const fill = `mkdir -p a/b; echo one >a/b/one; ln a/b/one two; ln -s /etc link; mkfifo pipe; truncate -s 8M sparse; echo end >>sparse
yes needle | head -c 300000 >big; chown -R 7:8 a; chmod 4750 two; touch -d 2001-02-03 a two`

func newPool(t *testing.T, engine string) *pool {
	privileged.Require(t)
	p := &pool{t: t, disk: t.TempDir(), want: map[string]string{}}
	if engine == "disk" {
		sh(t, t.TempDir(), "truncate -s 200M img; mkfs.btrfs -q img; mount -o loop img "+p.disk)
		t.Cleanup(func() { must(t, unix.Unmount(p.disk, unix.MNT_DETACH)) })
	}
	p.dir = filepath.Join(p.disk, ".rookery-volumes-abcdef")
	store, layout := p.open(engine)
	local := directory.New(filepath.Join(p.dir, "local"))
	p.create(store, "pvc-1", "photos/library")
	p.create(store, "pvc-2", "shop/shop_db")
	p.create(local, "pvc-4", "shop/cache")
	_, err := store.Snapshot(t.Context(), "pvc-2")
	must(t, errors.Join(err, store.Retire(t.Context(), "pvc-2"), store.Create(t.Context(), "pvc-3", 0)))
	sh(t, filepath.Join(p.dir, layout.Dir), "echo setting >pvc-3/files/file; mkdir pvc-2/20990101-000000.000-00000000.half")
	must(t, contents.Write(p.dir, contents.Pool{Name: "big", Volumes: []contents.Volume{
		{Name: "pvc-1", Role: contents.Primary, Files: true, Namespace: "photos", Claim: "c1", Source: "./library"},
		{Name: "pvc-2", Role: contents.Copy, Namespace: "shop", Claim: "c2", Source: "shop_db"},
		{Name: "pvc-3", Role: contents.Primary, Files: true, Namespace: "shop", Claim: "c3", Source: "./it's $(x).yml", File: true},
		{Name: "pvc-4", Role: contents.Primary, Files: true, Local: true, Namespace: "shop", Claim: "cache"},
	}}, layout))
	return p
}

func (p *pool) open(engine string) (volume.Snapshotter, contents.Store) {
	dir := filepath.Join(p.dir, "replicated")
	if p.close = func() {}; engine == "plain" {
		store, err := plain.Open(plain.Config{Dir: dir, Freeze: new(volumetest.Pod).Freeze})
		must(p.t, err)
		return store, contents.Store{Dir: "replicated/plain"}
	}
	store, err := btrfs.Open(btrfs.Config{Dir: dir, Log: slog.New(slog.DiscardHandler), Step: 192 << 20, Reserve: 1})
	must(p.t, err)
	p.close = sync.OnceFunc(func() {
		if must(p.t, store.Close()); engine == "image" {
			must(p.t, unix.Unmount(filepath.Join(dir, "pool"), 0))
		}
	})
	p.t.Cleanup(p.close)
	return store, contents.Store{Dir: "replicated/pool", Image: engine == "image"}
}

func (p *pool) create(store volume.Store, name, target string) {
	must(p.t, store.Create(p.t.Context(), name, 0))
	dir, err := store.Path(name)
	must(p.t, err)
	sh(p.t, dir, fill)
	must(p.t, unix.Setxattr(filepath.Join(dir, "big"), "user.tag", []byte(name), 0))
	p.want[target] = volumetest.Describe(p.t, dir)
}

// crash leaves the image as a power cut does right after a write was synced.
func (p *pool) crash() {
	dir := filepath.Join(p.dir, "replicated")
	sh(p.t, dir, `last=pool/pvc-1/files/last; touch $last; sync -f pool; echo confirmed >$last; sync $last; cp pool.img crashed`)
	p.want["photos/library"] = volumetest.Describe(p.t, filepath.Join(dir, "pool/pvc-1/files"))
	p.close()
	sh(p.t, dir, `mv crashed pool.img; btrfs inspect-internal dump-super pool.img | grep -q '^log_root[[:space:]]*[1-9]'`)
}

func (p *pool) isIn(dir string) {
	p.t.Helper()
	for target, want := range p.want {
		if got := volumetest.Describe(p.t, filepath.Join(dir, target)); got != want {
			p.t.Errorf("%s is\n%s\nwant\n%s", target, got, want)
		}
	}
	if text, err := os.ReadFile(filepath.Join(dir, "shop", "it's $(x).yml")); string(text) != "setting\n" {
		p.t.Errorf("the single file has %q, %v", text, err)
	}
}

// extract returns the failures as text.
func extract(ctx context.Context, t *testing.T, path, to string, program func() (string, error)) (failures string) {
	t.Helper()
	disk, err := Open(path, program)
	must(t, err)
	defer func() { must(t, disk.Close()) }()
	for _, item := range disk.Items {
		must(t, item.Measure(t.Context()))
	}
	out, err := disk.Prepare(to, disk.Items)
	if err != nil {
		return err.Error()
	}
	defer out.Close()
	failed := func(path string, err error) { failures += fmt.Sprintln(path+":", err) }
	for _, item := range disk.Items {
		if err := out.Write(ctx, item, Observer{Progress: func(int64) {}, Failed: failed}); err != nil {
			failed(item.Target, err)
		}
	}
	return failures
}

func (p *pool) extractWhole() {
	p.t.Helper()
	to := p.t.TempDir()
	if failures := extract(p.t.Context(), p.t, p.disk, to, os.Executable); failures != "" {
		p.t.Fatal(failures)
	}
	p.isIn(to)
}

// followReadme runs its commands. The first mount may fail, as it says.
func (p *pool) followReadme() {
	p.t.Helper()
	to := filepath.Join(p.t.TempDir(), "recovered")
	script := sh(p.t, p.dir, `sed -n 's|/root/recovered|`+to+`|; s/mount -o ro,loop .*/& || true/; s/^    //p' README.txt`)
	sh(p.t, p.dir, script)
	p.isIn(to)
}

func TestFilesComeBackFromAReadOnlyDisk(t *testing.T) {
	for _, name := range []string{"plain", "disk", "image", "image after a crash"} {
		t.Run(name, func(t *testing.T) {
			p := newPool(t, strings.Fields(name)[0])
			if strings.HasSuffix(name, "crash") {
				p.crash()
			}
			p.close()
			before := volumetest.Describe(t, p.disk)
			p.extractWhole()
			p.followReadme()
			if after := volumetest.Describe(t, p.disk); after != before {
				t.Errorf("the disk was\n%s\nand is\n%s", before, after)
			}
			sh(t, "/", "mount --bind -o ro "+p.disk+" "+p.disk)
			defer func() { must(t, unix.Unmount(p.disk, unix.MNT_DETACH)) }()
			p.extractWhole()
			p.followReadme()
		})
	}
}

func TestAMountedImageIsReadWhereItIs(t *testing.T) {
	p := newPool(t, "image")
	p.extractWhole()
	elsewhere := t.TempDir()
	must(t, unix.Mount(filepath.Join(p.dir, "replicated/pool"), elsewhere, "", unix.MS_BIND, ""))
	defer func() { must(t, unix.Unmount(elsewhere, 0)) }()
	p.close()
	to := t.TempDir()
	if failures := extract(t.Context(), t, p.dir, to, os.Executable); strings.Count(failures, "\n") != 3 {
		t.Errorf("with the image mounted elsewhere: %s", failures)
	}
	sh(t, to, "test -d shop/cache; test ! -e photos")
}

func TestALogThatIsNotReplayedIsNoSuccess(t *testing.T) {
	p, to := newPool(t, "image"), t.TempDir()
	p.crash()
	failures := extract(t.Context(), t, p.disk, to, func() (string, error) { return "false", nil })
	if !strings.Contains(failures, "the last minute of writes may be missing") {
		t.Errorf("the failures are %q", failures)
	}
	sh(t, to, "test ! -e photos/library; test -f photos/library.incomplete/big; test -d shop/cache")
}

func TestTheRestOfADamagedPoolIsCopied(t *testing.T) {
	p, to := newPool(t, "image"), t.TempDir()
	sh(t, p.dir, "yes unique | head -c 300000 >replicated/pool/pvc-1/files/a/damaged")
	p.close()
	image := filepath.Join(p.dir, "replicated/pool.img")
	data, err := os.ReadFile(image)
	must(t, err)
	data[bytes.Index(data, bytes.Repeat([]byte("unique\n"), 100))] = 0
	must(t, os.WriteFile(image, data, 0o600))
	if failures := extract(t.Context(), t, p.disk, to, os.Executable); !strings.HasPrefix(failures, "a/damaged: ") {
		t.Errorf("the failures are %q", failures)
	}
	sh(t, to, `test -d shop/shop_db; test ! -e photos/library; cd photos/library.incomplete
		test -f a/damaged.incomplete; test ! -e a/damaged; grep -q one two`)
}

func TestAPoolWithoutATableHasNames(t *testing.T) {
	p, to := newPool(t, "plain"), t.TempDir()
	sh(t, p.disk, "rm .r*/contents.json; mkdir -p var/lib/rookery; mv .r* var/lib/rookery/volumes")
	if failures := extract(t.Context(), t, p.disk, to, nil); failures != "" || sh(t, to, "echo *") != "pvc-1 pvc-2 pvc-3 pvc-4" {
		t.Errorf("got %s, with the failures %q", sh(t, to, "echo *"), failures)
	}
}

func TestNothingIsWrittenWhereItMustNotBe(t *testing.T) {
	p, to, outside := newPool(t, "plain"), t.TempDir(), t.TempDir()
	fails := func(ctx context.Context, to, want string) {
		t.Helper()
		if failures := extract(ctx, t, p.disk, to, nil); !strings.Contains(failures, want) {
			t.Errorf("the failures are %q, want %q", failures, want)
		}
	}
	sh(t, to, "ln -s "+outside+" photos; mkdir -p shop/shop_db")
	fails(t.Context(), to, "shop_db exists")
	sh(t, to, "rmdir shop/shop_db "+outside+"; test -d shop/cache")
	fails(t.Context(), filepath.Join(p.dir, "local/pvc-4/data/new"), "among the volumes")

	small := t.TempDir()
	must(t, unix.Mount("none", small, "tmpfs", 0, "size=500k"))
	defer func() { must(t, unix.Unmount(small, 0)) }()
	fails(t.Context(), small, "has room for 500KiB")
	sh(t, small, `test -z "$(ls)"`)

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	to = t.TempDir()
	fails(ended, to, "library.incomplete")
	sh(t, to, "test ! -e photos/library")
}

// Each subvolume counts its inodes from the same number.
func TestFilesOfNestedSubvolumesAreNotLinked(t *testing.T) {
	p, to := newPool(t, "image"), t.TempDir()
	sh(t, filepath.Join(p.dir, "replicated/pool/pvc-1/files"), `for n in x y; do btrfs subvolume create $n; echo $n >$n/1; ln $n/1 $n/2; done`)
	if failures := extract(t.Context(), t, p.disk, to, nil); failures != "" || sh(t, to, "cat photos/library/y/2") != "y" {
		t.Errorf("the files are mixed up, or have failed: %s", failures)
	}
}

func TestAnotherUsersImageIsNotMounted(t *testing.T) {
	p := newPool(t, "image")
	p.close()
	sh(t, p.dir, "chown 1000 replicated/pool.img")
	disk, err := Open(p.disk, os.Executable)
	must(t, err)
	if faults := fmt.Sprint(disk.Pools[0].Faults); !strings.Contains(faults, "only root can write") || disk.Items[0].Fault == "" {
		t.Errorf("the faults are %s, with %+v", faults, disk.Items[0])
	}
	must(t, disk.Close())
}

func TestAHalfReleasedFolderNeedsItsCover(t *testing.T) {
	p := newPool(t, "plain")
	move := folder.Move{Volume: "pvc-1", Hidden: "hidden", Files: folder.InBoth}
	sh(t, p.dir, `sed -i 's|"source": "./library"|&, "path": "/mnt/old/photos/library"|' contents.json
		mkdir -p ../photos/away; printf %s '`+move.String()+`' >../photos/away/`+folder.Notice+`
		cd replicated/plain; mv pvc-1 pvc-1.withdrawn; cp -a pvc-1.withdrawn/files ../../../photos/away/hidden
		rm pvc-1.withdrawn/files/big`)
	to := t.TempDir()
	if failures := extract(t.Context(), t, p.disk, to, nil); !strings.Contains(failures, "was /mnt/old/photos/library, which is not found") {
		t.Errorf("the failures are %q", failures)
	}
	sh(t, to, "test ! -e photos/library; test -f photos/library.incomplete/two; test -d shop/shop_db")
	sh(t, p.disk, "mv photos/away photos/library.rookery-kept-1")
	p.extractWhole()
}

func TestSelect(t *testing.T) {
	p := newPool(t, "plain")
	sh(t, p.dir, "cd replicated/plain; cp -a pvc-2 snapcontent-1")
	disk, err := Open(p.disk, nil)
	must(t, err)
	defer disk.Close()
	for words, want := range map[string]string{
		"": "pvc-1 pvc-3 pvc-4 pvc-2", "shop": "pvc-3 pvc-4 pvc-2", "photos/./library shop/cache": "pvc-1 pvc-4",
		"photos/library": "pvc-1", "snapcontent-1": "snapcontent-1", "shop typo": "",
	} {
		items, err := disk.Select(strings.Fields(words), false)
		var names []string
		for _, item := range items {
			names = append(names, item.Name)
		}
		if got := strings.Join(names, " "); got != want || (err != nil) != (want == "") {
			t.Errorf("%q selects %q, %v; want %q", words, got, err, want)
		}
	}
}
