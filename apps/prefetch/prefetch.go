// Package prefetch has the peers get the images of pods that do not exist yet, so that an update can wait for its window
// and then needs no registry. It chooses the peers. They pull, copy and keep by the rules of package node/images, so an
// image that needs a login stays reserved for the pods that have it.
package prefetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/compose/facts"
)

const (
	// copies of an image are made for each architecture: the other peers take it from these, also if one is lost.
	copies = 2
	// maxFailures of peers are enough to believe that an image cannot be had.
	maxFailures = 3
	// parallel is how many images are asked for at once; a peer pulls no more by default.
	parallel = 3
)

// Peers is the cluster. [facts.Client] is one.
type Peers interface {
	Pull(ctx context.Context, peer string, p facts.Pull) (facts.Image, error)
}

// Pod is a pod to come.
type Pod struct {
	Namespace string
	Spec      corev1.PodSpec
	// Logins are the .dockerconfigjson of its imagePullSecrets.
	Logins [][]byte
}

// Images returns when each image of the pods is on a peer of each architecture that could run it, and on two if that is
// possible. A tag that a peer has already is not moved. The error is of the first image that cannot be had.
func Images(ctx context.Context, peers Peers, nodes []*corev1.Node, keep facts.Keep, pods []Pod) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(parallel)
	for _, n := range plan(nodes, pods) {
		n.Keep = keep
		all.Go(func() error { return n.meet(ctx, peers) })
	}
	return all.Wait()
}

// meet gets an image for each architecture. One for which the image is not known to exist may fail, since no pod may
// ever be placed there.
func (n *need) meet(ctx context.Context, peers Peers) error {
	var exists []string
	failed := map[string]error{}
	for _, group := range n.groups {
		if image, err := group.get(ctx, peers, n.Pull); err != nil {
			failed[group.architecture] = err
		} else {
			exists = append(exists, image.Architectures...)
		}
	}
	for _, group := range n.groups {
		err := failed[group.architecture]
		if err != nil && (len(failed) == len(n.groups) || slices.Contains(exists, group.architecture)) {
			return fmt.Errorf("get image %s for namespace %s: %w; %s", n.Ref, n.Namespace, err, n.cure(err))
		}
	}
	return ctx.Err()
}

func (n *need) cure(err error) string {
	switch {
	case facts.PullAdvice(err) != "":
		return facts.PullAdvice(err) + ", or use `rookery image load FILE`"
	case n.From == facts.Peers:
		return "load it with `rookery image load FILE`"
	case len(n.Logins) == 0:
		return "check its name and the uplink, add an imagePullSecret if it is private, or use `rookery image load FILE`"
	}
	return "check its name, the uplink and the imagePullSecrets, or use `rookery image load FILE`"
}

// get asks one peer after the other, so that only the first uses the uplink.
func (g group) get(ctx context.Context, peers Peers, pull facts.Pull) (image facts.Image, err error) {
	have, failures := 0, 0
	var causes error
	for i, peer := range g.peers {
		if have == copies || have > 0 && i >= g.suited || failures == maxFailures || ctx.Err() != nil {
			break
		}
		got, err := peers.Pull(ctx, peer, pull)
		if err == nil {
			if have++; have == 1 {
				image = got
			}
			continue
		}
		failures++
		if causes == nil {
			causes = fmt.Errorf("on %s: %w", peer, err)
		} else if !strings.Contains(causes.Error(), err.Error()) {
			causes = fmt.Errorf("%w; on %s: %w", causes, peer, err)
		}
	}
	switch {
	case have > 0:
		return image, nil
	case ctx.Err() != nil:
		return image, ctx.Err()
	}
	return image, cmp.Or(causes, errors.New("no peer can run it"))
}
