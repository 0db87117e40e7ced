package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/control/drain"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume"
)

const (
	// drainPoll is how often the volumes are looked at, as often as kubectl looks at the pods.
	drainPoll = time.Second
	// drainReminder is how often a long wait says what it is for.
	drainReminder = 30 * time.Second
	// lookTimeout bounds one look, and apiPatience a row of failed ones: far more than a change of leader takes.
	lookTimeout, apiPatience = 10 * time.Second, time.Minute
)

// volumeDrain waits until the replicated volumes have left drained nodes. Their peers move them; it changes nothing.
type volumeDrain struct {
	scope       drain.Scope
	client      kubernetes.Interface
	out, errOut io.Writer
	drained     string    // kubectl's lines that call the nodes drained
	deadline    time.Time // zero: none

	awaited  map[string]drain.Volume // by name: the volumes that were announced and have not left
	lastWord time.Time
}

// run blocks until no volume is left that can leave. It writes d.drained unless it returns an error, which says what is
// still there. It looks once even if the deadline is over.
func (d *volumeDrain) run(ctx context.Context) error {
	d.awaited = map[string]drain.Volume{}
	for answered := time.Now(); ; {
		state, err := d.look(ctx)
		switch {
		case apierrors.IsForbidden(err):
			fmt.Fprint(d.out, d.drained)
			fmt.Fprintf(d.errOut, "Warning: the pods are gone, but data may still be there: drain did not wait for "+
				"volumes (%v). An administrator can check with `rookery volumes`.\n", err)
			return nil
		case err == nil:
			answered = time.Now()
			all := d.scope.Remaining(state)
			if d.scope.DryRun || !d.report(all, state) {
				return d.finish(all)
			}
		case ctx.Err() == nil && (d.late() || time.Since(answered) > apiPatience):
			return fmt.Errorf("the pods are gone, but it is not known whether the data is: %w; drain again", err)
		}
		if d.late() {
			return d.giveUp("--timeout is over")
		}
		select {
		case <-ctx.Done():
			return d.giveUp("interrupted")
		case <-time.After(drainPoll):
		}
	}
}

func (d *volumeDrain) late() bool { return !d.deadline.IsZero() && !time.Now().Before(d.deadline) }

// look reads the state. Nodes and pods are read only if a volume is on a drained node.
func (d *volumeDrain) look(ctx context.Context) (state drain.State, _ error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	core := d.client.CoreV1()
	volumes, err := core.PersistentVolumes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return state, fmt.Errorf("list PersistentVolumes: %w", err)
	}
	state.Volumes = volumes.Items
	if !slices.ContainsFunc(state.Volumes, func(pv v1.PersistentVolume) bool { return d.scope.Has(&pv) }) {
		return state, nil
	}
	nodes, err := core.Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return state, fmt.Errorf("list nodes: %w", err)
	}
	state.Nodes = nodes.Items
	pods, err := core.Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return state, fmt.Errorf("list pods: %w", err)
	}
	state.Pods = pods.Items
	return state, nil
}

// report writes what has changed since the last look, and tells whether a volume is still to leave.
func (d *volumeDrain) report(all []drain.Volume, state drain.State) (waits bool) {
	for _, name := range slices.Sorted(maps.Keys(d.awaited)) {
		if slices.ContainsFunc(all, func(r drain.Volume) bool { return r.Name == name }) {
			continue
		}
		if i := slices.IndexFunc(state.Volumes, func(pv v1.PersistentVolume) bool { return pv.Name == name }); i >= 0 {
			d.say("%s moved to %s", d.awaited[name].Title(), volume.Home(&state.Volumes[i]))
		} else {
			d.say("%s deleted", d.awaited[name].Title())
		}
		delete(d.awaited, name)
	}
	for _, r := range all {
		if r.Outlook != drain.Leaves {
			continue
		}
		waits = true
		before, known := d.awaited[r.Name]
		if d.awaited[r.Name] = r; !known {
			d.say("waiting for the %s to leave %s", r.Title(), r.Node)
		}
		if r.Why != "" && r.Why != before.Why {
			d.say("the %s waits: %s", r.Title(), printable.Line(r.Why))
		}
	}
	if waits && time.Since(d.lastWord) >= drainReminder {
		d.say("still waiting for %s (`rookery volumes` shows the copies, `rookery status` what blocks them)", d.names())
	}
	return waits
}

func (d *volumeDrain) say(format string, args ...any) {
	fmt.Fprintf(d.out, format+"\n", args...)
	d.lastWord = time.Now()
}

// finish says what is still there. The nodes are called drained if no volume is stuck.
func (d *volumeDrain) finish(all []drain.Volume) error {
	var problems []string
	var notes strings.Builder
	for _, r := range all {
		switch r.Outlook {
		case drain.Leaves:
			d.say("moving the %s off %s (dry run)", r.Title(), r.Node)
		case drain.Stays:
			fmt.Fprintf(&notes, "the %s stays on %s: %s\n", r.Title(), r.Node, r.Why)
		case drain.Stuck:
			problems = append(problems, fmt.Sprintf("the %s cannot leave %s: %s", r.Title(), r.Node, r.Why))
		}
	}
	if len(problems) > 0 {
		fmt.Fprint(d.out, notes.String())
		return errors.New("the drain is not complete:\n" + strings.Join(problems, "\n"))
	}
	_, err := fmt.Fprint(d.out, d.drained, notes.String())
	return err
}

func (d *volumeDrain) giveUp(why string) error {
	return fmt.Errorf("%s, and data is still there: %s. Volumes keep moving off a cordoned node: "+
		"drain again to wait for that", why, d.names())
}

// names lists the volumes that are waited for.
func (d *volumeDrain) names() string {
	var names []string
	for _, r := range d.awaited {
		names = append(names, "the "+r.Title()+" on "+r.Node)
	}
	if len(names) == 0 {
		return "it is not known which"
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
