package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/admin/redact"
)

// listed is the objects of one resource.
type listed struct {
	resource schema.GroupVersionResource
	items    []map[string]any
	read     bool
}

// objects adds those of every kind, learns their secrets, and returns the pods.
func (r *Report) objects(ctx context.Context) (pods []v1.Pod) {
	all := r.resources(ctx)
	each(all, func(l *listed) { r.list(ctx, l) })
	r.blind = !slices.ContainsFunc(all, func(l *listed) bool { return l.read && l.name() == "secrets" })
	if r.blind {
		r.lacks("logs of pods and crashes, and events", errors.New("the Secrets could not be read, so their values could not be blanked there"))
	}
	for _, l := range all {
		switch name := l.name(); {
		case len(l.items) == 0:
		case name == "events" && r.blind:
		case name == "events":
			r.events(typed[v1.Event](r, l))
		case name == "pods":
			if pods = typed[v1.Pod](r, l); r.blind {
				for _, pod := range l.items {
					hideMessages(pod["status"])
				}
			}
			fallthrough
		default:
			r.putObjects(l)
		}
	}
	return pods
}

// hideMessages hides what containers may have written into a pod's status.
func hideMessages(v any) {
	switch v := v.(type) {
	case []any:
		for _, e := range v {
			hideMessages(e)
		}
	case map[string]any:
		for key, e := range v {
			if hideMessages(e); key == "message" {
				v[key] = redact.Hidden
			}
		}
	}
}

func (l *listed) name() string { return l.resource.GroupResource().String() }

// resources are all that can be listed, in their preferred versions.
func (r *Report) resources(ctx context.Context) (all []*listed) {
	type answer struct {
		groups []*metav1.APIResourceList
		err    error
	}
	done := make(chan answer, 1)
	go func() { // it takes no context, and Ctrl-C must not wait for it
		groups, err := discovery.ServerPreferredResources(r.kinds)
		done <- answer{groups, err}
	}()
	var got answer
	select {
	case got = <-done:
	case <-ctx.Done():
	}
	if got.err != nil {
		r.lacks("objects of some kinds", got.err)
	}
	for _, g := range got.groups {
		version, err := schema.ParseGroupVersion(g.GroupVersion)
		if err != nil || version.Group == "events.k8s.io" || strings.HasSuffix(version.Group, "metrics.k8s.io") { // the same events again; not stored
			continue
		}
		for _, res := range g.APIResources {
			if slices.Contains(res.Verbs, "list") {
				all = append(all, &listed{resource: version.WithResource(res.Name)})
			}
		}
	}
	return all
}

func (r *Report) list(ctx context.Context, l *listed) {
	list, err := r.dynamic.Resource(l.resource).List(ctx, metav1.ListOptions{})
	if err != nil {
		r.lacks("objects/"+l.name(), err)
		return
	}
	l.read = true
	for _, item := range list.Items {
		if !redact.IsHelmRelease(item.Object) {
			r.redactor.Strip(item.Object)
			l.items = append(l.items, item.Object)
		}
	}
}

func typed[T any](r *Report, l *listed) (all []T) {
	for _, item := range l.items {
		var one T
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(item, &one); err != nil {
			r.lacks("one of the "+l.name(), err)
			continue
		}
		all = append(all, one)
	}
	return all
}

func (r *Report) putObjects(l *listed) {
	var out []byte
	for _, item := range l.items {
		data, err := JSON(r.redactor.Object(item), "")
		if err == nil {
			data, err = yaml.JSONToYAML(data)
		}
		if err != nil {
			r.lacks("one of the "+l.name(), err)
			continue
		}
		out = append(append(out, "---\n"...), data...)
	}
	r.put("objects/"+l.name()+".yaml", out)
}

// events adds them as a table, oldest first.
func (r *Report) events(all []v1.Event) {
	last := func(e v1.Event) time.Time {
		if e.Series != nil {
			return e.Series.LastObservedTime.Time
		}
		return cmp.Or(e.LastTimestamp.Time, e.EventTime.Time, e.CreationTimestamp.Time)
	}
	slices.SortStableFunc(all, func(a, b v1.Event) int { return last(a).Compare(last(b)) })
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "LAST SEEN\tCOUNT\tTYPE\tREASON\tOBJECT\tMESSAGE")
	for _, e := range all {
		o := e.InvolvedObject
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%s\t%s\n", last(e).UTC().Format(time.RFC3339), max(e.Count, 1),
			r.cfg.Line(e.Type), r.cfg.Line(r.redactor.Text(e.Reason)),
			r.cfg.Line(o.Kind+" "+strings.TrimPrefix(o.Namespace+"/"+o.Name, "/")), r.cfg.Line(r.redactor.Text(e.Message)))
	}
	_ = w.Flush() // a Builder takes all
	r.put("events.txt", []byte(b.String()))
}
