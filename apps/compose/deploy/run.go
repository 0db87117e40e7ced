package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/execwire"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// RunOptions are the flags of `run`.
type RunOptions struct {
	// Service is one of the project's, as the flags have changed it. Its ports are published.
	Service types.ServiceConfig
	// Mounts are the targets of those of its mounts that --volume has added.
	Mounts []string
	// Name is that of the container; "": PROJECT-SERVICE-run-RANDOM.
	Name                                 string
	NoDeps, RemoveOrphans, IgnoreOrphans bool
	// Detach returns when the container has started. Remove removes it when it has ended.
	Detach, Remove bool
	Folders        string // as in [UpOptions]
	Images         ImageOptions
	// Streams are not used with Detach. Then the container's input stays open if they have one, for `attach`.
	Streams Streams
	// Attach, if not nil, is called with the function that uses Streams, and may prepare a terminal for it.
	Attach func(use func() error) error
}

// Run brings up what a service depends on, and runs one container of it in a pod of its own. It returns the container's
// name. If that ends with another code than 0, the error is an [*ExitError]. When ctx ends, the container is removed.
func (p *Project) Run(ctx context.Context, model *types.Project, o RunOptions) (name string, err error) {
	if err := p.checkRunName(ctx, o); err != nil {
		return "", err
	}
	if dependencies := activeDependencies(model, o.Service); len(dependencies) > 0 && !o.NoDeps {
		up := UpOptions{Services: dependencies, RemoveOrphans: o.RemoveOrphans, IgnoreOrphans: true, Images: o.Images, Folders: o.Folders}
		if err := p.Up(ctx, model, up); err != nil {
			return "", err
		}
	}
	u, pod, err := p.prepareRun(ctx, model, o)
	if err != nil {
		return "", err
	}
	name = pod.FirstName()
	if p.client.DryRun {
		p.progress("Container", name, "Created")
		return name, nil
	}
	defer p.FlushFiles(ctx)
	defer func() {
		if o.Detach && err == nil {
			return
		}
		if failed := p.endRun(ctx, pod.key(), o.Remove || ctx.Err() != nil); failed != nil {
			err = errors.Join(err, failed)
		}
	}()
	if o.Detach && o.Remove {
		if err := p.tiePorts(ctx, pod.key()); err != nil {
			return name, err
		}
	}
	t := p.starter(u.before, []key{pod.key()}, Wait{})
	t.vanishes, t.alone = o.Detach && o.Remove, o.NoDeps
	if err := t.run(ctx); err != nil || o.Detach {
		return name, err
	}
	use := func() error { return p.attend(ctx, pod, o.Streams) }
	if o.Attach != nil {
		return name, o.Attach(use)
	}
	return name, use()
}

func activeDependencies(model *types.Project, service types.ServiceConfig) []string {
	return filter(slices.Sorted(maps.Keys(service.DependsOn)), func(name string) bool {
		_, enabled := model.Services[name]
		return enabled
	})
}

// prepareRun applies what the one-off container needs, and creates its pod.
func (p *Project) prepareRun(ctx context.Context, model *types.Project, o RunOptions) (*upgrade, *workload, error) {
	here, err := p.bindHere(model, &o)
	if err != nil {
		return nil, nil, err
	}
	changed := *model
	changed.Services = maps.Clone(model.Services)
	changed.Services[o.Service.Name] = o.Service
	u, err := p.prepare(ctx, &changed, []string{o.Service.Name}, UpOptions{Images: o.Images, Folders: o.Folders, oneOff: o.Service.Name})
	if err != nil {
		return nil, nil, err
	}
	pod, err := u.selectOneOff(o)
	if err != nil {
		return nil, nil, err
	}
	w, err := readWorkload(p.Name, pod)
	if err == nil && o.Name != "" { // a dependency may have taken it since
		err = p.checkStart(ctx, u.before, namesOf(w))
	}
	if err == nil && here {
		err = u.checkVolumesHere(w)
	}
	if err != nil {
		return nil, nil, err
	}
	if err := u.rehearse(ctx); err != nil {
		return nil, nil, err
	}
	u.sortLeftovers(o)
	if err := u.carryOut(ctx); err != nil {
		return nil, nil, err
	}
	if p.client.DryRun {
		return u, w, nil
	}
	return u, w, p.createPod(ctx, pod)
}

// sortLeftovers removes the orphans and the ended containers of earlier calls, or warns of them.
func (u *upgrade) sortLeftovers(o RunOptions) {
	ended := filter(u.before.oneOffs, func(w *workload) bool { return w.Finished })
	orphans := filter(u.before.workloads, func(w *workload) bool { return isOrphan(w, u.model) })
	if o.RemoveOrphans {
		u.leaving = append(orphans, ended...)
	} else if !o.IgnoreOrphans {
		if u.warnOfOrphans(orphans); len(ended) > 0 {
			u.warn("", "found %d orphan containers of earlier runs, such as %s: `rookery compose rm` removes them, "+
				"and --rm leaves none", len(ended), ended[0].FirstName())
		}
	}
}

// tiePorts has the cluster delete what publishes the ports of a one-off container when its pod is gone.
func (p *Project) tiePorts(ctx context.Context, k key) error {
	live, err := p.list(ctx, kindPod, kindService, kindPolicy)
	if err != nil {
		return err
	}
	ports := filter(live.of(kindService, kindPolicy), func(o *object) bool { return p.made(o) && workloadOf(o) == k.name })
	if live[k] == nil {
		return p.deleteAll(ctx, ports)
	}
	owners := []metav1.OwnerReference{{APIVersion: "v1", Kind: kindPod, Name: k.name, UID: live[k].GetUID()}}
	return each(ports, func(_ int, o *object) error { return p.patch(ctx, keyOf(o), owners, "metadata", "ownerReferences") })
}

// selectOneOff returns the pod, and takes from the plan what that needs. What exists already is the running service's
// too, and stays as it is.
func (u *upgrade) selectOneOff(o RunOptions) (*object, error) {
	objects, err := Objects(u.model, u.plan)
	if err != nil {
		return nil, err
	}
	k := workloadsOf(u.plan, []string{o.Service.Name})[0]
	w, err := readWorkload(u.Name, first(objects, func(o *object) bool { return keyOf(o) == k }))
	if err != nil {
		return nil, err
	}
	if owner := w.Services[0].Service; owner != o.Service.Name {
		return nil, fmt.Errorf("service %s shares more than the network with %s, and so its pod, which no container can join later: "+
			"use `rookery compose exec %[1]s`", o.Service.Name, owner)
	}
	suffix := "-run-" + rand.String(12)
	name := cmp.Or(o.Name, u.Name+"-"+o.Service.Name+suffix)
	typedPod, err := oneOffPod(w, strings.TrimRight(fmt.Sprintf("%.40s", w.Name), "-")+suffix, name, o)
	if err != nil {
		return nil, err
	}
	ports, err := portsFor(objects, w.Name, typedPod.Name)
	if err != nil {
		return nil, err
	}
	spec := jsonOf(typedPod.Spec)
	u.others = slices.Concat(u.before.workloads, u.before.oneOffs)
	err = u.addChanges(append(objects, ports...), nil, func(o *object) bool {
		switch {
		case o.GetKind() == kindClaim:
			return mounts(typedPod.Spec, o.GetName())
		case u.before.objects[keyOf(o)] != nil || isWorkload(o):
			return false
		}
		return workloadOf(o) == "" || workloadOf(o) == typedPod.Name || isContent(o) && names(spec, o) ||
			o.GetName() == typedPod.Spec.ServiceAccountName // and its RoleBinding
	})
	if err != nil {
		return nil, err
	}
	return untyped(typedPod)
}

// createPod outwaits the controller that gives a new namespace its ServiceAccount.
func (p *Project) createPod(ctx context.Context, pod *object) error {
	for began := time.Now(); ; time.Sleep(tick / 20) {
		_, err := p.resource(kindPod, p.Namespace).Create(ctx, pod, metav1.CreateOptions{FieldManager: patcher})
		if err == nil {
			return nil
		}
		if !lacksAccount(err) || time.Since(began) > silence {
			return fmt.Errorf("create %s: %w", keyOf(pod), err)
		}
	}
}

// attend connects the streams to a container that has started, and returns when it has ended. Its output comes from its
// log, which also has what it wrote before anything could attach.
func (p *Project) attend(ctx context.Context, w *workload, streams Streams) error {
	c := w.Containers()[0]
	attached, detach := context.WithCancel(ctx)
	defer detach()
	output, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	if streams.Stdin != nil {
		in := Streams{Stdin: streams.Stdin, Stdout: io.Discard, Tty: streams.Tty, TerminalSizeQueue: streams.TerminalSizeQueue}
		options := &v1.PodAttachOptions{Container: c.Spec.Name, Stdin: true, Stdout: true, TTY: streams.Tty}
		go func() { // it is not waited for: a read of Stdin cannot be ended
			err := p.stream(attached, w.Name, "attach", in, options)
			if err != nil && p.needsInput(attached, c, err) {
				fail(fmt.Errorf("attach to its input: %w", err))
			}
		}()
	}
	outputs := []*logCopy{{stream: v1.LogStreamStdout, to: streams.Stdout}, {stream: v1.LogStreamStderr, to: streams.Stderr}}
	read := func(l *logCopy) (io.ReadCloser, error) {
		options := &v1.PodLogOptions{Container: c.Spec.Name, Follow: true, Stream: &l.stream}
		return p.api.CoreV1().Pods(p.Namespace).GetLogs(w.Name, options).Stream(output)
	}
	follow := func(_ int, l *logCopy) error {
		_, err := l.pass(read)
		if errors.Is(err, errLogBroke) && output.Err() == nil { // the rest is read when the container has ended
			return nil
		}
		return err
	}
	if err := each(outputs, follow); err != nil {
		return fmt.Errorf("follow %s: %w", w.key(), cmp.Or(context.Cause(output), err))
	}
	var code int
	err := p.until(ctx, func(s *snapshot) (bool, error) {
		now := s.workload(w.key())
		if now == nil {
			return true, fmt.Errorf("%s was removed before it ended", w.key())
		}
		ended := now.Containers()[0]
		code = ended.ExitCode
		return ended.State == container.Exited, nil
	})
	if err != nil {
		return err
	}
	if err := each(outputs, func(_ int, l *logCopy) error { return l.complete(read) }); err != nil {
		return fmt.Errorf("the output of %s may be incomplete: %w", w.key(), err)
	}
	return Exit(code)
}

// needsInput reports whether a container still runs after a failure to attach to it. A peer refuses to attach to a
// container that has ended, and under load the pod's status can say so much later.
func (p *Project) needsInput(ctx context.Context, c container.Container, failure error) bool {
	patience := outage
	if errors.Is(failure, execwire.ErrBroken) || apierrors.IsForbidden(failure) {
		patience = tellAfter
	}
	for waited := time.Duration(0); waited < patience; waited += tellAfter {
		if !backoff.Sleep(ctx, tellAfter) || !p.stillRuns(ctx, c) {
			return false
		}
	}
	return true
}

// endRun takes away the ports of a one-off container, and the container too if remove is set or it has not started.
func (p *Project) endRun(ctx context.Context, k key, remove bool) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), outage)
	defer cancel()
	live, err := p.list(ctx, kindPod, kindService, kindPolicy)
	if err != nil {
		return err
	}
	gone := filter(live.of(kindService, kindPolicy), func(o *object) bool { return p.made(o) && workloadOf(o) == k.name })
	if pod := live[k]; pod != nil && (remove || field(pod, "status", "phase") == string(v1.PodPending)) {
		gone = append(gone, pod)
	}
	if err := p.deleteAll(ctx, gone); err != nil {
		return err
	}
	return p.returnFolders(ctx)
}
