package apply

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"helm.sh/helm/v4/pkg/kube"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// hookRun has each hook run once in an update, however often that is interrupted and Helm begins anew. A hook's object
// is the record: it has delivery.HookAnnotation, and its delete policy takes effect only when the release has ended.
type hookRun struct {
	id string
	// post is true once the release's own objects are written.
	post bool
	// count is the number of hooks so far, and started are those since post has changed.
	count   int
	started []delivery.Item
	// spent are those that their policy deletes.
	spent  []*object
	failed bool
}

// runID is the same for all attempts in one phase of an update. Without an update, each attempt runs its hooks.
func (p *pass) runID(digest string) string {
	if p.since.IsZero() {
		return shortHash(rand.Text())
	}
	return shortHash(p.source.Owner(), digest, p.since.Unix())
}

func shortHash(parts ...any) string {
	return fmt.Sprintf("%.4x", sha256.Sum256(fmt.Appendln(nil, parts...)))
}

func (r *hookRun) beginPost() { r.post, r.started = true, nil }

func (r *hookRun) mark() string {
	if r.post {
		return r.id + "-post"
	}
	return r.id
}

func markOf(live *object) string {
	return text(live, "metadata", "annotations", delivery.HookAnnotation)
}

// hasStarted is also true of a hook for both events that an earlier attempt has started for the later one.
func (r *hookRun) hasStarted(live *object) bool {
	return live != nil && live.GetDeletionTimestamp() == nil && strings.HasPrefix(markOf(live), r.mark())
}

func (c *helmClient) eachHook(list kube.ResourceList, f func(*object) error) error {
	for _, hook := range objectsOf(list) {
		if err := f(hook); err != nil {
			return c.pruning.about(itemOf(hook), err)
		}
	}
	return nil
}

func runsToCompletion(o *object) bool { return kindOf(o) == kindJob || kindOf(o) == kindPod }

func (c *helmClient) createHook(hook *object) error {
	if c.hooks.count++; hook.GetName() == "" { // the next attempt has to find it
		hook.SetName(fmt.Sprintf("%.55s%s", hook.GetGenerateName(), shortHash(c.hooks.id, c.release, c.hooks.count)))
	}
	c.hooks.started = append(c.hooks.started, itemOf(hook))
	live, err := c.pruning.get(c.ctx, itemOf(hook))
	if err == nil && live != nil && !c.hooks.hasStarted(live) && runsToCompletion(hook) {
		err = c.removeHook(hook)
	}
	if err != nil || c.hooks.hasStarted(live) {
		return err
	}
	set(hook, c.hooks.mark(), "metadata", "annotations", delivery.HookAnnotation)
	return c.pruning.write(c.ctx, hook)
}

// deleteHook is called before a hook is created and after it has run, as its policy says. One that holds data stays.
func (c *helmClient) deleteHook(hook *object) error {
	item := itemOf(hook)
	switch {
	case item.Name == "" || HoldsData(item) && hook.GetAnnotations()[delivery.PruneAnnotation] != "true":
		return nil
	case slices.Contains(c.hooks.started, item):
		c.hooks.spent = append(c.hooks.spent, hook)
		return nil
	}
	live, err := c.pruning.get(c.ctx, item)
	if live == nil || c.hooks.hasStarted(live) {
		return err
	}
	return c.removeHook(hook)
}

// end deletes the spent hooks, unless Helm's result is an error after which there may be another attempt.
func (c *helmClient) end(result error) error {
	if result != nil && !c.hooks.failed {
		return result
	}
	for _, hook := range c.hooks.spent {
		live, err := c.pruning.get(c.ctx, itemOf(hook))
		if live != nil && strings.HasPrefix(markOf(live), c.hooks.id) { // else the release has an object of its name
			err = c.removeHook(hook)
		}
		result = errors.Join(result, c.pruning.about(itemOf(hook), err))
	}
	return result
}

// removeHook returns when the hook is gone, with its pods.
func (c *helmClient) removeHook(hook *object) error {
	p, item := c.pruning.pass, itemOf(hook)
	return until(c.ctx, p.timeout(c.ctx), func() (bool, error) {
		live, err := p.get(c.ctx, item)
		switch {
		case live == nil:
			return true, err
		case live.GetDeletionTimestamp() != nil:
			return false, errTerminating
		}
		resource, err := p.resourceOf(live)
		if err = errors.Join(err, p.checkOwner(c.ctx, item, live)); err != nil {
			return true, err
		}
		if err := deleteObject(c.ctx, resource, live, propagationFor(live)); err != nil {
			return true, err
		}
		return false, errTerminating
	})
}

// WatchUntilReady waits for the Jobs and Pods among hooks to complete.
func (c *helmClient) WatchUntilReady(hooks kube.ResourceList, _ time.Duration) error {
	err := c.eachHook(hooks, func(hook *object) error {
		if !runsToCompletion(hook) {
			return nil
		}
		return until(c.ctx, c.pruning.timeout(c.ctx), func() (bool, error) { return c.hasEnded(itemOf(hook)) })
	})
	c.hooks.failed = err != nil && !Temporary(err)
	return err
}

// hasEnded returns an error unless the hook has succeeded.
func (c *helmClient) hasEnded(hook delivery.Item) (bool, error) {
	v, err := c.pruning.judge(c.ctx, hook)
	if err == nil && v.grade == healthy && is(hook, kindPod) {
		var live *object
		if live, err = c.pruning.get(c.ctx, hook); live == nil || text(live, "status", "phase") != "Succeeded" {
			v = verdict{grade: waiting, why: "has not completed"}
		}
	}
	switch {
	case err != nil:
		return !Temporary(err), err
	case v.grade == healthy:
		return true, nil
	}
	return v.grade == failed, errors.New(v.why)
}
