package manual

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rundigitalplatform/rookery/test/lab"
	"github.com/rundigitalplatform/rookery/test/lab/labtest"
)

const checkout = "../.."

// mainPath are the pages that a reader follows on the tutorial's cluster, in the order of docs/README.md. Each finds
// what those before it have left. The others of that list are about other machines, or destroy the cluster.
var mainPath = []string{"get-started", "compose", "deploy", "ingress", "storage", "backup", "alerts"}

// quick are the pages that run with -short. They need one lab.
var quick = []string{"get-started", "deploy", "ingress"}

// withData are the pages that expect to find data again.
var withData = []string{"backup", "compose", "folders", "recover", "restore", "restore-points", "snapshots", "storage"}

// sharedFlags give the shared cluster names on the LAN, and keep its pods where they are.
var sharedFlags = []string{"--lan-zone", "home.arpa", "--rebalance-after", "off"}

// TestManual runs the commands of each user's page. A subtest is named as its file: -run TestManual/backup.
//
// As many labs run at a time as -parallel says. The main path and the shared cluster come first: with t.Parallel, pages
// that wait for those would keep others from starting.
func TestManual(t *testing.T) {
	main, shared, own := runnablePages(t)
	queue := make(chan func(), 2+len(own))
	queue <- func() { runMainPath(t, main) }
	queue <- func() { runOnSharedLab(t, shared) }
	for _, page := range own {
		queue <- func() { page.run(t, func(t *testing.T) *shell { return shellIn(t, ownLab(t, page.Page)) }) }
	}
	close(queue)
	var workers sync.WaitGroup
	for range flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int) {
		workers.Go(func() {
			for job := range queue {
				job()
			}
		})
	}
	workers.Wait()
}

func TestTheMainPathIsInTheOrderOfTheIndex(t *testing.T) {
	index, err := os.ReadFile(filepath.Join(checkout, "docs/README.md"))
	if err != nil {
		t.Fatal(err)
	}
	var listed []string
	for _, m := range regexp.MustCompile(`(?m)^\d+\. .*?([\w-]+)\.md\)`).FindAllStringSubmatch(string(index), -1) {
		if !slices.Contains([]string{"install", "machines", "restore"}, m[1]) {
			listed = append(listed, m[1])
		}
	}
	if !slices.Equal(listed, mainPath) {
		t.Errorf("the index has %q, and the test follows %q", listed, mainPath)
	}
}

// runnable is a page that has commands, or that breaks the conventions.
type runnable struct {
	Page
	file string
	err  error
}

func (r runnable) name() string { return strings.TrimSuffix(path.Base(r.file), ".md") }

// step is the page's place in the main path; -1: it is not in it.
func (r runnable) step() int {
	if strings.HasPrefix(r.file, "docs/reference/") { // some have the names of guides
		return -1
	}
	return slices.Index(mainPath, r.name())
}

func runnablePages(t *testing.T) (main, shared, own []runnable) {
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
		case runnable{file: file}.step() >= 0:
			main = append(main, runnable{page, file, err})
		case page.Cluster == Shared:
			shared = append(shared, runnable{page, file, err})
		default:
			own = append(own, runnable{page, file, err})
		}
	}
	slices.SortFunc(main, func(a, b runnable) int { return a.step() - b.step() })
	return main, shared, own
}

// run is the page's subtest. It asks for a shell only if it is neither filtered out nor skipped.
func (r runnable) run(t *testing.T, shellFor func(*testing.T) *shell) (passed bool) {
	name := r.name()
	return t.Run(name, func(t *testing.T) {
		if r.err != nil {
			t.Fatalf("%s: %v", r.file, r.err)
		}
		if !slices.Contains(quick, name) {
			labtest.Soak(t)
		}
		sh := shellFor(t)
		if slices.Contains(withData, name) {
			defer labtest.NoRetry(t)
		}
		runPage(t, sh, r.file, r.Page)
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

// runMainPath runs pages in turn on one cluster and in one directory, and removes nothing in between. The tutorial
// makes that cluster, unless it is filtered out.
func runMainPath(t *testing.T, pages []runnable) {
	finish, failed := func(bool) {}, false
	defer func() { finish(failed) }()
	var sh *shell
	for _, page := range pages {
		passed := page.run(t, func(sub *testing.T) *shell {
			if failed {
				sub.Skip("an earlier page has failed")
			}
			if sh != nil {
				return sh
			}
			l, done, err := labtest.Open(t.Context(), "main-path", options(nil, nil))
			if err == nil {
				finish, err = done, keepPodsInPlace(l)
			}
			if err == nil && page.Cluster != None {
				err = form(t.Context(), l)
			}
			if err != nil {
				sub.Fatal("start the cluster of the main path:", err)
			}
			sh = shellIn(sub, l)
			return sh
		})
		failed = failed || !passed
	}
}

// keepPodsInPlace turns rebalancing off, also for daemons that a page starts: the pages name the peers of their pods.
func keepPodsInPlace(l *lab.Lab) (err error) {
	for _, h := range l.Peers() {
		file := filepath.Join(l.HostDir(h.Name), "rookery.yaml")
		config, unread := os.ReadFile(file)
		err = errors.Join(err, unread, os.WriteFile(file, append(config, "\nrebalance-after: \"off\"\n"...), 0o600))
	}
	return err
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
		passed := page.run(t, func(t *testing.T) *shell {
			l, err := open()
			if err != nil {
				t.Fatal("start the shared cluster:", err)
			}
			t.Cleanup(func() { deleteNamespaces(t, l) })
			return shellIn(t, l)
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
