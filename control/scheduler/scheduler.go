package scheduler

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/events"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/scheduler"
	"k8s.io/kubernetes/pkg/scheduler/apis/config"
	"k8s.io/kubernetes/pkg/scheduler/apis/config/latest"
	"k8s.io/kubernetes/pkg/scheduler/framework/plugins/names"
	frameworkruntime "k8s.io/kubernetes/pkg/scheduler/framework/runtime"
	"k8s.io/kubernetes/pkg/scheduler/profile"
)

// User is the identity that the scheduler acts as, unless ClientConfig is told otherwise.
const User = "system:kube-scheduler"

const (
	// backoff is how long a pod that found no place waits before the next try, the
	// first time and every later time: with a few dozen pods a try costs little,
	// and pods should be placed within a second of a peer's return.
	backoffSeconds = 1
	// parallelism is that of filtering and scoring; upstream's 16 is for thousands of nodes.
	parallelism = 4
	// syncPoll is how often it is looked whether the scheduler has heard of all objects, while a pod waits. Its own is 100 ms.
	syncPoll = 2 * time.Millisecond
	// stopTimeout bounds the wait for the scheduling loop to end.
	stopTimeout = 10 * time.Second
)

// Informers is a view of a factory. Its Start starts informers for longer than the view lasts.
type Informers interface {
	informers.SharedInformerFactory
	// Close removes the event handlers that were added through the view.
	Close() error
}

// Config is what a scheduler needs for one term.
type Config struct {
	// ClientConfig gives an in-process client for an identity. Required.
	ClientConfig func(user string, groups ...string) *rest.Config
	// Informers makes a view of the process's informers, as controller.NewTerm does. Required.
	Informers func() Informers
	// Logger is required.
	Logger *slog.Logger
}

// Run schedules pods until ctx ends, and returns nil then. An error means that
// it could not begin; nothing runs on in either case, except requests under
// way, which end with ctx.
func Run(ctx context.Context, cfg Config) error {
	if cfg.ClientConfig == nil || cfg.Informers == nil || cfg.Logger == nil {
		return errors.New("scheduler: ClientConfig, Informers and Logger are required")
	}
	view, d := cfg.Informers(), newDemand()
	if _, err := view.Core().V1().Pods().Informer().AddEventHandler(d); err != nil {
		return errors.Join(fmt.Errorf("watch pods: %w", err), view.Close())
	}
	view.Start(ctx.Done())
	err := d.serve(ctx, func(ctx context.Context) error {
		view := cfg.Informers()
		return errors.Join(schedule(ctx, cfg, view), view.Close())
	})
	return errors.Join(err, view.Close())
}

// schedule is one life of Kubernetes' scheduler, until ctx ends.
func schedule(ctx context.Context, cfg Config, view Informers) error {
	restConfig := cfg.ClientConfig(User)
	client, err := kubernetes.NewForConfig(restConfig)
	if err != nil {
		return fmt.Errorf("make scheduler client: %w", err)
	}
	return scheduleWith(ctx, client, restConfig, view, cfg.Logger)
}

// scheduleWith is [schedule] for a given client.
func scheduleWith(
	ctx context.Context, client kubernetes.Interface, restConfig *rest.Config,
	view informers.SharedInformerFactory, log *slog.Logger,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ctx = klog.NewContext(ctx, logr.FromSlogHandler(log.Handler()))
	broadcaster := events.NewBroadcaster(&events.EventSinkImpl{Interface: client.EventsV1()})
	defer broadcaster.Shutdown()
	if err := broadcaster.StartRecordingToSinkWithContext(ctx); err != nil {
		return fmt.Errorf("record scheduler events: %w", err)
	}
	profiles, err := settings()
	if err != nil {
		return err
	}
	view = withoutFinished{view}
	sched, err := scheduler.New(ctx, client, view, nil, profile.NewRecorderFactory(broadcaster),
		scheduler.WithProfiles(profiles...),
		scheduler.WithFrameworkOutOfTreeRegistry(frameworkruntime.Registry{
			localityName: newLocality, destinationName: newDestination, layersName: newLayers,
			taintedClaimsName: newTaintedClaims, pressureName: newPressure, guestsName: newGuests, lanName: newLAN,
		}),
		scheduler.WithKubeConfig(restConfig),
		scheduler.WithParallelism(parallelism),
		scheduler.WithPodInitialBackoffSeconds(backoffSeconds),
		scheduler.WithPodMaxBackoffSeconds(backoffSeconds),
	)
	if err != nil {
		return fmt.Errorf("build scheduler: %w", err)
	}
	hastenBinding(sched, view)
	defer cancel()
	view.Start(ctx.Done())
	if err := sync(ctx, view, sched); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	log.Debug("scheduler runs")
	loop(ctx, sched, log)
	return nil
}

// sync waits for the caches and for the scheduler to have heard all that is in
// them, so that the first pod is not placed on a half-known cluster.
func sync(ctx context.Context, f informers.SharedInformerFactory, sched *scheduler.Scheduler) error {
	for kind, ok := range f.WaitForCacheSync(ctx.Done()) {
		if !ok {
			return fmt.Errorf("wait for %s: %w", kind, context.Cause(ctx))
		}
	}
	for ctx.Err() == nil {
		once, cancel := context.WithTimeout(ctx, syncPoll)
		err := sched.WaitForHandlersSync(once) // it fails only with its context
		cancel()
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("wait for scheduler handlers: %w", context.Cause(ctx))
}

// loop schedules until ctx ends. It does what the scheduler's own Run does, and also waits for the last cycle.
func loop(ctx context.Context, sched *scheduler.Scheduler, log *slog.Logger) {
	sched.SchedulingQueue.Run(klog.FromContext(ctx))
	if calls := sched.APIDispatcher; calls != nil {
		calls.Run(klog.FromContext(ctx))
		defer calls.Close()
	}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		wait.UntilWithContext(ctx, sched.ScheduleOne, 0)
	}()
	<-ctx.Done()
	sched.SchedulingQueue.Close() // wakes a cycle that waits for a pod
	select {
	case <-stopped:
	case <-time.After(stopTimeout):
		log.Warn("scheduling loop has not ended in time")
	}
	if err := sched.Profiles.Close(); err != nil {
		log.Warn("close the scheduler's plugins", "err", err)
	}
}

// settings is the default profile with what differs here.
func settings() ([]config.KubeSchedulerProfile, error) {
	defaults, err := latest.Default()
	if err != nil {
		return nil, fmt.Errorf("read scheduler defaults: %w", err)
	}
	for _, p := range defaults.Profiles {
		// It comes first, because a pod is told only of the first filter that refuses a node.
		locality := config.Plugin{Name: localityName, Weight: localityWeight}
		p.Plugins.MultiPoint.Enabled = slices.Insert(p.Plugins.MultiPoint.Enabled, 0, locality,
			config.Plugin{Name: destinationName, Weight: destinationWeight},
			config.Plugin{Name: layersName, Weight: layersWeight}, config.Plugin{Name: taintedClaimsName},
			config.Plugin{Name: pressureName, Weight: pressureWeight}, config.Plugin{Name: guestsName},
			config.Plugin{Name: lanName, Weight: lanWeight})
		for _, plugin := range p.PluginConfig {
			if args, ok := plugin.Args.(*config.PodTopologySpreadArgs); ok && plugin.Name == names.PodTopologySpread {
				evenly(args)
			}
		}
	}
	return defaults.Profiles, nil
}

// evenly spreads the replicas of a workload over peers. Upstream's default lets
// three more lie on one machine than on another before it minds, which on three
// machines is no spreading at all. It is a preference: with two peers of three
// down, the third takes everything.
func evenly(args *config.PodTopologySpreadArgs) {
	args.DefaultingType = config.ListDefaulting
	args.DefaultConstraints = []corev1.TopologySpreadConstraint{
		{MaxSkew: 1, TopologyKey: corev1.LabelHostname, WhenUnsatisfiable: corev1.ScheduleAnyway},
	}
}
