package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/kubectl/pkg/cmd/util"
	kubedrain "k8s.io/kubectl/pkg/drain"

	"github.com/rundigitalplatform/rookery/control/drain"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// handOver has the leader evict the pods of nodes with replicated volumes. The leader locks these and copies them first,
// and goes on if this command is killed. kubectl then waits for the pods, and drains the other nodes.
type handOver struct {
	volumeDrain
	filter  kubedrain.Helper // knows which pods kubectl would evict
	request drain.Request    // has the flags
	gone    []string         // kubectl's lines for the pods that were handed over
}

func newHandOver(d volumeDrain, c *cobra.Command) *handOver {
	h := &handOver{volumeDrain: d, filter: kubedrain.Helper{
		Client: d.client, Force: util.GetFlagBool(c, "force"), PodSelector: util.GetFlagString(c, "pod-selector"),
		IgnoreAllDaemonSets: util.GetFlagBool(c, "ignore-daemonsets"),
		DeleteEmptyDirData:  util.GetFlagBool(c, deleteDataFlag),
	}}
	h.request = drain.Request{Selector: h.filter.PodSelector, Delete: util.GetFlagBool(c, "disable-eviction")}
	if grace := util.GetFlagInt(c, "grace-period"); grace >= 0 {
		h.request.Grace = new(int64(grace))
	}
	return h
}

// run returns when the leader has evicted the pods that it gets, of the nodes that args or selector name.
func (h *handOver) run(ctx context.Context, args []string, selector string) (err error) {
	var state drain.State
	if h.scope.Nodes, err = h.named(ctx, args, selector); err == nil {
		state, err = h.look(ctx)
	}
	nodes := h.withVolumes(state)
	switch {
	case apierrors.IsForbidden(err):
	case err != nil || len(nodes) == 0 || len(h.scope.Nodes) < len(args): // kubectl names the node that is not there
		return err
	default:
		return h.evict(ctx, state, nodes)
	}
	fmt.Fprintf(h.errOut, "Warning: volumes are not copied before their pods are evicted: %v\n", err)
	return nil
}

// withVolumes are the drained nodes that can send replicated volumes, and have some.
func (h *handOver) withVolumes(state drain.State) (names []string) {
	for _, node := range state.Nodes {
		has := func(pv v1.PersistentVolume) bool {
			return h.scope.Has(&pv) && volume.Home(&pv) == node.Name && volume.Kind(&pv) == volume.KindReplicated
		}
		if claims.Ready(&node) && slices.ContainsFunc(state.Volumes, has) {
			names = append(names, node.Name)
		}
	}
	return names
}

// evict cordons all drained nodes, so that no volume goes to one of them, and hands some over one by one.
func (h *handOver) evict(ctx context.Context, state drain.State, names []string) error {
	h.filter.Ctx = ctx
	for _, node := range state.Nodes {
		switch {
		case !slices.Contains(h.scope.Nodes, node.Name):
		case node.Spec.Unschedulable:
			h.say("node/%s already cordoned", node.Name)
		default:
			if err := kubedrain.RunCordonOrUncordon(&h.filter, &node, true); err != nil {
				return err
			}
			h.say("node/%s cordoned", node.Name)
		}
	}
	for _, name := range names {
		list, refusals := h.filter.GetPodsForDeletion(name)
		if len(refusals) > 0 {
			continue // kubectl evicts none of them, and says why
		}
		request := h.request
		request.Since, request.Pods = metav1.Now(), []types.UID{}
		for _, pod := range list.Pods() {
			request.Pods = append(request.Pods, pod.UID)
			if request.Delete {
				h.gone = append(h.gone, "pod/"+pod.Name+" deleted")
			} else {
				h.gone = append(h.gone, "pod/"+pod.Name+" evicted")
				h.say("evicting pod %s/%s", pod.Namespace, pod.Name)
			}
		}
		if err := drain.Submit(context.WithoutCancel(ctx), h.client, name, request); err != nil {
			return err
		}
		if err := h.await(ctx, name, request); err != nil {
			return err
		}
	}
	return nil
}

// await returns when all pods of a request are evicted. After Ctrl-C or --timeout it cancels the request.
func (h *handOver) await(ctx context.Context, name string, request drain.Request) error {
	cause := "--timeout is over"
	for answered := time.Now(); !h.late(); {
		switch left, err := h.left(ctx, name); {
		case err == nil && left == 0, errors.Is(err, errCalledOff):
			return err
		case err == nil:
			answered = time.Now()
		case time.Since(answered) > apiPatience:
			return fmt.Errorf("%w; the drain continues without this command: see `rookery operations`", err)
		}
		if !backoff.Sleep(ctx, claims.Poll) {
			cause = "interrupted"
			break
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookTimeout)
	defer cancel()
	request.Cancelled = true
	if err := drain.Submit(ctx, h.client, name, request); err != nil {
		return fmt.Errorf("%s, but the drain continues (%w): `rookery uncordon %s` ends it", cause, err, name)
	}
	return fmt.Errorf("%s; no further pod is evicted, and %s stays cordoned until `rookery uncordon %[2]s`", cause, name)
}

var errCalledOff = errors.New("the drain was cancelled, or its node uncordoned")

// left counts the pods that are still to be evicted, and says what they wait for.
func (h *handOver) left(ctx context.Context, name string) (n int, _ error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	node, err1 := h.client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
	pods, err2 := h.client.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + name})
	if err := cmp.Or(err1, err2); err != nil {
		return 0, err
	}
	request, err := drain.RequestOf(node)
	if request == nil || request.Cancelled {
		return 0, errors.Join(errCalledOff, err)
	}
	for _, pod := range pods.Items {
		if pod.DeletionTimestamp != nil || !slices.Contains(request.Pods, pod.UID) {
			continue
		}
		if n++; request.Refused[pod.UID] != "" {
			h.say("pod %s/%s is not evicted yet: %s", pod.Namespace, pod.Name, printable.Line(request.Refused[pod.UID]))
		}
	}
	return n, nil
}

// onceEach passes on each line only once, so that kubectl does not repeat what a [handOver] has said. It takes whole
// lines, and may be used concurrently.
type onceEach struct {
	out  io.Writer
	said sync.Map
}

func (o *onceEach) Write(line []byte) (int, error) {
	if _, said := o.said.LoadOrStore(strings.Replace(string(line), " already cordoned", " cordoned", 1), true); said {
		return len(line), nil
	}
	return o.out.Write(line)
}
