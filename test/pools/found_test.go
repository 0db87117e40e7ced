package pools

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const album = `services:
  app:
    image: localhost/busybox:1
    command: [sleep, infinity]
    stop_grace_period: 0s
    volumes:
      - ./photos:/photos
      - ./app.conf:/app.conf
      - db:/db
      - {type: volume, target: /cache, x-rookery: {pool: big}}
volumes:
  db: {x-rookery: {pool: big}}
`

// The system disk dies, and `up` on a new installation gets the data from the primary's disk, or from that of a copy.
func TestUpOffersTheDataOfALostInstallation(t *testing.T) {
	labtest.Soak(t)
	s := site{labtest.Start(t, "found", lab.Options{Peers: 2}), t}
	const read = "rookery compose exec -T app cat /photos/new /app.conf /db/rows /cache/thumb | xargs"
	const written = "photo setting row thumb"
	for _, host := range []string{"h1", "h2"} {
		s.sh(host, "mkdir $D; truncate -s 4G $D.img; mkfs.ext4 -q -m0 $D.img; mount -o loop $D.img $D")
	}
	s.sh("h2", "rookery pools add big h2 $D")
	s.sh("h1", `mkdir -p $D/first/x $D/album/photos; cd $D/first
echo 'services: {app: {image: "localhost/busybox:1", command: ["true"], volumes: ["./x:/x"]}}' >compose.yaml; rookery compose create
cd $D/album; echo '`+album+`' >compose.yaml; touch photos/old app.conf; rookery compose up -d
rookery compose exec -T app sh -c 'echo photo >/photos/new; echo setting >/app.conf; echo row >/db/rows; echo thumb >/cache/thumb; sync'`)
	s.until("h2", "grep -rahoE '(photo|row|setting|thumb)$' $D/replicated/pool $D/replicated/journal | sort -u | xargs", "photo row setting thumb")
	s.until("h1", "grep -c '\"namespace\": \"album\"' $D/.rookery-volumes-*/contents.json | awk '$1 >= 4 {print \"all\"}'", "all")
	s.must(s.Crash(t.Context(), "h2"))

	// The disk is mounted elsewhere, is nearly full, and has a pool under another data directory's name.
	s.reinstall("h1")
	s.sh("h1", `mkdir $D-2; mount -o loop $D.img $D-2; cd $D-2; mv .rookery-volumes-* .rookery-volumes-000000
fallocate -l $(($(df --output=avail . | tail -1) - 700000))K filler`)
	s.fails("h1", "cd $D-2/album; rookery compose up -d", "./photos: the primary, last changed", "--found=use", "--found=ignore")
	s.fails("h1", "rookery pools add other h1 $D-2", "rookery pools add big PEER")
	if out := s.sh("h1", "rookery pools; rookery get ns"); strings.Contains(out, "big") || strings.Contains(out, "album") {
		t.Errorf("something has changed:\n%s", out)
	}
	t.Log(s.sh("h1", "cd $D-2/album; rookery compose up -d --found=use 2>&1"))
	labtest.HasData(t, s.sh("h1", "cd $D-2/album; "+read+"; ls photos | xargs"), written, "new old")
	s.until("h1", "rookery status || true", "first/./x (")

	// After a reset, the folder is ordinary and has a later change.
	s.sh("h1", "rm $D-2/filler; rookery down --yes; rookery reset --yes; echo later >$D-2/album/photos/new")
	s.must(s.Start(t.Context(), "h1"))
	s.until("h1", "rookery get nodes", " Ready")
	labtest.HasData(t, s.sh("h1", "cd $D-2/album; rookery compose up -d --found=use 2>&1; "+read),
		"photos keeps its files", "later setting row thumb")

	// Only the disk with the copies is left. Its pool is added first.
	s.reinstall("h1")
	s.sh("h1", "mkdir -p $D-3/album; mount -o loop "+s.HostDir("h2")+"/big.img $D; cd $D-3/album; echo '"+album+"' >compose.yaml")
	labtest.HasData(t, s.sh("h1", "rookery pools add big h1 $D"), "album/./photos (")
	s.until("h1", "rookery volumes kept", "album/./photos (")
	labtest.HasData(t, s.sh("h1", "cd $D-3/album; rookery compose up -d --found=use 2>&1; "+read), "a copy, which may lack", written)
}

// reinstall cuts a peer's power, and starts it without its data directory.
func (s site) reinstall(host string) {
	s.t.Helper()
	s.must(s.Crash(s.t.Context(), host))
	lost, err := filepath.Glob(filepath.Join(s.HostDir(host), ".rookery-peer-*"))
	s.must(err)
	for _, path := range append(lost, filepath.Join(s.HostDir(host), "rookery")) {
		s.must(os.RemoveAll(path))
	}
	s.must(s.Start(s.t.Context(), host))
	s.until(host, "rookery get nodes", " Ready")
}

// fails runs a line that has to fail with some texts.
func (s site) fails(host, line string, texts ...string) {
	s.t.Helper()
	out := s.sh(host, "if ("+line+") 2>&1; then echo SUCCEEDED; fi")
	for _, want := range texts {
		if strings.Contains(out, "SUCCEEDED") || !strings.Contains(out, want) {
			s.t.Fatalf("%s should fail with %q:\n%s", line, want, out)
		}
	}
	s.t.Log(out)
}
