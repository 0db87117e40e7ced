package wholesite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/pointers"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume"
)

// stuckTime is how long a verdict waits when all workloads that are not ready are obstructed. It outlasts the
// replacement of the pods of the backup's machines, and a pull that fails once.
const stuckTime = 45 * time.Second

// Verdict says what a restore has brought back.
type Verdict struct {
	Volumes, Images, Workloads Count
	// Missing has a sentence for each thing that is not back, and HeldBack for each workload that a rehearsal does not run.
	Missing, HeldBack []string
	// starting: a workload may still become ready. stuck: none of those makes progress.
	starting, stuck bool
}

// Count is how many of a kind are back.
type Count struct{ Back, Of int }

func (c *Count) add(back bool) {
	if c.Of++; back {
		c.Back++
	}
}

// Judge waits until each workload is ready, is held back or has failed, for at most patience, and returns the verdict.
// began is the time of the restore: a container that started before then ran on another machine.
func (p *Plan) Judge(ctx context.Context, peer Peer, began time.Time, patience time.Duration) (Verdict, error) {
	engine, err := peer.Engine(ctx)
	if err != nil {
		return Verdict{}, fmt.Errorf("ask %s for its images: %w", peer.Name, err)
	}
	deadline, progressed := time.Now().Add(patience), time.Now()
	for {
		s, err := peer.observe(ctx)
		if err != nil {
			return Verdict{}, fmt.Errorf("read the restored workloads: %w", err)
		}
		s.began, s.now, s.images = began, time.Now(), engine.Has
		v := p.verdict(s)
		if !v.stuck {
			progressed = s.now
		}
		if !v.starting || s.now.After(deadline) || s.now.Sub(progressed) > stuckTime {
			return v, nil
		}
		if !backoff.Sleep(ctx, time.Second) {
			return v, context.Cause(ctx)
		}
	}
}

func (peer Peer) observe(ctx context.Context) (s observed, _ error) {
	apps, core, all := peer.API.AppsV1(), peer.API.CoreV1(), metav1.ListOptions{}
	deployments, err1 := apps.Deployments("").List(ctx, all)
	statefulSets, err2 := apps.StatefulSets("").List(ctx, all)
	daemonSets, err3 := apps.DaemonSets("").List(ctx, all)
	sets, err4 := apps.ReplicaSets("").List(ctx, all)
	pods, err5 := core.Pods("").List(ctx, all)
	volumes, err6 := core.PersistentVolumes().List(ctx, all)
	if err := errors.Join(err1, err2, err3, err4, err5, err6); err != nil {
		return s, err
	}
	s = observed{self: peer.Name, sets: pointers.To(sets.Items), pods: pointers.To(pods.Items), volumes: volumes.Items}
	s.workloads = slices.Concat(workloadsOf(deployments.Items), workloadsOf(statefulSets.Items), workloadsOf(daemonSets.Items))
	return s, nil
}

func workloadsOf[T any](items []T) (all []health.Workload) {
	for _, item := range pointers.To(items) {
		all = append(all, health.WorkloadOf(item))
	}
	return all
}

// verdict is a pure function of the backup and of what was observed.
func (p *Plan) verdict(s observed) Verdict {
	var v Verdict
	s.unfilled, s.aliases = slices.Clone(p.Unsaved), p.Aliases
	v.Volumes.Of = len(p.Unsaved)
	for _, saved := range p.Volumes {
		if saved.Transient && saved.Lacks != "" { // the state does not have it
			continue
		}
		why := whyUnfilled(saved, s.volumes)
		if v.Volumes.add(why == ""); why != "" {
			s.unfilled = append(s.unfilled, saved.Claim)
			v.miss("the files of claim %s: %s", saved.Shown(), why)
		} else if flaw := saved.Flaw(); flaw != "" {
			v.miss("%s", flaw)
		}
	}
	v.judgeImages(p.Images, s.images)
	if len(p.Locked) > 0 {
		v.miss("the Secrets %s: their key is missing; give it with --secrets-keys", strings.Join(p.Locked, ", "))
	}
	own := *p.Contents
	own.OnShares = nil // a share is not lost with the machines
	for _, gap := range own.Gaps() {
		if !gap.Harmless {
			v.miss("%s: not in the backup. %s", gap.What, gap.Do)
		}
	}
	v.judgeWorkloads(s.outcomes(p.barePods))
	return v
}

// whyUnfilled is "" for a volume that has its files.
func whyUnfilled(saved backup.Volume, live []v1.PersistentVolume) string {
	i := slices.IndexFunc(live, func(pv v1.PersistentVolume) bool { return pv.Name == saved.Name })
	switch {
	case saved.Lacks != "":
		return "not in the backup: " + saved.Lacks
	case i < 0:
		return "its volume was deleted after the restore"
	case live[i].Annotations[volume.AwaitsAnnotation] != "":
		return "its volume was not filled"
	}
	return ""
}

func (v *Verdict) judgeImages(images *backup.Images, has []string) {
	if images == nil || !images.Saved { // which is a gap
		return
	}
	for _, image := range images.List {
		loaded := slices.Contains(has, image.Config.Digest) ||
			slices.ContainsFunc(image.Names, func(name string) bool { return slices.Contains(has, name) })
		switch v.Images.add(loaded && image.Lacks == ""); {
		case image.Lacks != "":
			v.miss("the image %s: not in the backup: %s", image, image.Lacks)
		case !loaded:
			v.miss("the image %s: it was not loaded", image)
		}
	}
}

func (v *Verdict) judgeWorkloads(all []outcome) {
	v.stuck = true
	for _, o := range all {
		switch v.Workloads.add(o.state == ready); o.state {
		case ready:
		case heldBack:
			v.HeldBack = append(v.HeldBack, printable.Line(o.name+": "+o.why))
		default:
			v.miss("%s: %s", o.name, o.why)
			v.starting, v.stuck = v.starting || o.state != failed, v.stuck && o.state != starting
		}
	}
}

func (v *Verdict) miss(format string, args ...any) {
	v.Missing = append(v.Missing, printable.Line(fmt.Sprintf(format, args...)))
}

// Describe prints the verdict.
func (v Verdict) Describe(out io.Writer) {
	fmt.Fprintf(out, "Volumes      %d of %d have their files\n", v.Volumes.Back, v.Volumes.Of)
	fmt.Fprintf(out, "Images       %d of %d are loaded\n", v.Images.Back, v.Images.Of)
	fmt.Fprintf(out, "Workloads    %d of %d are ready\n", v.Workloads.Back, v.Workloads.Of)
	for _, what := range v.HeldBack {
		fmt.Fprintln(out, "Held back   ", what)
	}
	for _, what := range v.Missing {
		fmt.Fprintln(out, "Missing     ", what)
	}
}
