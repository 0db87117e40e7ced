package halfdead

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/image"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

var (
	//go:embed testdata/shop.yaml
	shopManifest string
	//go:embed testdata/applications.yaml
	applicationsManifest string
	//go:embed testdata/applications.sh
	applicationsScript []byte
)

// database is a program of the shop that acknowledges commits.
type database struct {
	name, container string
	audit           string // a script that prints "ok" if the data is intact, and then the IDs that it has. $0 is the name
	slow            bool   // it makes only a few commits a second
}

// databases are Postgres, and SQLite in two journal modes. A soak has those of testdata/applications.sh too.
func databases() []database {
	const sqlite = `/usr/bin/sqlite3 -bail /data/$0 '.timeout 60000' 'PRAGMA integrity_check; SELECT id FROM sales'`
	all := []database{
		{"postgres", "tellers", `pg_amcheck --heapallindexed postgres && echo ok && psql -XqtAc 'SELECT id FROM sales'`, false},
		{"wal", "tellers", sqlite, false},
		{"delete", "tellers", sqlite, false},
	}
	if !testing.Short() {
		for _, name := range []string{"mariadb", "redis", "gitea", "wordpress", "syncthing"} {
			all = append(all, database{name, "applications", "bash /receipts/applications.sh audit $0", true})
		}
	}
	return all
}

// shop is the pod of testdata/shop.yaml, and where it was when it last settled.
type shop struct {
	t                    *testing.T
	dir                  string // has a file of receipts for each database
	synchrony            lifecycle.Synchrony
	primary, copy, third string
}

// openShop starts the pod on volumes of the default kind.
func openShop(t *testing.T) *shop {
	s := &shop{t: t, dir: t.TempDir(), third: "h1", synchrony: lifecycle.Synchronous}
	spec, err := image.Postgres("localhost/shop:1", "bin/pg_amcheck")
	sqlite, missing := image.SQLite()
	s.must(errors.Join(err, missing))
	spec.Files = append(spec.Files, sqlite...)
	archive := filepath.Join(t.TempDir(), "shop.tar")
	s.must(errors.Join(image.WriteFile(archive, spec), os.Chmod(s.dir, 0o777)))
	shared.Sh(t, "h1", "rookery image load "+archive)
	manifest, root := shopManifest, s.dir
	if !testing.Short() {
		manifest, root = manifest+applicationsManifest, filepath.Join(shared.Bin, "systems", "month")
		s.must(os.WriteFile(filepath.Join(s.dir, "applications.sh"), applicationsScript, 0o644))
	}
	shared.Apply(t, "h1", strings.NewReplacer("RECEIPTS", s.dir, "ROOT", root).Replace(manifest))
	s.sells(1)
	s.settle()
	return s
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// receipts are the IDs of the commits that a database has acknowledged, in their order.
func (s *shop) receipts(database string) []string {
	data, err := os.ReadFile(filepath.Join(s.dir, database))
	if !errors.Is(err, os.ErrNotExist) {
		s.must(err)
	}
	lines := strings.Split(string(data), "\n")
	return lines[:len(lines)-1]
}

// sessions are those of the last receipts.
func (s *shop) sessions() (all []string) {
	for _, d := range databases() {
		receipts := s.receipts(d.name)
		all = append(all, filepath.Dir(receipts[len(receipts)-1]))
	}
	return all
}

// sells waits until each database has acknowledged n more commits, or a slow one a twentieth of that, on other peers than
// those named.
func (s *shop) sells(n int, not ...string) {
	s.t.Helper()
	before := map[string]int{}
	for _, d := range databases() {
		before[d.name] = len(s.receipts(d.name))
	}
	for _, d := range databases() {
		want := n
		if d.slow {
			want = 1 + n/20
		}
		labtest.Eventually(s.t, labtest.Patience, func() error {
			fresh := slices.DeleteFunc(s.receipts(d.name)[before[d.name]:], func(id string) bool {
				peer, _, _ := strings.Cut(id, "/")
				return slices.Contains(not, peer)
			})
			if len(fresh) < want {
				return fmt.Errorf("%s has acknowledged %d of %d commits on other peers than %v", d.name, len(fresh), want, not)
			}
			return nil
		})
	}
}

// placed returns the primary and the copy in sync, if both volumes have the same ones and the wanted synchrony.
func (s *shop) placed() (peers []string, err error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	list, err := shared.On(s.t, s.third).CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for _, pv := range list.Items {
		r := volume.RecordOf(&pv, nil)
		if !strings.HasPrefix(r.Claim, "shop/") {
			continue
		}
		if r.Synchronous != s.synchrony || len(r.InSync) != 1 || r.Pinned {
			return nil, fmt.Errorf("%s has the state %s", r.Claim, pv.Annotations[volume.StateAnnotation])
		}
		peers = append(peers, r.Primary(), r.InSync[0])
	}
	if len(peers) != 4 || !slices.Equal(peers[:2], peers[2:]) {
		return nil, fmt.Errorf("the volumes and their copies are on %v", peers)
	}
	return peers[:2], nil
}

// settle waits until the shop could lose any peer.
func (s *shop) settle() {
	s.t.Helper()
	shared.AllReady(s.t, labtest.Patience)
	shared.Agree(s.t)
	labtest.Eventually(s.t, labtest.Patience, func() error {
		peers, err := s.placed()
		if err == nil {
			s.primary, s.copy = peers[0], peers[1]
			s.third = slices.DeleteFunc([]string{"h1", "h2", "h3"}, func(p string) bool { return slices.Contains(peers, p) })[0]
		}
		return err
	})
	s.sells(3, s.copy, s.third)
}

// says is nil if the status has a problem with all of these words.
func (s *shop) says(words ...string) error {
	status, err := shared.Status(s.t.Context(), s.third)
	for _, p := range status.Problems {
		if !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(p.What, word) }) {
			return nil
		}
	}
	return errors.Join(err, fmt.Errorf("no problem has %q: %q", words, status.Problems))
}

// audit wants each database to be intact, with all that it has ever acknowledged. It returns how many commits that is.
func (s *shop) audit() (commits int) {
	s.t.Helper()
	defer labtest.NoRetry(s.t)
	for _, d := range databases() {
		receipts, out := s.receipts(d.name), ""
		s.must(poll.Retry(s.t.Context(), labtest.Patience, time.Second, func() (err error) {
			ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
			defer cancel()
			out, err = shared.Run(ctx, s.third, "rookery", "-n", "shop", "exec", "shop-0", "-c", d.container, "--", "sh", "-c", d.audit, d.name)
			return err
		}))
		rows := strings.Split(out, "\n")
		if rows[0] != "ok" {
			labtest.Lost(s.t, "%s is damaged: %.500s", d.name, out)
			s.t.FailNow()
		}
		commits += len(receipts)
		slices.Sort(rows)
		lost := slices.DeleteFunc(receipts, func(id string) bool { _, found := slices.BinarySearch(rows, id); return found })
		if len(lost) > 0 {
			labtest.Lost(s.t, "%s lacks %d acknowledged commits, from %s to %s", d.name, len(lost), lost[0], lost[len(lost)-1])
			s.t.FailNow()
		}
	}
	return commits
}
