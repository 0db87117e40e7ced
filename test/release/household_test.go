package release

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/test/lab/ledger"
)

// wiki numbers the lines of a file in a live folder, and has a single file too. Like Immich's Postgres, it exits if PGDATA is
// on FUSE and IGNORE_DATABASE_FSTYPE is not set.
const wiki = `name: wiki
services:
  app:
    image: localhost/busybox:1
    environment: {PGDATA: /data}
    command:
    - sh
    - -c
    - |
      [ "$$(stat -f -c %t $$PGDATA)" != 65735546 ] || [ "$$IGNORE_DATABASE_FSTYPE" = true ] || exit 1
      touch /data/lines; i=$$(wc -l </data/lines); while sleep 0.5; do echo $$((i+=1)) >>/data/lines; done
    stop_grace_period: 1s
    volumes: ['./data:/data', './motto:/motto']
`

// TestUpdateWithFoldersPoolsAndUsers uses what the last release has set up after each peer's update, and then changes
// it with today's program.
func TestUpdateWithFoldersPoolsAndUsers(t *testing.T) {
	labtest.Soak(t)
	c := earlierCluster(t, build(t, last), "evict-after: 1m")
	settle(t, c)
	h := household{c: c, dir: t.TempDir()}
	h.addPool(t)
	pooled := openAccountIn(t, c, "pooled", "big")
	h.startWiki(t)
	h.sh(t, "rookery create namespace shop; echo a long password | rookery users add bob --role edit -n shop --password-file -")
	session := h.signIn(t, "h1")

	for _, name := range append(followers(t, c), c.Leader(t)) {
		update(t, c, name)
		pooled.whole(t, "the update of "+name)
		pooled.copied(t)
		h.isLive(t, "after-"+name)
		h.hasRights(t, session)
		h.hasRights(t, h.signIn(t, name))
	}

	h.sh(t, "rookery compose stop; rookery compose start") // the folder becomes synchronous, and so is on FUSE
	h.isLive(t, "synchronous")
	labtest.HasData(t, h.sh(t, "rookery compose exec -T app stat -f -c %t /data"), "65735546")

	h.sh(t, "rookery users grant bob --role edit -n shop")
	h.hasRights(t, h.signIn(t, "h1"))
	for _, claim := range ledger.Claims() {
		h.sh(t, "rookery volumes move pooled/"+claim+" --pool default --timeout 3m")
	}
	pooled.whole(t, "the move to the default pool")
	h.sh(t, "rookery compose up -d --wait; rookery volumes move ./data h3 --timeout 3m")
	h.isLive(t, "moved")
	labtest.Shows(t, c.Lab, patience, "h1", "rookery status", "Nothing is wrong.")
	h.release(t, "moved")
}

// household has the directory of [wiki], on h1.
type household struct {
	c   *labtest.Cluster
	dir string
}

func (h household) sh(t *testing.T, line string) string {
	t.Helper()
	return h.c.Must(t, "h1", "sh", "-ec", "cd "+h.dir+"; "+line)
}

// addPool gives each peer a second disk, for the class "big".
func (h household) addPool(t *testing.T) {
	for _, peer := range h.c.Peers() {
		h.c.Must(t, peer.Name, "sh", "-ec", `mkdir $0; truncate -s 2G $0.img; mkfs.ext4 -q $0.img; mount -o loop $0.img $0
rookery pools add big $1 $0`, h.c.HostDir(peer.Name)+"/big", peer.Name)
	}
	h.c.Sh(t, "h1", "rookery apply -f ../pools/testdata/classes.yaml")
}

func (h household) startWiki(t *testing.T) {
	if err := os.WriteFile(filepath.Join(h.dir, "compose.yaml"), []byte(wiki), 0o644); err != nil {
		t.Fatal(err)
	}
	h.sh(t, "mkdir data; touch motto; rookery compose up -d --wait")
	h.isLive(t, "before")
}

// isLive wants a word to get from the folder and the single file to the service, and back.
func (h household) isLive(t *testing.T, word string) {
	t.Helper()
	labtest.Eventually(t, patience, func() error {
		_, err := h.c.Run(t.Context(), "h1", "sh", "-exc", `cd $0; echo $1 >data/page; grep -qx $1 motto || echo $1 >motto
rookery compose exec -T app sh -ec "grep -x $1 /motto; cp /data/page /data/seen"; grep -x $1 data/seen`, h.dir, word)
		return err
	})
}

// release takes the project down, and wants ordinary files with all that was written.
func (h household) release(t *testing.T, word string) {
	written := strings.Fields(h.sh(t, "rookery compose exec -T app cat /data/lines"))
	h.sh(t, "rookery compose down; ! mountpoint -q data")
	lines := strings.Fields(h.sh(t, "cat data/lines"))
	if len(lines) < len(written) || !slices.Equal(lines, strings.Fields(h.sh(t, fmt.Sprint("seq ", len(lines))))) {
		labtest.Lost(t, "the service had written %d lines, and the folder has %q", len(written), lines)
	}
	labtest.HasData(t, h.sh(t, "cat data/page motto"), word+"\n"+word)
}

// ask is the command that sends a request to the API of its own peer.
func (h household) ask(t *testing.T, peer, path string, flags ...string) []string {
	host, err := h.c.Host(peer)
	if err != nil {
		t.Fatal(err)
	}
	ca := h.c.HostDir(peer) + "/rookery/pki/ca.crt"
	return append([]string{"curl", "-sS", "-m", "20", "--cacert", ca, "https://" + host.IP + ":6443" + path}, flags...)
}

// signIn returns the token of a new session of bob's.
func (h household) signIn(t *testing.T, peer string) string {
	t.Helper()
	var session struct{ Token string }
	request := h.ask(t, peer, "/session/password", "--fail", "--json", `{"name": "bob", "password": "a long password"}`)
	if err := h.c.JSON(t.Context(), &session, peer, request...); err != nil {
		t.Fatal(err)
	}
	return session.Token
}

// hasRights wants every peer to show a session the Secrets of bob's namespace, and no others.
func (h household) hasRights(t *testing.T, token string) {
	t.Helper()
	for _, peer := range h.c.Peers() {
		for namespace, want := range map[string]string{"shop": "200", "site": "403"} {
			request := h.ask(t, peer.Name, "/api/v1/namespaces/"+namespace+"/secrets",
				"--oauth2-bearer", token, "-o", "/dev/null", "-w", "%{http_code}")
			if got := h.c.Must(t, peer.Name, request...); got != want {
				t.Errorf("%s answers bob with %s for the Secrets of %s, want %s", peer.Name, got, namespace, want)
			}
		}
	}
}
