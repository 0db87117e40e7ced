package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/cmd/internal/cli"
	"github.com/rundigitalplatform/rookery/cmd/rookery/embedded"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/store/contents"
	"github.com/rundigitalplatform/rookery/volume/store/extract"
)

func poolsExtractCommand() *cobra.Command {
	c := cli.Local(&cobra.Command{Use: "extract DISK [VOLUME...]", Short: "Get the files of volumes back from a disk, without a cluster",
		Args: cobra.MinimumNArgs(1),
		Long: `Lists the volumes on a disk, and with --to copies them into ordinary directories, such as DIRECTORY/photos/library. ` +
			`It needs no daemon, cluster or key, and does not change the pools. DISK is a mount point, a pool's directory or a ` +
			`data directory. VOLUME is a project, or a name from the list; without any, all are taken.

Nothing is overwritten. A directory whose name ends in .incomplete lacks files: the copy was interrupted, or the ` +
			`disk is damaged. Only root can enter the directories of projects that this makes.`,
		Example: `  sudo rookery pools extract /mnt/big
  sudo rookery pools extract /mnt/big --to /srv/recovered
  # One folder, from the system disk of a machine that has died
  sudo rookery pools extract /mnt/old photos/./library --to /srv/recovered`})
	x := extraction{output: cli.OutputFlag(c)}
	c.Flags().StringVar(&x.to, "to", "", "the directory that gets the files; it is made if it is missing")
	c.Flags().BoolVar(&x.points, "restore-points", false, "take the restore points of the volumes, too")
	c.MarkFlagsMutuallyExclusive("to", "output")
	c.RunE = func(c *cobra.Command, args []string) error {
		if os.Geteuid() != 0 {
			return errors.New("`rookery pools extract` needs root: run it with sudo")
		}
		disk, err := extract.Open(args[0], embedded.Mount.Unpack)
		if err != nil {
			return fmt.Errorf("look for pools: %w", err)
		}
		x.disk, x.out, x.notes = disk, c.OutOrStdout(), c.ErrOrStderr()
		return errors.Join(x.run(c.Context(), args[0], args[1:]), disk.Close())
	}
	return c
}

// extraction is one run of `pools extract`.
type extraction struct {
	to         string
	points     bool
	output     *cli.Output
	disk       *extract.Disk
	out, notes io.Writer
}

func (x extraction) run(ctx context.Context, path string, names []string) error {
	unread := x.tellPools()
	if len(x.disk.Pools) == 0 {
		return fmt.Errorf("%s has no pool: name the mount point of a disk, a pool's directory or a data directory", path)
	}
	items, err := x.disk.Select(names, x.points)
	if err != nil {
		return err
	}
	for _, item := range items {
		if err := item.Measure(ctx); err != nil {
			return err
		}
	}
	if x.to == "" {
		return cmp.Or(x.output.Print(x.out, items, func() error { return x.list(items) }), unread)
	}
	return cmp.Or(x.write(ctx, items), unread)
}

// tellPools says which pools there are. The error is that some could not be read in full.
func (x extraction) tellPools() (unread error) {
	for _, p := range x.disk.Pools {
		if t := p.Table; t.Name != "" {
			x.note("%s is the pool %s of the peer %s, in the site %s.", p.Dir, t.Name, t.Peer, t.Site)
		} else {
			x.note("%s is a pool without a table of contents, so its volumes have only their internal names.", p.Dir)
		}
		if p.Mounted {
			x.note("Its image is mounted. Stop the pods that still use it, or files may change while they are copied.")
		}
		for _, fault := range append(slices.Clip(p.Faults), p.Doubt) {
			if fault != nil {
				x.note("Warning: %v.", fault)
				unread = errors.New("not all of the disk could be read: see above")
			}
		}
	}
	for _, dir := range x.disk.Nearby {
		x.note("%s seems to be a pool too: `rookery pools extract %s` reads it.", dir, alias.Quote(dir))
	}
	return unread
}

func (x extraction) note(format string, args ...any) {
	fmt.Fprintln(x.notes, printable.Line(fmt.Sprintf(format, args...)))
}

func (x extraction) list(items []*extract.Item) error {
	w := tabwriter.NewWriter(x.out, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "VOLUME\tROLE\tAS OF\tAGE\tSIZE\tFOLDER\tEXTRACTED AS")
	for _, item := range items {
		state := "unreadable\t-\t-"
		if item.Fault == "" {
			state = asOf(item) + "\t" + ago(max(time.Since(item.AsOf), 0)) + "\t" + units.BytesSize(float64(item.Bytes))
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", printable.Line(item.Alias()), printable.Line(item.Kind()), state,
			printable.Line(cmp.Or(item.Folder(), "-")), item.Target)
	}
	err := w.Flush()
	x.tellCaveats(items)
	x.note("To copy the files, add --to DIRECTORY.")
	return err
}

func asOf(item *extract.Item) string { return item.AsOf.Local().Format(time.DateTime) }

// tellCaveats says where newer or other data may be.
func (x extraction) tellCaveats(items []*extract.Item) {
	for _, item := range items {
		if item.Withdrawn {
			x.note("The release of %s was interrupted, so its files are joined from the pool and from its folder.", item.Alias())
		} else if item.Released && item.Role != contents.Snapshot {
			x.note("%s was down, so %s has its files too, and maybe newer ones.", item.Alias(), item.Folder())
		}
	}
	if slices.ContainsFunc(items, func(item *extract.Item) bool { return item.Role == contents.Copy }) {
		x.note("A copy lacks what was written after its time. The disk of its primary may have that.")
	}
	if !x.points && slices.ContainsFunc(x.disk.Items, func(item *extract.Item) bool { return item.Role == contents.Snapshot }) {
		x.note("The disk also has older states: --restore-points takes them too.")
	}
}

func (x extraction) write(ctx context.Context, items []*extract.Item) error {
	if len(items) == 0 {
		return errors.New("the disk has no volumes")
	}
	to, err := x.disk.Prepare(x.to, items)
	if err != nil {
		return err
	}
	defer to.Close()
	failed := 0
	for _, item := range items {
		if err := x.writeOne(ctx, to, item); ctx.Err() != nil && err != nil {
			return err
		} else if err != nil {
			failed++
			x.note("Failed: %s: %v.", item.Alias(), err)
		}
	}
	if x.tellCaveats(items); failed > 0 {
		return fmt.Errorf("%d of %d volumes are not copied, or not whole: see above", failed, len(items))
	}
	return nil
}

func (x extraction) writeOne(ctx context.Context, to *extract.Output, item *extract.Item) error {
	progress := cli.NewProgress(x.notes, item.Target, item.Bytes)
	err := to.Write(ctx, item, extract.Observer{Progress: progress.Add, Failed: func(path string, err error) {
		x.note("%s/%s: %v", item.Target, path, err)
	}})
	if progress.Done(); err != nil {
		return err
	}
	_, err = fmt.Fprintln(x.out, printable.Line(fmt.Sprintf("%s has %s: %s, as of %s, %s.",
		to.Path(item.Target), item.Alias(), item.Kind(), asOf(item), units.BytesSize(float64(item.Bytes)))))
	return err
}
