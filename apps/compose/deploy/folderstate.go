package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/binds"
	"github.com/rundigitalplatform/rookery/apps/compose/fill"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// attachFolders has the folders of the planned claims show their volumes, and these get what was changed since `down`.
func (u *upgrade) attachFolders(ctx context.Context) error {
	if u.survey.Site.Folders.Mode != compose.LiveFolders && !hasFolders(u.before.objects) {
		return nil
	}
	if err := u.borrowFolders(ctx); err != nil {
		return err
	}
	defer u.FlushFiles(ctx)
	err := u.setFolders(ctx, folder.Attached, func(claim string) bool {
		return slices.ContainsFunc(u.changes, func(c *change) bool { return c.key() == key{kindClaim, claim} })
	})
	if err != nil || len(u.moving) == 0 {
		return err
	}
	claims, err := fill.Claims(ctx, u.api, u.Namespace) // those of a running project may have been attached unasked
	for name, claim := range claims {
		if t, moved := u.moving[name]; moved {
			u.tellKept(t.live, folder.StatusOf(claim))
		}
	}
	return err
}

// releaseFolders makes ordinary ones of the folders that no workload has any more, also those of other projects that
// only this one has kept attached. live may be from before the verb.
func (p *Project) releaseFolders(ctx context.Context, live inventory) error {
	if p.client.DryRun {
		return nil
	}
	returned := p.returnFolders(ctx)
	if !hasFolders(live) {
		return returned
	}
	using, err := p.folderUsers(ctx)
	if err == nil {
		err = p.setFolders(ctx, folder.Released, func(claim string) bool { return p.userOf(claim, nil, using) == "" })
	}
	return errors.Join(returned, err)
}

// folderUsers are the workloads that keep their folders attached: all but the one-offs that have ended.
func (p *Project) folderUsers(ctx context.Context) ([]*workload, error) {
	s, err := p.snapshot(ctx)
	if err != nil {
		return nil, err
	}
	return slices.Concat(s.workloads, filter(s.oneOffs, (*workload).isActive)), nil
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
		asking.Go(func() error { return p.askFolder(ctx, claim, folder.NewRequest(want), want) })
	}
	return asking.Wait()
}

// askFolder makes a request, and tells of its answer. want differs from the request for a borrower: that repeats the
// owner's, which counts again when the claim is returned.
func (p *Project) askFolder(ctx context.Context, claim *v1.PersistentVolumeClaim, request folder.Request, want folder.State) error {
	was := folder.StatusOf(claim)
	if was.Peer == p.client.LocalPeer && was.State != want && (want == folder.Attached || len(claimref.Borrowers(claim)) == 0) {
		if names := binds.Occupants(was.Path); len(names) > 0 {
			p.warn("volumes", "%s is the working directory of %s, which will not see the current files: `cd \"$PWD\"` there",
				was.Path, strings.Join(names, ", "))
		}
	}
	if err := p.patch(ctx, key{kindClaim, claim.Name}, request, "metadata", "annotations", folder.RequestAnnotation); err != nil {
		return err
	}
	now, err := p.awaitFolder(ctx, claim, request)
	if err != nil {
		return err
	}
	return p.tellFolder(claim, want, now, now.Answers != request)
}

// awaitFolder returns the answer to a request, or the last status of a machine that is away.
func (p *Project) awaitFolder(ctx context.Context, claim *v1.PersistentVolumeClaim, request folder.Request) (folder.Status, error) {
	name, s := claim.Name, folder.StatusOf(claim)
	began, answered := time.Now(), time.Now()
	for try := 0; backoff.Sleep(ctx, backoff.Delay(try/8, 50*time.Millisecond, tick/2)); try++ {
		claim, err := p.api.CoreV1().PersistentVolumeClaims(p.Namespace).Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) && s.Moving && request.Wants() == folder.Released { // which ends a move
			return folder.Status{Peer: s.Peer, Path: s.Path, State: folder.Released, Answers: request}, nil
		} else if apierrors.IsNotFound(err) || err != nil && time.Since(answered) > outage {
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
		if s.Moving {
			p.note("volumes", "the disk of %s has no room for a copy, so its files are moved out of its volume, which is deleted "+
				"with its restore points, unless a copy takes over; the move continues if you interrupt this", s.Path)
			continue
		}
		if s.Waiting != "" {
			p.note("volumes", "%s has to wait, and continues if you interrupt this: %s", s.Path, s.Waiting)
			continue
		}
		p.note("volumes", "waiting for %s to compare %s with its volume; it continues if you interrupt this", s.Peer, s.Path)
	}
	return s, ctx.Err()
}

// tellFolder compares an answer with the claim from before the request. away: it is only the last status.
func (p *Project) tellFolder(claim *v1.PersistentVolumeClaim, want folder.State, now folder.Status, away bool) error {
	was := folder.StatusOf(claim)
	p.tellKept(was, now)
	name := now.Path
	if now.Peer != p.client.LocalPeer {
		name = now.Peer + ":" + name
	}
	if now.Snapshot != was.Snapshot && now.Snapshot != "" && now.State == folder.Attached {
		p.note("volumes", "the volume now has the changes of %s, with its deletions. Its previous data is kept as snapshot/%s for a day: "+
			"if you miss files, `rookery volumes restore %s --from snapshot/%[2]s`", now.Path, now.Snapshot, alias.Name(claim))
	}
	switch attach := want == folder.Attached; {
	case now.Peer == "":
	case away && attach && now.State == folder.Importing:
		return fmt.Errorf("%s is unreachable, and has copied only a part of %s into its volume: wait for it, "+
			"or go back with `rookery volumes restore %s --from snapshot/%s` and run `up --folders=live` on another peer",
			now.Peer, now.Path, alias.Name(claim), now.Snapshot)
	case away && attach && now.Answers == "":
		return fmt.Errorf("%s is unreachable, and has not finished the first copy of %s: "+
			"run `up` there when it is back", now.Peer, now.Path)
	case away && attach:
		p.warn("volumes", "%s is unreachable, so the services use their volumes as they were at `down`. "+
			"Later changes on that peer are saved when it returns", now.Peer)
	case away:
		p.warn("volumes", "%s is unreachable: its folders get the current data when it is back", now.Peer)
	case now.Stopped:
		return fmt.Errorf("%s on %s is not %s: %s. Then run this again; until then the folder shows its volume",
			now.Path, now.Peer, want, now.Error)
	case now.Error != "" && now.Moving && now.State == folder.Released:
		return fmt.Errorf("%s on %s is not %s: %s", now.Path, now.Peer, want, now.Error)
	case now.Error != "":
		return fmt.Errorf("%s on %s is not %s: %s. Rookery keeps retrying", now.Path, now.Peer, want, now.Error)
	case strings.HasPrefix(now.HeldBy, p.Namespace+"/"):
		p.note("volumes", "%s becomes an ordinary one when the pod %s has ended", now.Path, now.HeldBy)
	case now.HeldBy != "":
		p.warn("volumes", "%s stays mounted from its volume until the project of the pod %s is down too", now.Path, now.HeldBy)
	case attach:
		p.progress("Folder", name, "Attached")
	case now.State == folder.Attached:
		p.note("volumes", "%s stays mounted from its volume until these projects are down too: %s", now.Path,
			strings.Join(claimref.Borrowers(claim), ", "))
	default:
		p.progress("Folder", name, "Released")
	}
	return nil
}

func (p *Project) tellKept(was, now folder.Status) {
	for _, kept := range filter(now.Kept, func(path string) bool { return !slices.Contains(was.Kept, path) }) {
		p.warn("volumes", "%s has what its service has. A version that differed is kept in %s: compare them (`diff -r`), "+
			"take what you need, and delete that", now.Path, kept)
	}
}
