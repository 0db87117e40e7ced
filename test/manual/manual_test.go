package manual

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const checkout = "../.."

// quick are the pages that run with -short: the tutorial, and pages on the shared cluster that take seconds.
var quick = []string{"get-started", "ingress", "namespaces"}

// withData are the pages that expect to find data again.
var withData = []string{"backup", "compose", "folders", "recover", "restore", "restore-points", "snapshots", "storage"}

// sharedFlags give the shared cluster names on the LAN, and keep its pods where they are.
var sharedFlags = []string{"--lan-zone", "home.arpa", "--rebalance-after", "off"}

// TestManual runs the commands of each user's page. A subtest is named as its file: -run TestManual/backup.
//
// As many labs run at a time as -parallel says. One of them is the shared one first: with t.Parallel, pages that wait
// for it would keep others from starting.
func TestManual(t *testing.T) {
	shared, own := runnablePages(t)
	queue := make(chan runnable, len(own))
	for _, page := range own {
		queue <- page
	}
	close(queue)
	var workers sync.WaitGroup
	for worker := range flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int) {
		workers.Go(func() {
			if worker == 0 {
				runOnSharedLab(t, shared)
			}
			for page := range queue {
				page.run(t, func(t *testing.T) *lab.Lab { return ownLab(t, page.Page) })
			}
		})
	}
	workers.Wait()
}

// runnable is a page that has commands, or that breaks the conventions.
type runnable struct {
	Page
	file string
	err  error
}

func runnablePages(t *testing.T) (shared, own []runnable) {
	files, err := Files(os.DirFS(checkout))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range slices.DeleteFunc(files, func(name string) bool { return !ForUsers(name) }) {
		markdown, err := os.ReadFile(filepath.Join(checkout, file))
		if err != nil {
			t.Fatal(err)
		}
		switch page, err := Parse(markdown); {
		case err == nil && !slices.ContainsFunc(page.Steps, func(s Step) bool { return s.File == "" }):
		case page.Cluster == Shared:
			shared = append(shared, runnable{page, file, err})
		default:
			own = append(own, runnable{page, file, err})
		}
	}
	return shared, own
}

// run is the page's subtest. It asks for a lab only if it is neither filtered out nor skipped.
func (r runnable) run(t *testing.T, labFor func(*testing.T) *lab.Lab) (passed bool) {
	name := strings.TrimSuffix(path.Base(r.file), ".md")
	return t.Run(name, func(t *testing.T) {
		if r.err != nil {
			t.Fatalf("%s: %v", r.file, r.err)
		}
		if !slices.Contains(quick, name) {
			labtest.Soak(t)
		}
		l := labFor(t)
		if slices.Contains(withData, name) {
			defer labtest.NoRetry(t)
		}
		runPage(t, l, r.file, r.Page)
	})
}

// options are those of a lab for three peers, a blank h4, and any further host that the steps name.
func options(flags []string, steps []Step) lab.Options {
	o := lab.Options{Peers: 4, Blank: true, Flags: flags}
	for _, s := range steps {
		if len(s.Host) == 2 { // h1 to h9
			o.Peers = max(o.Peers, int(s.Host[1]-'0'))
		}
	}
	return o
}

// form makes h1, h2 and h3 one cluster.
func form(ctx context.Context, l *lab.Lab) error {
	three := *l
	three.Hosts = append(slices.Clone(l.Hosts[:3]), l.Hosts[len(l.Hosts)-1])
	return three.Form(ctx, l.Flags, func(string) {}, true)
}

func ownLab(t *testing.T, page Page) *lab.Lab {
	name := strings.ReplaceAll(path.Base(t.Name()), "#", "")
	l := labtest.Start(t, fmt.Sprintf("page-%.15s", name), options(page.Flags, page.Steps))
	if page.Cluster == Own {
		if err := form(t.Context(), l); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

// runOnSharedLab runs pages in turn on one cluster, which is made for the first that needs it.
func runOnSharedLab(t *testing.T, pages []runnable) {
	finish, failed := func(bool) {}, false
	defer func() { finish(failed) }()
	open := sync.OnceValues(func() (l *lab.Lab, err error) {
		if l, finish, err = labtest.Open(t.Context(), "manual", options(sharedFlags, nil)); err != nil {
			return nil, err
		}
		return l, form(t.Context(), l)
	})
	for _, page := range pages {
		passed := page.run(t, func(t *testing.T) *lab.Lab {
			l, err := open()
			if err != nil {
				t.Fatal("start the shared cluster:", err)
			}
			t.Cleanup(func() { deleteNamespaces(t, l) })
			return l
		})
		failed = failed || !passed
	}
}

// deleteNamespaces deletes those that a page has made, and waits until they are gone.
func deleteNamespaces(t *testing.T, l *lab.Lab) {
	ctx, cancel := context.WithTimeout(context.Background(), labtest.Patience)
	defer cancel()
	const made = "kubernetes.io/metadata.name notin (default, kube-system, kube-public, kube-node-lease)"
	if _, err := l.Run(ctx, "h1", "rookery", "delete", "namespaces", "--selector", made); err != nil {
		t.Error("delete the page's namespaces:", err)
	}
}
