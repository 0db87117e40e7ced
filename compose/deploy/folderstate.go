package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/backoff"
	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/compose/fill"
	"github.com/rundigitalplatform/rookery/compose/internal/binds"
	"github.com/rundigitalplatform/rookery/internal/folder"
)

// attachFolders has the folders of the planned claims show their volumes, and these get what was changed since `down`.
func (u *upgrade) attachFolders(ctx context.Context) error {
	if u.survey.Site.Folders.Mode != compose.LiveFolders && !hasFolders(u.before.objects) {
		return nil
	}
	defer u.FlushFiles(ctx)
	return u.setFolders(ctx, folder.Attached, func(claim string) bool {
		return slices.ContainsFunc(u.changes, func(c *change) bool { return c.key() == key{kindClaim, claim} })
	})
}

// releaseFolders makes ordinary ones of the folders that no workload has any more. live may be from before the verb.
func (p *Project) releaseFolders(ctx context.Context, live inventory) error {
	if !hasFolders(live) || p.client.DryRun {
		return nil
	}
	s, err := p.snapshot(ctx)
	if err != nil {
		return err
	}
	using := slices.Concat(s.workloads, filter(s.oneOffs, (*workload).isActive))
	return p.setFolders(ctx, folder.Released, func(claim string) bool { return p.userOf(claim, nil, using) == "" })
}

// releaseBorrowed releases the folders of other projects that only this one's pods have kept attached.
func (p *Project) releaseBorrowed(ctx context.Context, gone []*workload) error {
	if p.client.DryRun || !slices.ContainsFunc(gone, func(w *workload) bool {
		return slices.ContainsFunc(w.template.Spec.Volumes, func(v v1.Volume) bool { return v.HostPath != nil })
	}) {
		return nil
	}
	all, err := p.api.CoreV1().PersistentVolumeClaims("").List(ctx, metav1.ListOptions{LabelSelector: compose.ClaimLabel})
	if apierrors.IsForbidden(err) { // their own next `down` does it
		return nil
	} else if err != nil {
		return fmt.Errorf("list the folders of other projects: %w", err)
	}
	return each(all.Items, func(_ int, claim v1.PersistentVolumeClaim) error {
		if !strings.HasPrefix(folder.StatusOf(&claim).HeldBy, p.Namespace+"/") || folder.RequestOf(&claim).Wants() != folder.Released {
			return nil
		}
		owner := &Project{Namespace: claim.Namespace, client: p.client, api: p.api, dynamic: p.dynamic}
		return owner.setFolders(ctx, folder.Released, func(name string) bool { return name == claim.Name })
	})
}

func hasFolders(live inventory) bool {
	return slices.ContainsFunc(live.of(kindClaim), func(o *object) bool { return folder.StatusOf(o).Peer != "" })
}

// setFolders asks for a state, and waits for the folders' machine unless that is away.
func (p *Project) setFolders(ctx context.Context, want folder.State, chosen func(claim string) bool) error {
	claims, err := fill.Claims(ctx, p.api, p.Namespace)
	if err != nil {
		return err
	}
	var asking errgroup.Group // one that fails does not stop the others
	for name, claim := range claims {
		was, last := folder.StatusOf(claim), folder.RequestOf(claim)
		if was.Peer == "" || !chosen(name) || was.State == want && last.Wants() == want && was.Answers == last && was.Error == "" {
			continue
		}
		asking.Go(func() error {
			if was.Peer == p.client.LocalPeer && was.State != want {
				if names := binds.Occupants(was.Path); len(names) > 0 {
					p.warn("volumes", "%s is the working directory of %s, which will not see the current files: `cd \"$PWD\"` there",
						was.Path, strings.Join(names, ", "))
				}
			}
			request := folder.NewRequest(want)
			if err := p.patch(ctx, key{kindClaim, name}, request, "metadata", "annotations", folder.RequestAnnotation); err != nil {
				return err
			}
			now, err := p.awaitFolder(ctx, name, request)
			if err != nil {
				return err
			}
			return p.tellFolder(name, request, was, now)
		})
	}
	return asking.Wait()
}

// awaitFolder returns the answer to a request, or the last status of a machine that is away.
func (p *Project) awaitFolder(ctx context.Context, name string, request folder.Request) (s folder.Status, _ error) {
	began, answered := time.Now(), time.Now()
	for try := 0; backoff.Sleep(ctx, backoff.Delay(try/8, 50*time.Millisecond, tick/2)); try++ {
		claim, err := p.api.CoreV1().PersistentVolumeClaims(p.Namespace).Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) || err != nil && time.Since(answered) > outage {
			return s, err
		} else if err != nil {
			continue
		}
		if s, answered = folder.StatusOf(claim), time.Now(); s.Answers == request || s.Peer == "" {
			return s, nil
		} else if folder.RequestOf(claim) != request {
			return s, fmt.Errorf("another command is changing %s: run this again", s.Path)
		} else if time.Since(began) < tellAfter {
			continue
		}
		node, err := p.api.CoreV1().Nodes().Get(ctx, s.Peer, metav1.GetOptions{})
		if err == nil && s.Peer != p.client.LocalPeer && !slices.ContainsFunc(node.Status.Conditions, func(c v1.NodeCondition) bool {
			return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue
		}) {
			return s, nil
		}
		p.note("volumes", "waiting for %s to compare %s with its volume; it goes on if you interrupt this", s.Peer, s.Path)
	}
	return s, ctx.Err()
}

func (p *Project) tellFolder(claim string, request folder.Request, was, now folder.Status) error {
	for _, kept := range filter(now.Kept, func(path string) bool { return !slices.Contains(was.Kept, path) }) {
		p.warn("volumes", "%s has what its service has. A version that differed is kept in %s: compare them (`diff -r`), "+
			"take what you need, and delete that", now.Path, kept)
	}
	if now.Snapshot != was.Snapshot && now.Snapshot != "" && now.State == folder.Attached {
		p.note("volumes", "the volume has got the changes of %s. What it had before is snapshot/%s for a day", now.Path, now.Snapshot)
	}
	switch away, attach := now.Answers != request, request.Wants() == folder.Attached; {
	case now.Peer == "":
	case away && attach && now.State == folder.Importing:
		return fmt.Errorf("%s is away, and has copied only a part of %s into its volume: wait for it, or go back with "+
			"`rookery volumes restore %s/%s --from snapshot/%s` and run `up --folders=live` on another peer",
			now.Peer, now.Path, p.Namespace, claim, now.Snapshot)
	case away && attach && now.Answers == "":
		return fmt.Errorf("%s is away, and has not finished the first copy of %s: run `up` there when it is back", now.Peer, now.Path)
	case away && attach:
		p.warn("volumes", "%s is away, so the services go on with their volumes as they were at `down`. "+
			"What was changed there since is kept when it is back", now.Peer)
	case away:
		p.warn("volumes", "%s is away: its folders get the current data when it is back", now.Peer)
	case now.Error != "":
		return fmt.Errorf("%s on %s is not %s: %s. It is tried again by itself", now.Path, now.Peer, request.Wants(), now.Error)
	case strings.HasPrefix(now.HeldBy, p.Namespace+"/"):
		p.note("volumes", "%s becomes an ordinary one when the pod %s has ended", now.Path, now.HeldBy)
	case now.HeldBy != "":
		p.warn("volumes", "%s goes on showing its volume, until the project of the pod %s is down too", now.Path, now.HeldBy)
	case attach:
		p.progress("Folder", now.Path, "Attached")
	default:
		p.progress("Folder", now.Path, "Released")
	}
	return nil
}
