// Command bench measures Rookery's budgets (docs/design/budgets.md) on the real
// binary in the lab, and prints one line for each: name, value, unit, yardstick,
// budget, and whether it is met. It fails if one is not, once all are printed.
//
//	bench [-bin DIR] [-run GROUP]
//
// Machines are noisy: ratios are taken within one run.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"

	"github.com/rundigitalplatform/rookery/test/lab"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// figure is one measured budget.
type figure struct {
	name      string
	value     float64
	unit      string
	yardstick string
	budget    float64
	atLeast   bool // the budget is a lower bound
	binding   bool // also a budget of 0 is one
}

// atMost gives a count its budget, which may be 0.
func (f figure) atMost(n int) figure {
	f.budget, f.binding = float64(n), true
	return f
}

func (f figure) verdict() string {
	if f.budget == 0 && !f.binding {
		return "-" // measured for the record
	}
	if (f.atLeast && f.value >= f.budget) || (!f.atLeast && f.value <= f.budget) {
		return "ok"
	}
	return "over"
}

// group is a set of figures that are measured together.
type group struct {
	name    string
	measure func(context.Context, *bench) ([]figure, error)
	shared  bool // it uses the lab of the run
}

func groups() []group {
	return append([]group{
		{"start", measureStart, false},
		{"images", measureImages, false},
		{"scale-objects", measureObjects, false},
		{"scale-members", measureMembers, false},
		{"pods", measurePods, false},
		{"proxy", measureProxy, false},
		{"memory", measureMemory, false},
		{"compose", measureCompose, false},
		{"backup", measureBackup, false},
		{"move", measureMove, false},
		bigVolume("bigvolume", ""),
		bigVolume("bigvolume-unlimited", "rookery.io/size-limit: none"),
		{"pgbench", measurePgbench, false},
		{"synchronous", measureSynchronous, false},
		{"journal", measureJournal, false},
		{"wear", measureWear, false},
		{"mount", measureMount, false},
		{"folder", measureFolder, false},
		{"sync", measureSync, false},
		{"console", measureConsole, false},
		{"halfdead", measureHalfDead, false},
		{"trouble", measureTrouble, false},
		{"cutoff", measureCutOff, false},
		strained("lossy", (*testbed).onLossyLine),
		strained("busy", (*testbed).besideBusyLoops),
		{"single", measureSingle, true},
		{"many", measureMany, true},
		{"idle", measureIdle, true},
		{"volumes", measureVolumes, true},
		{"crd", measureCRD, true},
		{"network-service", measureService, true},
		{"network-overlay", measureOverlay, true},
		{"network-dns", measureNames, true},
		{"network-rules", measureRules, true},
		{"updates", measureUpdates, true},
		{"api", measureAPI, true},
		{"failover", measureFailover, true},
	}, lossGroups()...)
}

// bench is one run: a lab of three peers that the groups share.
type bench struct {
	bin string
	lab *lab.Lab
	say func(string)

	backupGB int // of the volume that is saved
	moveMB   int // of the volume that is moved
	bigMB    int // of the larger volume in bigvolume
}

// inLab gives use a lab of its own. A second one at the same time needs a short name in o.Dir.
func (b *bench) inLab(ctx context.Context, o lab.Options, use func(*lab.Lab) error) (err error) {
	o.Dir, o.Bin = fmt.Sprintf("%s/rookery-%s-%d", os.TempDir(), cmp.Or(o.Dir, "own"), os.Getpid()), b.bin
	l, err := lab.Up(ctx, o, b.say)
	if err == nil {
		err = use(l)
	}
	return errors.Join(err, lab.Down(context.Background(), o.Dir))
}

func run(ctx context.Context, args []string) error {
	if len(args) > 0 && args[0] == "api-client" {
		return apiClient(ctx, args[1:])
	}
	if len(args) > 0 && args[0] == "crd-client" {
		return crdClient(ctx, args[1:])
	}
	if len(args) > 0 && args[0] == "dns-client" {
		return dnsClient(ctx, args[1:])
	}
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	bin := f.String("bin", "bin", "directory of the rookery and lab programs")
	var names []string
	for _, g := range groups() {
		names = append(names, g.name)
	}
	pattern := f.String("run", ".", "measure the groups that match: "+strings.Join(names, ", "))
	backupGB := f.Int("backup-gb", 10, "size of the volume in the group backup; it takes twice as much of the disk")
	moveMB := f.Int("move-mb", 2000, "size of the volume in the group move, in files of 20 kB; all three peers get it")
	bigMB := f.Int("bigvolume-mb", 10000, "size of the volume in the group bigvolume, in files of 20 kB; two peers get it")
	if err := f.Parse(args); err != nil {
		return err
	}
	wanted, err := regexp.Compile(*pattern)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	if !slices.ContainsFunc(names, wanted.MatchString) {
		return fmt.Errorf("-run: %q matches no group: choose from %s", *pattern, strings.Join(names, ", "))
	}
	dir, err := os.MkdirTemp("", "rookery-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	b := &bench{bin: *bin, backupGB: *backupGB, moveMB: *moveMB, bigMB: *bigMB,
		say: func(s string) { fmt.Fprintln(os.Stderr, "#", s) }}
	defer func() {
		if err := lab.Down(context.Background(), dir+"/lab"); err != nil {
			fmt.Fprintln(os.Stderr, "bench: end lab:", err)
		}
	}()
	w := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', 0)
	var all []figure
	var failed error
	for _, g := range groups() {
		if !wanted.MatchString(g.name) {
			continue
		}
		if b.lab == nil && g.shared {
			if b.lab, err = lab.Up(ctx, lab.Options{Dir: dir + "/lab", Peers: 3, Bin: b.bin}, b.say); err != nil {
				return err
			}
			if err := b.applySample(ctx); err != nil {
				return err
			}
		}
		figures, err := g.measure(ctx, b)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", g.name, err))
			if ctx.Err() != nil || g.shared { // what it has left in that lab would distort the next figures
				break
			}
			b.say(fmt.Sprintf("%s has failed: %v", g.name, err))
			continue
		}
		for _, f := range figures {
			fmt.Fprintf(w, "%s\t%.2f\t%s\t%s\t%s\t%s\n", f.name, f.value, f.unit, f.yardstick, f.bound(), f.verdict())
		}
		all = append(all, figures...)
		if err := w.Flush(); err != nil {
			return err
		}
	}
	return errors.Join(failed, missed(all))
}

// missed names the figures that are over their budgets; nil: none is.
func missed(all []figure) error {
	var over []string
	for _, f := range all {
		if f.verdict() == "over" {
			over = append(over, fmt.Sprintf("%s is %.2f %s, not %s", f.name, f.value, f.unit, f.bound()))
		}
	}
	if len(over) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d figures are over budget: %s", len(over), len(all), strings.Join(over, "; "))
}

func (f figure) bound() string {
	switch {
	case f.budget == 0 && !f.binding:
		return "-"
	case f.atLeast:
		return fmt.Sprintf(">= %.4g", f.budget)
	}
	return fmt.Sprintf("<= %.4g", f.budget)
}
