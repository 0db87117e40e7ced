// Package labtest is what the tests share that run over a lab.
package labtest

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/internal/testing/poll"
	"github.com/rundigitalplatform/rookery/test/lab"
)

// Main runs a package's tests over one lab and returns its exit code. name is in the
// lab's directory; prepare is called once the lab is up. When a test has failed, the ends
// of the lab's logs go to stderr, or to a file in ROOKERY_LAB_LOGS. The lab is ended
// afterwards, unless ROOKERY_KEEP_LAB is set; with the value "failed" only a lab whose tests
// have failed is kept.
func Main(m *testing.M, name string, o lab.Options, prepare func(context.Context, *lab.Lab) error) (code int) {
	flag.Parse() // -short counts here, too
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	dir := directory(name)
	defer func() { end(dir, code != 0) }()
	if err := up(ctx, dir, o, prepare); err != nil {
		// As a panic, by which a runner knows that no test has run.
		fmt.Println("panic: the lab cannot be prepared:", err)
		tailLogs(dir)
		return 1
	}
	if code = m.Run(); code != 0 {
		tailLogs(dir)
	}
	return code
}

func up(ctx context.Context, dir string, o lab.Options, prepare func(context.Context, *lab.Lab) error) error {
	o = placed(o, dir)
	l, err := lab.Up(ctx, o, func(s string) { fmt.Println("lab:", s) })
	if err != nil {
		return err
	}
	return prepare(ctx, l)
}

// placed are the options of a test's lab in dir, on the system that ROOKERY_LAB_SYSTEM names unless they name one.
func placed(o lab.Options, dir string) lab.Options {
	o.Dir, o.Bin = dir, "../../bin"
	o.System = cmp.Or(o.System, os.Getenv(lab.SystemVariable))
	o.Tied = os.Getenv("ROOKERY_KEEP_LAB") == "" // a test that is stopped leaves no peer running, and no disk stalled
	return o
}

// Start makes a lab for one test, which ends it; else as [Main].
func Start(t *testing.T, name string, o lab.Options) *lab.Lab {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	o = placed(o, directory(name))
	t.Cleanup(func() {
		if t.Failed() {
			tailLogs(o.Dir)
		}
		end(o.Dir, t.Failed())
	})
	l, err := lab.Up(ctx, o, func(s string) { t.Log("lab:", s) })
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// Open makes a lab that outlasts the test which needs it first; else as [Start]. The caller ends it,
// also after an error, and says whether a test has failed on it.
func Open(ctx context.Context, name string, o lab.Options) (l *lab.Lab, finish func(failed bool), err error) {
	o = placed(o, directory(name))
	l, err = lab.Up(ctx, o, func(string) {})
	return l, func(failed bool) {
		if failed {
			tailLogs(o.Dir)
		}
		end(o.Dir, failed)
	}, err
}

// Lost fails the test for good: what was acknowledged is gone, or there twice. It is told as a
// panic, so that nobody tries again until it goes well.
func Lost(t *testing.T, format string, args ...any) {
	t.Helper()
	fmt.Printf("panic: lost data: "+format+"\n", args...)
	t.Errorf(format, args...)
}

// HasData reports [Lost] unless what was read contains all that is wanted.
func HasData(t *testing.T, read string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(read, text) {
			Lost(t, "%q is missing in %q", text, read)
		}
	}
}

// NoRetry is deferred by a function that checks data, and whose t.Fatal may mean [Lost] without proving it: a read that
// is polled in vain, or a script that fails. The test is then not tried again. An earlier t.Error does not count.
func NoRetry(t *testing.T) {
	// Only the stack tells a function that t.Fatal ends from one that returns.
	if t.Failed() && strings.Contains(string(debug.Stack()), "runtime.Goexit") {
		fmt.Printf("panic: %s may have lost data, and is not tried again\n", t.Name())
	}
}

// Few are the first n of all with -short, by which every run of the tests meets each kind; without,
// in `make soak`, they are all.
func Few[T any](n int, all ...T) []T {
	if testing.Short() {
		return all[:n]
	}
	return all
}

// Soak leaves a test to `make soak`, where another covers the kind of defect in every run.
func Soak(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("make soak runs this")
	}
}

// Number is that of an environment variable.
func Number(t *testing.T, name string, otherwise int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s is %q, not a number from 1 on", name, text)
	}
	return n
}

func tailLogs(dir string) {
	var to io.Writer = os.Stderr
	if logs := os.Getenv("ROOKERY_LAB_LOGS"); logs != "" {
		err := os.MkdirAll(logs, 0o755)
		if err == nil {
			var file *os.File
			if file, err = os.OpenFile(filepath.Join(logs, filepath.Base(dir)), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644); err == nil {
				defer file.Close()
				to = file
			}
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "keep the lab's logs:", err)
		}
	}
	lab.TailLogs(to, dir)
}

func directory(name string) string {
	noteStart(name)
	return filepath.Join(os.TempDir(), fmt.Sprintf("rookery-%s-%d", name, os.Getpid()))
}

// noteStart adds a lab to the list in ROOKERY_LAB_STARTS, which test/labcount.sh holds to its limit.
func noteStart(name string) {
	path := os.Getenv("ROOKERY_LAB_STARTS")
	if path == "" {
		return
	}
	list, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err == nil {
		_, err = fmt.Fprintln(list, filepath.Base(os.Args[0]), name)
		err = errors.Join(err, list.Close())
	}
	if err != nil {
		panic(err)
	}
}

// end ends a lab, unless it is to be kept.
func end(dir string, failed bool) {
	if keep := os.Getenv("ROOKERY_KEEP_LAB"); keep != "" && (keep != "failed" || failed) {
		fmt.Println("the lab is kept at", dir)
		return
	}
	if err := lab.Down(context.Background(), dir); err != nil {
		fmt.Fprintln(os.Stderr, "end lab:", err)
	}
}

// Eventually polls what until it returns nil, and returns how long that took; the last
// error is what the test fails with when time is up. What takes long is asked less often, so
// that the questions do not take the machine from what they wait for.
func Eventually(t *testing.T, within time.Duration, what func() error) time.Duration {
	t.Helper()
	return poll.Gently(t, within, what)
}

// Run runs a command line, split at spaces, in a host and fails the test unless it succeeds.
func Run(t *testing.T, l *lab.Lab, host, line string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	out, err := l.Run(ctx, host, strings.Fields(line)...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Shows runs a command line as Run does, a minute at most each time, until what it prints has all of these.
func Shows(t *testing.T, l *lab.Lab, within time.Duration, host, line string, want ...string) {
	t.Helper()
	Eventually(t, within, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		out, err := l.Run(ctx, host, strings.Fields(line)...)
		for _, s := range want {
			if err == nil && !strings.Contains(out, s) {
				err = fmt.Errorf("on %s, %s printed %q, want %q", host, line, out, s)
			}
		}
		return err
	})
}

// NoneLost wants no request of a `hello load` to have failed, by what it reports. Two that had no
// answer in time are a pause of this machine, which does that to whatever is under way.
func NoneLost(t *testing.T, what string, sent, failed int, errors map[string]int) {
	t.Helper()
	late := 0
	for why, n := range errors {
		if strings.Contains(why, "Client.Timeout") {
			late += n
		}
	}
	if failed > min(late, 2) {
		t.Errorf("%s: %d of %d requests failed: %v", what, failed, sent, errors)
	}
}

// FailedSoon wants requests of a `hello load` to have failed for 10 s at most after that time, but for
// two of a hundred: replacements start then, on a machine that does much else.
func FailedSoon(t *testing.T, what string, at time.Time, sent int, failedBySecond map[int64]int, errors map[string]int) {
	t.Helper()
	late := 0
	for second, n := range failedBySecond {
		if time.Unix(second, 0).Sub(at) > 10*time.Second {
			late += n
		}
	}
	if late*50 > sent {
		t.Errorf("%s: %d of %d requests failed later than 10 s after it: %v", what, late, sent, errors)
	}
}
