package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/printers"
	"k8s.io/cli-runtime/pkg/resource"
	"k8s.io/client-go/kubernetes"
	"k8s.io/kubectl/pkg/cmd/util"

	"github.com/rundigitalplatform/rookery/control/rollout"
	"github.com/rundigitalplatform/rookery/control/rollout/steer"
)

func watchCommand(config *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams) *cobra.Command {
	const short = "Follow an update until it is done: versions, pods, connections, steps"
	var t targets
	c := &cobra.Command{
		Use: "watch (NAME | TYPE NAME | TYPE/NAME) [flags]", DisableFlagsInUseLine: true, Short: short, Long: short + ".",
		Run: func(c *cobra.Command, args []string) {
			f := factoryOf(c, config)
			api, err := f.KubernetesClientSet()
			util.CheckErr(err)
			d, err := oneDeployment(t.find(f, args))
			util.CheckErr(err)
			ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			if err := watchUpdate(ctx, api, d.Namespace, d.Name, streams.Out); ctx.Err() == nil { // else the user has seen enough
				util.CheckErr(err)
			}
		},
	}
	t.addTo(c, config)
	return c
}

func oneDeployment(infos []*resource.Info, err error) (*resource.Info, error) {
	if err != nil {
		return nil, err
	}
	infos = slices.DeleteFunc(infos, func(i *resource.Info) bool { _, ok := i.Object.(*appsv1.Deployment); return !ok })
	if len(infos) != 1 {
		return nil, fmt.Errorf("watch follows one Deployment, and this names %d: for more, and for other kinds, there is `rollout status`", len(infos))
	}
	return infos[0], nil
}

// watchUpdate shows an update until it is done or taken back. In a terminal the picture is drawn anew, elsewhere each
// change is a line.
func watchUpdate(ctx context.Context, api kubernetes.Interface, namespace, name string, out io.Writer) error {
	live := printers.IsTerminal(out)
	last, height := "", 0
	for {
		u, err := steer.Read(ctx, api, namespace, name)
		if err != nil {
			return err
		}
		p := rollout.Look(u.Deployment, u.Sets, u.Way, time.Now())
		text := line(p)
		if live {
			text = picture(name, p)
			if height > 0 {
				fmt.Fprintf(out, "\x1b[%dA\x1b[J", height)
			}
			height = strings.Count(text, "\n")
		}
		if live || text != last {
			if _, err := fmt.Fprint(out, printers.EscapeTerminal(text)); err != nil {
				return err
			}
		}
		last = text
		switch {
		case p.Undone != "":
			return fmt.Errorf("the new version of deployment %s was taken back: %s", name, printers.EscapeTerminal(p.Undone))
		case p.Done, p.Switched: // as for `rollout status`
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second / 2):
		}
	}
}

func state(p rollout.Progress) string {
	switch {
	case p.Undone != "":
		return "taken back: " + p.Undone
	case p.Done:
		return "done"
	case p.Switched:
		return "done, the old version is kept for a rollback"
	case p.Text != "":
		return p.Text
	}
	return "rolling update"
}

// line is one without what changes all the time.
func line(p rollout.Progress) string {
	var parts []string
	for _, v := range p.Versions {
		parts = append(parts, fmt.Sprintf("%s %d/%d ready %d%%", v.Hash, v.Ready, v.Pods, v.Percent))
	}
	return state(p) + "; " + strings.Join(parts, ", ") + "\n"
}

func picture(name string, p rollout.Progress) string {
	var b strings.Builder
	fmt.Fprintf(&b, "deployment %s: %s", name, state(p))
	if p.Left > 0 {
		fmt.Fprintf(&b, ", %v left", p.Left.Round(time.Second))
	}
	fmt.Fprintln(&b)
	w := tabwriter.NewWriter(&b, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "VERSION\tREVISION\tREADY\tCONNECTIONS\tIMAGE")
	for _, v := range p.Versions {
		fmt.Fprintf(w, "%s\t%d\t%d/%d\t%s %d%%\t%s\n", v.Hash, v.Revision, v.Ready, v.Pods, bar(v.Percent), v.Percent, v.Image)
	}
	_ = w.Flush() // a strings.Builder takes everything
	return b.String()
}

// bar has a mark for each twentieth, and one for anything above nothing.
func bar(percent int) string {
	n := (percent + 4) / 5
	return strings.Repeat("#", n) + strings.Repeat(".", 20-n)
}
