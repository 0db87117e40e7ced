package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/kubectl/pkg/cmd/util"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/peerhttp"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// startPatience is how long --off waits for pods to start. One that never will must not hold it up for good.
const startPatience = 30 * time.Second

// siteDrain is what a drain means for the rest of the site: its warnings, and --off.
type siteDrain struct {
	volumeDrain
	peer peerhttp.Client
	off  bool
}

func newSiteDrain(d volumeDrain, factory util.Factory, off bool) (*siteDrain, error) {
	config, err := factory.ToRESTConfig()
	if err != nil {
		return nil, err
	}
	if off && config.Impersonate.UserName != "" { // /rookery/v1 would act with the caller's own rights
		return nil, errors.New("--off is for administrators, and does not work with --as")
	}
	client, err := rest.HTTPClientFor(config)
	return &siteDrain{d, peerhttp.At(config.Host, client), off}, err
}

// check warns of what would stop, before anything is changed. It fails only with --off: if the site cannot do without
// the nodes that args or selector name.
func (s *siteDrain) check(ctx context.Context, args []string, selector string) (err error) {
	if (len(args) > 0) == (selector != "") {
		return nil // kubectl says what is wrong
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	s.scope.Nodes, err = s.named(ctx, args, selector)
	if s.off && err == nil && len(s.scope.Nodes) >= len(args) { // else kubectl names the node that is not there
		_, err = s.ask(ctx, true)
	}
	if s.off && err != nil {
		return fmt.Errorf("nothing is drained: %w", err)
	}
	if len(s.scope.Nodes) > 0 {
		s.warn(ctx)
	}
	return nil
}

func (s *siteDrain) warn(ctx context.Context) {
	var outage adminwire.Outage
	query := url.Values{"peer": s.scope.Nodes, "cordoned": {""}}
	err := s.peer.Call(ctx, http.MethodGet, adminwire.Prefix+"outage?"+query.Encode(), nil, &outage)
	// Other clusters lack the route, and who may drain need not be an administrator.
	if code := peerhttp.Status(err); err != nil && code != http.StatusNotFound && code != http.StatusForbidden {
		fmt.Fprintln(s.errOut, "Warning: it is not known which applications this stops:", err)
	}
	if outage.Stranded != "" && s.scope.Pods.Empty() {
		fmt.Fprintln(s.errOut, "Warning:", printable.Line(outage.Stranded))
	}
	if outage.Quorum != "" && !s.off {
		fmt.Fprintln(s.errOut, "Warning:", printable.Line(outage.Quorum))
	}
}

func (s *siteDrain) ask(ctx context.Context, dryRun bool) (left adminwire.SwitchedOff, err error) {
	request := adminwire.SwitchOff{Peers: s.scope.Nodes, DryRun: dryRun}
	err = s.peer.Call(ctx, http.MethodPost, adminwire.Prefix+"off", request, &left)
	return left, err
}

// switchOff takes the votes of the nodes, which are drained.
func (s *siteDrain) switchOff(ctx context.Context) error {
	var left adminwire.SwitchedOff
	err := s.awaitStarts(ctx)
	if err == nil {
		left, err = s.ask(ctx, false)
	}
	if err != nil {
		return fmt.Errorf("do not switch off %s yet: %w", strings.Join(s.scope.Nodes, " and "), err)
	}
	for _, name := range s.scope.Nodes {
		s.say("node/%s may be switched off; it rejoins at its next boot, or with `rookery uncordon %[1]s`", name)
	}
	if len(left.Voters) == 1 {
		s.say("Until then only %s votes: the site neither works nor starts without it.", left.Voters[0])
	}
	return nil
}

// awaitStarts waits for the pods that start on other nodes, since their images may come from the drained ones.
func (s *siteDrain) awaitStarts(ctx context.Context) error {
	pending := metav1.ListOptions{FieldSelector: "status.phase=Pending"}
	for began := time.Now(); backoff.Sleep(ctx, drainPoll); { // the scheduler has had a moment
		pods, err := s.client.CoreV1().Pods(metav1.NamespaceAll).List(ctx, pending)
		if err != nil {
			return fmt.Errorf("list pods: %w", err)
		}
		var starting []string
		for _, pod := range pods.Items {
			if pod.Spec.NodeName != "" && !slices.Contains(s.scope.Nodes, pod.Spec.NodeName) {
				starting = append(starting, pod.Namespace+"/"+pod.Name)
			}
		}
		if len(starting) == 0 {
			return nil
		}
		if time.Since(began) > startPatience || s.late() {
			fmt.Fprintln(s.errOut, "Warning: these pods have not started yet, and may need images from the drained nodes:",
				strings.Join(starting, ", "))
			return nil
		}
	}
	return errors.New("interrupted")
}
